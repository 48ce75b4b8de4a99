package registry

import (
	"net/http"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
)

func TestHeadIsAnsweredLikeGet(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.register("orders-value", "a")
	for path, want := range map[string]int{
		"/": http.StatusOK, "/subjects": http.StatusOK, "/schemas/ids/1": http.StatusOK, "/config": http.StatusOK,
		"/schemas/ids/2": http.StatusNotFound, "/subjects/orders-value": http.StatusMethodNotAllowed,
	} {
		if status, body, err := c.do("HEAD "+path, ""); status != want || body != "" || err != nil {
			t.Errorf("HEAD %s: got %d, %q and %v, want %d without a body", path, status, body, err, want)
		}
	}
}
