package tieringadmin

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/services/testkit/wait"
)

// instance answers as a tiering instance does.
func instance(t *testing.T, report tieringclient.CheckReport, asked *http.Request) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*asked = *r
		if err := json.NewEncoder(w).Encode(report); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestCheck(t *testing.T) {
	difference := func(kind string, repaired bool) tieringclient.CheckReport {
		return tieringclient.CheckReport{Shards: 2, ShardsInAll: 2, Differences: []tieringclient.Difference{{Kind: kind, Key: "the/key", Repaired: repaired}}}
	}
	for name, c := range map[string]struct {
		report      tieringclient.CheckReport
		differences bool
		problem     string
	}{
		"alike":              {tieringclient.CheckReport{Shards: 2, ShardsInAll: 2}, false, ""},
		"an orphan":          {difference("orphan", false), true, ""},
		"a repaired orphan":  {difference("orphan", true), false, ""},
		"somebody else's":    {difference("foreign", false), false, ""},
		"lost to points":     {tieringclient.CheckReport{OfPoints: []tieringclient.Difference{{Kind: "missing"}}}, true, ""},
		"given up":           {tieringclient.CheckReport{OfPoints: []tieringclient.Difference{{Kind: "missing", GivenUp: true}}}, false, ""},
		"not all shards":     {tieringclient.CheckReport{Shards: 1, ShardsInAll: 2}, false, "1 of 2 shards"},
		"work that failed":   {tieringclient.CheckReport{Shards: 2, ShardsInAll: 2, Errors: []string{"refused"}}, false, "1 checks or repairs failed"},
		"no shards to check": {tieringclient.CheckReport{}, false, ""},
	} {
		var asked http.Request
		address := instance(t, c.report, &asked)
		for _, asJSON := range []bool{false, true} {
			var out bytes.Buffer
			err := Check(t.Context(), &out, Instances{Addresses: []string{address}, JSON: asJSON}, tieringclient.CheckOptions{FormerPrefixes: []string{"old"}, Verify: true})
			if errors.Is(err, ErrDifferences) != c.differences || (err != nil && !c.differences) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: got %v, want differences %v and problem %v", name, err, c.differences, c.problem)
			}
			var reports []tieringclient.CheckReport
			if asJSON && (json.Unmarshal(out.Bytes(), &reports) != nil || len(reports) != 1 || reports[0].Instance != address) {
				t.Errorf("%s: got %s, want one report from %v", name, out.String(), address)
			}
			if len(c.report.Differences) > 0 && !strings.Contains(out.String(), "the/key") {
				t.Errorf("%s: got %s, want the object's key", name, out.String())
			}
		}
		if q := asked.URL.Query(); asked.Method != http.MethodGet || q.Get("former-prefix") != "old" || q.Get("verify") != "true" {
			t.Errorf("%s: got %s %s, want a GET with former-prefix and verify", name, asked.Method, asked.URL)
		}
	}
}

// TestOneInstanceAway: what the others say is printed all the same.
func TestOneInstanceAway(t *testing.T) {
	var asked http.Request
	address := instance(t, tieringclient.CheckReport{Shards: 2, ShardsInAll: 2}, &asked)
	var out bytes.Buffer
	err := Check(t.Context(), &out, Instances{Addresses: []string{"127.0.0.1:1", address}}, tieringclient.CheckOptions{Repair: true})
	if err == nil || errors.Is(err, ErrDifferences) || !strings.Contains(out.String(), address+": 2 of 2 shards") || asked.Method != http.MethodPost {
		t.Errorf("got %v: %s, want an error, and the reachable instance's report after a POST", err, out.String())
	}
}

func TestATakeOverWarnsFirst(t *testing.T) {
	declined := errors.New("declined")
	for _, c := range []struct {
		hasPreview bool
		answer     error
		want       string
	}{{true, nil, "GET points POST"}, {true, declined, "GET points"}, {false, nil, "GET POST"}} {
		events := make(chan string, 3)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			events <- r.Method
			if r.Method == http.MethodGet && !c.hasPreview {
				w.WriteHeader(http.StatusMethodNotAllowed)
				return
			}
			json.NewEncoder(w).Encode(tieringclient.TakeOverReport{Shards: 1, ShardsInAll: 1, Points: "points"})
		}))
		err := TakeOver(t.Context(), io.Discard, Instances{Addresses: []string{server.Listener.Addr().String()}}, func(text string) error {
			events <- text
			return c.answer
		})
		server.Close()
		var got []string
		for len(events) > 0 {
			got = append(got, <-events)
		}
		if strings.Join(got, " ") != c.want || !errors.Is(err, c.answer) {
			t.Errorf("got %q and %v, want %+v", got, err, c)
		}
	}
}

func TestInstancesVerifySideBySide(t *testing.T) {
	ctx := wait.Context(t)
	var asked sync.WaitGroup
	asked.Add(2)
	bothAsked := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Done()
		select {
		case <-bothAsked:
			io.WriteString(w, "{}")
		case <-ctx.Done():
		}
	}))
	defer server.Close()
	go func() {
		asked.Wait()
		close(bothAsked)
	}()
	address := server.Listener.Addr().String()
	if err := Check(ctx, io.Discard, Instances{Addresses: []string{address, address}}, tieringclient.CheckOptions{Verify: true}); err != nil {
		t.Errorf("got %v, want each instance to be asked before the other has answered", err)
	}
}
