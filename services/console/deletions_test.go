package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestADeletionNeedsItsWordTypedAndPosted(t *testing.T) {
	for _, c := range []struct {
		method, query, body string
		want                bool
	}{
		{http.MethodPost, "", "confirm=orders", true},
		{http.MethodPost, "", "confirm=order", false},
		{http.MethodPost, "confirm=orders", "", false},
		{http.MethodGet, "confirm=orders", "confirm=orders", false},
	} {
		r := &request{Request: httptest.NewRequest(c.method, "/topics/orders/delete?"+c.query, strings.NewReader(c.body))}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		deleted := false
		_, err := r.confirm(confirmation{word: "orders"}, func() (*page, error) {
			deleted = true
			return new(page), nil
		})
		if err != nil || deleted != c.want {
			t.Errorf("%+v: got deleted=%t and %v", c, deleted, err)
		}
	}
}
