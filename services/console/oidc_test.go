package console

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// TestTokenRequests: a code is sent once, in the form that the kind of client needs, and JSON is read whatever its content type.
func TestTokenRequests(t *testing.T) {
	const form = "code=%s&code_verifier=v&grant_type=authorization_code&redirect_uri=back"
	for secret, sent := range map[string]string{"": "application/json : client_id=me&" + form, "a b": "application/json me:a+b " + form} {
		requests := make(chan string, 4)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			user, password, _ := r.BasicAuth()
			requests <- fmt.Sprintf("%s %s:%s %s", r.Header.Get("Accept"), user, password, body)
			if strings.Contains(string(body), "code=bad") {
				http.Error(w, strings.Repeat("x", 5000), http.StatusBadRequest)
				return
			}
			fmt.Fprint(w, `{"access_token":"access","id_token":"id"}`)
		}))
		t.Cleanup(server.Close)
		o := &oidcClient{id: "me", secret: secret, tokenField: "id_token", http: &http.Client{Transport: jsonOnly{server.Client().Transport}}}
		o.discovered.Store(&provider{Token: server.URL})
		if token, err := o.exchange(t.Context(), flow{Verifier: "v"}, "back", "good"); token != "id" || err != nil {
			t.Errorf("got %q, %v; want the id token", token, err)
		}
		if _, err := o.exchange(t.Context(), flow{Verifier: "v"}, "back", "bad"); err == nil || len(err.Error()) > 400 {
			t.Errorf("got %v, want a short error", err)
		}
		got := []string{<-requests, <-requests}
		want := []string{fmt.Sprintf(sent, "good"), fmt.Sprintf(sent, "bad")}
		if !slices.Equal(got, want) || len(requests) > 0 {
			t.Errorf("the provider got %q and %d more, want %q", got, len(requests), want)
		}
	}
}
