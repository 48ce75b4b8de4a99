package rules

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/extensions/heartbeat"
)

func TestShutdownWaitsForItsTurn(t *testing.T) {
	// leave requests a shutdown and returns why it is deferred.
	leave := func(w *world, id int32) string {
		return heartbeat.Deferred(w.beat(id, func(r *kmsg.BrokerHeartbeatRequest) {
			r.WantShutdown = true
			heartbeat.OfferToWait(r)
		}))
	}
	const waits = "1 partitions would be below min.insync.replicas until storage nodes [3] are in sync"
	for name, c := range map[string]struct {
		minISR    string
		noGateway bool
		then      func(*world)
		want      string
	}{
		"another node has just left": {minISR: "2", want: waits},
		"it is back but not in sync": {minISR: "2", then: func(w *world) { w.up(3) }, want: waits},
		"it is in sync again":        {minISR: "2", then: func(w *world) { w.up(3); w.alterISR("t", 0, nil, 1, 2, 3) }},
		"it is gone for good":        {minISR: "2", then: func(w *world) { w.apply(w.m.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: 3})) }},
		"a replica to spare":         {minISR: "1"},
		"never a replica to spare":   {minISR: "3"},
		"no gateway":                 {minISR: "2", noGateway: true},
		"all nodes are stopping":     {minISR: "2", then: func(w *world) { leave(w, 1) }},
		"two wait for one that runs": {minISR: "2", then: func(w *world) { w.up(3); leave(w, 1) }, want: waits},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{"min.insync.replicas": c.minISR})
			w.up(1, 2, 3)
			if kind := controllerv1.ServiceKind_SERVICE_KIND_GATEWAY; !c.noGateway {
				w.beatService(kind, 1, w.registerService(kind, 1), false)
			}
			w.mustCreate(assigned("t", []int32{1, 2, 3}), assigned("unreplicated", []int32{2}))
			if got := leave(w, 3); got != "" {
				t.Fatalf("the first node got %q, want no wait", got)
			}
			if c.then != nil {
				c.then(w)
			}
			got := leave(w, 2)
			if isr := w.partition("t", 0).ISR; got != c.want || slices.Contains(isr, 2) != (got != "") {
				t.Fatalf("got %q with ISR %v, want %q and node 2 in the ISR only if it waits", got, isr, c.want)
			}
			w.beat(2, func(r *kmsg.BrokerHeartbeatRequest) { r.WantShutdown = true })
			if isr := w.partition("t", 0).ISR; slices.Contains(isr, 2) {
				t.Errorf("got ISR %v, want a node that no longer offers to wait out of it", isr)
			}
		})
	}
}
