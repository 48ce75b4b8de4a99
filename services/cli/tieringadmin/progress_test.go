package tieringadmin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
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
