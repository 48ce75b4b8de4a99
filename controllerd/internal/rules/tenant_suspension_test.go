package rules

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func (w *world) actOnAcme(action tenant.Action, suspended string, want errcode.Code) {
	w.t.Helper()
	req, _ := tenant.Request("acme", action, map[string][]string{tenant.SuspendedKey: {suspended}})
	if got := w.outcomeFor("", req); got != want {
		w.t.Fatalf("%s with suspended=%s: got %s, want %s", action, suspended, got.Name(), want.Name())
	}
}

func TestASuspensionAndItsEndSurviveARestore(t *testing.T) {
	w := newWorld(t, nil)
	group := w.limitedTenant(map[string]string{}).Add("g")
	w.actOnAcme(tenant.Alter, "yes", errcode.InvalidConfig)
	for _, step := range []struct {
		action tenant.Action
		value  string
		later  time.Duration
		want   bool
	}{
		{tenant.Alter, "false", 0, false},
		{tenant.Alter.DryRun(true), "true", 0, false},
		{tenant.Alter, "true", 9 * time.Hour, true},
		{tenant.Delete.DryRun(true), "", 0, true},
		{tenant.Alter, "false", 59 * time.Minute, true},
		{tenant.Alter, "false", time.Minute, false},
	} {
		w.actOnAcme(step.action, step.value, errcode.None)
		w.advance(step.later)
		other := newWorld(t, nil)
		other.apply(restored(w.m.image))
		if got := metadata.WasSuspended(other.m.image, group, w.m.now, time.Hour); got != step.want {
			t.Errorf("%+v: got %t", step, got)
		}
	}
	if got := w.m.image.Config(metadata.ResourceTenant, "acme"); len(got) != 2 {
		t.Errorf("got the configs %v, want only the two that older controllers know", got)
	}
}
