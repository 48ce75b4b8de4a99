package rules

import (
	"testing"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func (w *world) actOnAcme(action tenant.Action, suspended string, want errcode.Code) {
	w.t.Helper()
	req, _ := tenant.Request("acme", action, map[string][]string{tenant.SuspendedKey: {suspended}})
	if got := w.outcomeFor("", req); got != want {
		w.t.Fatalf("%s with suspended=%s: got %s, want %s", action, suspended, got.Name(), want.Name())
	}
}

func TestASuspensionNeedsServicesThatEnforceIt(t *testing.T) {
	for _, kind := range suspenders() {
		w := newWorld(t, nil)
		w.limitedTenant(map[string]string{})
		incarnation := uuid.Random()
		register := func(id int32, endpoint string) error {
			d, err := w.m.RegisterService(&controllerv1.RegisterServiceRequest{
				Kind: controllerv1.ServiceKind(kind), Id: id, IncarnationId: incarnation[:], Endpoints: []*controllerv1.Endpoint{{Name: endpoint}},
			})
			w.apply(d)
			return err
		}
		register(1, "OLD")
		w.actOnAcme(tenant.Alter, "true", errcode.PolicyViolation)
		w.actOnAcme(tenant.Alter.DryRun(true), "read-only", errcode.PolicyViolation)
		w.actOnAcme(tenant.Alter, "false", errcode.None)

		register(1, metadata.StoppingEndpoint(string(metadata.SuspendsTenants)))
		w.actOnAcme(tenant.Alter, "yes", errcode.InvalidConfig)
		w.actOnAcme(tenant.Alter, "true", errcode.None)
		if err := register(2, "OLD"); errcode.Of(err) != errcode.PolicyViolation {
			t.Errorf("an old %s during a suspension: got %v, want it refused", kind, err)
		}
		w.actOnAcme(tenant.Alter, "false", errcode.None)
		if err := register(2, "OLD"); err != nil {
			t.Errorf("an old %s after the suspension: got %v, want it registered", kind, err)
		}
	}
}

func TestASuspensionAndItsEndSurviveARestore(t *testing.T) {
	w := newWorld(t, nil)
	group := w.limitedTenant(map[string]string{}).Add("g")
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
