package adminclient

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAskAnotherProcess(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	err := Client{Of: "a gateway"}.Ask(t.Context(), http.MethodGet, other.Listener.Addr().String(), "/status", nil, new(any))
	if err == nil || !strings.Contains(err.Error(), "not the admin port of a gateway") {
		t.Errorf("%v does not say what would be right", err)
	}
}
