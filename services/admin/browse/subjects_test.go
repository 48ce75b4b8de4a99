package browse

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// leaderless answers once its topic has a new leader.
type leaderless struct{}

func (leaderless) RoundTrip(req *http.Request) (*http.Response, error) {
	select {
	case <-time.After(15 * time.Second):
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"id":1}`))}, nil
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
}

func TestAChangeOutlastsAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := NewRegistry(RegistryConfig{URL: "http://registry", Transport: leaderless{}})
		check(t, err)
		check(t, r.Register(t.Context(), Version{Subject: "s", Text: `"int"`}))
	})
}
