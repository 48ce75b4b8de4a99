package deploy

import (
	"testing"

	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

func TestTheOldestVersionIsFoundByItsNumbers(t *testing.T) {
	r := &run{Options: Options{Wishes: plan.Wishes{Version: "1.10.0"}}}
	site := &plan.Site{Binaries: map[string]plan.Binary{"m1": {Version: "1.10.0"}, "m2": {Version: "1.9.0"}, "bare": {}}}
	if got := r.targetOf(site); got != "1.9.0" {
		t.Errorf("got %q, want 1.9.0", got)
	}
}
