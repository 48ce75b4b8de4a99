package browse

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	registryTimeout = 5 * time.Second
	// failureMaxAge is how long a failed lookup is remembered.
	failureMaxAge    = 30 * time.Second
	maxSchemaBytes   = 4 << 20
	maxReferences    = 200
	maxCachedSchemas = 1000
	// wireHeaderBytes is Confluent's prefix: a zero byte and the schema's id.
	wireHeaderBytes = 5
)

// RegistryConfig says how to reach a schema registry with Confluent's API.
type RegistryConfig struct {
	// URL may hold a user and password.
	URL         string
	BearerToken string
	TLS         *tls.Config
}

// Registry decodes Avro, Protobuf and JSON Schema records. It is safe for concurrent use; nil decodes by look alone.
type Registry struct {
	base   *url.URL
	token  string
	client *http.Client

	mu      sync.Mutex
	schemas map[int32]schema
	// outage is the last failure to reach the registry. It stands in for all ids, so that each does not wait for its own timeout.
	outage schema
}

type schema struct {
	format  Format
	toJSON  func(payload []byte) ([]byte, error)
	err     error
	fetched time.Time
}

// NewRegistry does not connect yet.
func NewRegistry(c RegistryConfig) (*Registry, error) {
	base, err := url.Parse(c.URL)
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("the schema registry's URL must look like http://host:8081 or https://user:password@host")
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.TLS, IdleConnTimeout: failureMaxAge}
	return &Registry{base: base, token: c.BearerToken, client: &http.Client{Timeout: registryTimeout, Transport: transport}, schemas: map[int32]schema{}}, nil
}

// Decode is like the function Decode, but decodes bytes that name a schema.
func (r *Registry) Decode(ctx context.Context, b []byte) Decoded {
	if r == nil || len(b) < wireHeaderBytes || b[0] != 0 {
		return Decode(b)
	}
	id := int32(binary.BigEndian.Uint32(b[1:]))
	if id <= 0 {
		return Decode(b)
	}
	s := r.schema(ctx, id)
	text, err := s.decode(b[wireHeaderBytes:])
	if err != nil {
		d := Decode(b)
		d.SchemaID, d.Err = id, fmt.Errorf("schema %d: %w", id, err)
		return d
	}
	return Decoded{Format: s.format, Text: text, SchemaID: id}
}

func (s schema) decode(payload []byte) (string, error) {
	if s.err != nil {
		return "", s.err
	}
	text, err := s.toJSON(payload)
	if err != nil {
		return "", err
	}
	if !utf8.Valid(text) {
		return "", errors.New("the record is not UTF-8")
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.String(), err
}

func (r *Registry) schema(ctx context.Context, id int32) schema {
	r.mu.Lock()
	s, ok := r.schemas[id]
	if !ok {
		s = r.outage
	}
	r.mu.Unlock()
	if ok && s.err == nil || time.Since(s.fetched) < failureMaxAge {
		return s
	}
	s = r.load(ctx, id)
	if s.fetched = time.Now(); ctx.Err() != nil {
		return s
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.schemas) >= maxCachedSchemas {
		clear(r.schemas)
	}
	r.schemas[id] = s
	if _, unreachable := errors.AsType[*url.Error](s.err); unreachable {
		r.outage = s
	}
	return s
}

// source is a schema as the registry returns it.
type source struct {
	Schema     string
	SchemaType string
	References []reference
	// name is how other schemas import this one.
	name string
}

type reference struct {
	Name, Subject string
	Version       int
}

func (r *Registry) load(ctx context.Context, id int32) (s schema) {
	root, err := r.get(ctx, "schemas", "ids", strconv.Itoa(int(id)))
	if err == nil && root.SchemaType == "JSON" {
		return schema{format: JSONSchema, toJSON: func(payload []byte) ([]byte, error) { return payload, nil }}
	}
	var sources []source
	if err == nil {
		sources, err = r.withReferences(ctx, root, map[string]bool{})
	}
	switch {
	case err != nil:
		s.err = err
	case root.SchemaType == "PROTOBUF":
		s.format = Protobuf
		s.toJSON, s.err = protobufDecoder(sources)
	default:
		s.format = Avro
		s.toJSON, s.err = avroDecoder(sources)
	}
	return s
}

// withReferences returns a schema after all that it depends on.
func (r *Registry) withReferences(ctx context.Context, root source, seen map[string]bool) (all []source, err error) {
	for _, ref := range root.References {
		if seen[ref.Name] {
			continue
		}
		if seen[ref.Name] = true; len(seen) > maxReferences {
			return nil, fmt.Errorf("more than %d references", maxReferences)
		}
		s, err := r.get(ctx, "subjects", url.PathEscape(ref.Subject), "versions", strconv.Itoa(ref.Version))
		if err != nil {
			return nil, err
		}
		s.name = ref.Name
		more, err := r.withReferences(ctx, s, seen)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return append(all, root), nil
}

// get asks again for a Protobuf schema in compiled form, which spares the binary a compiler.
func (r *Registry) get(ctx context.Context, path ...string) (source, error) {
	u := r.base.JoinPath(path...)
	s, err := r.request(ctx, u)
	if err == nil && s.SchemaType == "PROTOBUF" {
		u.RawQuery = "format=serialized"
		return r.request(ctx, u)
	}
	return s, err
}

func (r *Registry) request(ctx context.Context, u *url.URL) (s source, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return s, err
	}
	if r.token != "" {
		req.Header.Set("Authorization", "Bearer "+r.token)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return s, fmt.Errorf("%s: %s", u.Redacted(), resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxSchemaBytes)).Decode(&s); err != nil {
		return s, fmt.Errorf("%s is not a schema of at most %d bytes: %w", u.Redacted(), maxSchemaBytes, err)
	}
	return s, nil
}
