package rules

import (
	"maps"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func (w *world) decideAddresses() {
	w.t.Helper()
	if w.m.AddressesAreDue(w.now) {
		w.apply(w.m.DecideAddresses())
	}
}

// gatewayAt registers a running gateway with a range of ports.
func (w *world) gatewayAt(id int32, host string, ports int32) {
	w.t.Helper()
	l := metadata.Listener{Host: host, Port: 9092, Ports: metadata.PortRange{First: 9200, Length: ports}}
	record := &metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: id, Epoch: w.m.next, EndPoints: l.Endpoints("L")}
	w.apply(Decision{Records: []metarecord.Record{record}})
	w.decideAddresses()
}

func (w *world) removeGateway(id int32) {
	w.t.Helper()
	epoch := w.m.Image().Service(metadata.Gateway, id).Epoch
	w.apply(Decision{Records: []metarecord.Record{&metarecord.UnregisterServiceRecord{Kind: int8(metadata.Gateway), ID: id, Epoch: epoch}}})
	w.decideAddresses()
}

func TestANodeKeepsItsPort(t *testing.T) {
	w := newWorld(t, nil)
	want := func(when string, owners map[int32]int32) {
		t.Helper()
		w.decideAddresses()
		if got := metadata.PortOwners(w.m.Image()); !maps.Equal(got, owners) {
			t.Fatalf("%s: got the nodes %v by port, want %v", when, got, owners)
		}
	}
	for _, id := range []int32{1001, 2001, 1004} {
		w.up(id)
	}
	want("without a range", map[int32]int32{})
	w.gatewayAt(1, "lb", 4)
	want("at first", map[int32]int32{0: 1004, 1: 1001, 2: 2001})
	w.up(101)
	want("after a lower id has joined", map[int32]int32{0: 1004, 1: 1001, 2: 2001, 3: 101})
	w.up(7)
	want("with too few ports", map[int32]int32{0: 1004, 1: 1001, 2: 2001, 3: 101})
	w.apply(Decision{Records: []metarecord.Record{&metarecord.UnregisterBrokerRecord{BrokerID: 1001, BrokerEpoch: w.epochs[1001]}}})
	want("after a node has left", map[int32]int32{0: 1004, 1: 7, 2: 2001, 3: 101})
	w.up(9)
	w.gatewayAt(2, "lb", 50)
	w.removeGateway(1)
	want("with a longer range", map[int32]int32{0: 1004, 1: 7, 2: 2001, 3: 101, 4: 9})
	w.gatewayAt(3, "lb", 2)
	want("beside a gateway with a short range", map[int32]int32{0: 1004, 1: 7, 2: 2001, 3: 101, 4: 9})
}

func TestOnlyAnAddressWithoutAGatewayHasGone(t *testing.T) {
	w := newWorld(t, nil)
	want := func(when string, addresses ...string) {
		t.Helper()
		w.decideAddresses()
		stored := metadata.ListenerAddresses(w.m.Image(), metadata.Client{Listener: "L"})
		maps.DeleteFunc(stored, func(_ string, goneAt int64) bool { return goneAt == 0 })
		if got := slices.Sorted(maps.Keys(stored)); !slices.Equal(got, addresses) {
			t.Fatalf("%s: %v have gone, want %v", when, got, addresses)
		}
	}
	w.gatewayAt(1, "lb", 0)
	w.gatewayAt(2, "lb", 10)
	w.removeGateway(1)
	want("behind a load balancer")
	w.removeGateway(2)
	w.gatewayAt(3, "lb", 20)
	want("after the only gateway has restarted")
	w.gatewayAt(4, "gw4", 0)
	w.removeGateway(4)
	want("after a gateway with its own address has left", "gw4:9092")
	w.gatewayAt(4, "gw4", 0)
	want("after it has returned")
	w.removeGateway(4)
	w.m.Reset(w.m.Image(), w.m.next, w.now)
	want("under a new controller", "gw4:9092")
	w.advance(goneAddressTime)
	want("much later")
	w.removeGateway(3)
	w.advance(10 * goneAddressTime)
	w.gatewayAt(5, "gw5", 0)
	want("after the only gateway was replaced", "lb:9092", "lb:9200")
}
