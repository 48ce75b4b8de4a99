package console

import (
	"slices"
	"testing"
)

func TestEveryRouteIsAuditedOrChangesNothing(t *testing.T) {
	ofTheSession := []string{"/login", "/logout", "/topics/{topic}/records/protos"}
	for _, rt := range routes() {
		if rt.methods != "GET" && rt.access != changes && !slices.Contains(ofTheSession, rt.path) {
			t.Errorf("%s %s: want the access changes, or a place here if it changes nothing in the cluster", rt.methods, rt.path)
		}
	}
}
