package tieringadmin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

func TestProgressIsALineForEachInstance(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"Segments": 9, "Verified": 4, "VerifiedBytes": 100}`)
	}))
	defer server.Close()
	got, err := askProgress(t.Context(), Instances{Addresses: []string{server.Listener.Addr().String()}}, "id")
	if err != nil || !strings.Contains(got, "4 of 9 segments read") {
		t.Errorf("got %q and %v, want 4 of 9 segments", got, err)
	}
}

func TestAnInstanceThatWouldIgnoreTheTopicsIsNotAsked(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == tieringclient.CheckPath {
			t.Error("the instance was asked to give segments up")
		}
		http.NotFound(w, r)
	}))
	defer server.Close()
	of := Instances{Addresses: []string{server.Listener.Addr().String()}}
	err := Check(t.Context(), io.Discard, of, tieringclient.CheckOptions{Topics: []string{"clicks"}, ForgetMissing: true})
	if err == nil || !strings.Contains(err.Error(), "release 1.1") {
		t.Errorf("got %v, want a refusal that names the release", err)
	}
}
