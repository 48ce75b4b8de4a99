package txn

import (
	"testing"
	"time"
)

func TestNoIDOfASuspendedTenantExpires(t *testing.T) {
	w := newWorld(t)
	w.commitUnder("suspended")
	w.commitUnder("other")
	w.m.config.WasSuspended = func(id string, _ time.Time, _ time.Duration) bool { return id == "suspended" }
	w.After(48 * time.Hour)
	if w.m.newest("suspended") == nil || w.m.newest("other") != nil {
		t.Errorf("got %v, want only the suspended id", w.m.ids)
	}
}

func TestADeletedTenantsIDGoesOnceItsTransactionIsAborted(t *testing.T) {
	w := newWorld(t)
	w.commitUnder("other")
	w.mustAdd(w.begin(), 2, 0)
	w.m.config.OfDeletedTenant = func(id string) bool { return id != "other" }
	w.After(w.m.config.AbortInterval)
	w.state(Ongoing)
	if len(w.abandoned) != 1 {
		t.Fatalf("got the aborts %v, want one", w.abandoned)
	}
	w.Do(&w.abandoned[0])
	w.written()
	w.After(w.m.config.AbortInterval)
	if len(w.m.ids) != 1 || w.m.newest("other") == nil {
		t.Errorf("got %v, want only the other id", w.m.ids)
	}
}
