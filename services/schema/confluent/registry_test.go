package confluent

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/schema"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// registry is the registry's rules without a topic. Its level is NONE.
type registry struct {
	t     *testing.T
	mu    sync.Mutex
	state *rules.State
}

func newRegistry(t *testing.T) *registry {
	r := &registry{t: t, state: rules.New(schema.Parse)}
	r.handle(rules.Request{Method: http.MethodPut, Path: "/config", Body: []byte(`{"compatibility":"NONE"}`)})
	return r
}

func (r *registry) handle(req rules.Request) rules.Response {
	r.mu.Lock()
	defer r.mu.Unlock()
	req.Allows = func(acl.Operation, string, bool) bool { return true }
	resp := r.state.Handle(&req)
	for _, record := range resp.Records {
		if err := r.state.Apply(record); err != nil {
			r.t.Errorf("apply %s: %v", record.Key, err)
		}
	}
	return resp
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body)
	resp := r.handle(rules.Request{Method: req.Method, Path: req.URL.EscapedPath(), Query: req.URL.Query(), Body: body})
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(resp.Status)
	w.Write(resp.Body)
}

// version is a response. Its id is 0 after a refusal, which has a message.
type version struct {
	ID, Version     int
	Schema, Message string
}

// subject sends texts that have the format and the imports of one source.
type subject struct {
	*registry
	name       string
	format     schema.Format
	references []map[string]any
	normalize  bool
}

func (r *registry) subject(name string, source schema.Source, normalize bool) subject {
	s := subject{registry: r, format: source.Format}
	for _, i := range source.Imports {
		s.name = i.Name
		imported := s.register(i.Text)
		s.references = append(s.references, map[string]any{"name": i.Name, "subject": i.Name, "version": imported.Version})
	}
	s.name = fmt.Sprint(name, "-", normalize)
	s.normalize = normalize
	return s
}

func (s subject) register(text string) version { return s.post("/versions", text) }
func (s subject) lookUp(text string) version   { return s.post("", text) }

func (s subject) post(route, text string) (v version) {
	body, err := json.Marshal(map[string]any{"schemaType": s.format, "schema": text, "references": s.references})
	must(s.t, err)
	resp := s.handle(rules.Request{
		Method: http.MethodPost, Path: "/subjects/" + url.PathEscape(s.name) + route, Body: body,
		Query: url.Values{"normalize": {fmt.Sprint(s.normalize)}},
	})
	must(s.t, json.Unmarshal(resp.Body, &v))
	return v
}
