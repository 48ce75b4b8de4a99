package routing_test

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// threeZones has the nodes 1 to 6, in the zones a, b, c, a, b, c.
func threeZones() *fake.Cluster {
	c := fake.NewCluster()
	for i := range int32(6) {
		c.Apply(&metarecord.RegisterBrokerRecord{BrokerID: i + 1, BrokerEpoch: int64(i + 1), IncarnationID: uuid.Random(), Rack: new(string('a' + i%3))})
	}
	return c
}

func TestAFoldedAddressStandsInForItsZone(t *testing.T) {
	c := threeZones()
	for i, zone := range []string{"a", "b", "c"} {
		c.AddGateway(int32(i), zone, metarecord.Endpoint{Name: "L", Host: zone, Port: 9092})
	}
	for client := range 50 {
		view := routing.NewAddresses(nil, nodepool.Default).View(c.Image(), "L", routing.Client{ID: fmt.Sprint(client), KeysByAddress: true})
		for _, b := range c.Image().Brokers() {
			if n, ok := view.Node(b.ID); !ok || n.Host != b.Zone() || *n.Rack != b.Zone() {
				t.Fatalf("client %d reaches node %d as %+v, want a node and a gateway in zone %s", client, b.ID, n, b.Zone())
			}
		}
	}
}

func TestTheOnlyAddressKeepsItsNodeWhateverTheZonesOfItsGateways(t *testing.T) {
	c := threeZones()
	shown := map[int]int32{}
	for i, zone := range []string{"a", "b", "c"} {
		c.AddGateway(int32(i), zone, metarecord.Endpoint{Name: "L", Host: "all", Port: 9092})
		for client := range 50 {
			nodes := routing.NewAddresses(nil, nodepool.Default).View(c.Image(), "L", routing.Client{ID: fmt.Sprint(client), KeysByAddress: true}).Nodes
			if before, ok := shown[client]; len(nodes) != 1 || ok && nodes[0].ID != before {
				t.Fatalf("client %d, with %d gateways: got %+v, want node %d as before", client, i+1, nodes, before)
			}
			shown[client] = nodes[0].ID
		}
	}
}

func TestReadReplica(t *testing.T) {
	const gateway, none = 7, -1
	all := []int32{1, 2, 5}
	down := func(caller metadata.Member, callee int32) metadata.Reachability {
		return metadata.Reachability{States: map[metadata.Path]metadata.PathState{{Caller: caller, Callee: metadata.StorageNode(callee)}: metadata.PathDown}}
	}
	for _, tt := range []struct {
		name  string
		p     metadata.Partition
		paths metadata.Reachability
		want  int32
	}{
		{name: "the first follower", p: metadata.Partition{Replicas: all, ISR: all, Leader: 1}, want: 2},
		{name: "the leader before a follower", p: metadata.Partition{Replicas: all, ISR: all, Leader: 5}, want: 5},
		{name: "one that stays", p: metadata.Partition{Replicas: all, ISR: all, Leader: 1, RemovingReplicas: []int32{2}}, want: 5},
		{name: "one that leaves, if there is no other", p: metadata.Partition{Replicas: all, ISR: all[:2], Leader: 1, RemovingReplicas: []int32{2}}, want: 2},
		{name: "none in sync", p: metadata.Partition{Replicas: all, ISR: all[:1], Leader: 1}, want: none},
		{name: "no leader", p: metadata.Partition{Replicas: all, ISR: all, Leader: metadata.NoLeader}, want: none},
		{name: "cut off from the gateway", p: metadata.Partition{Replicas: all, ISR: all, Leader: 1}, paths: down(metadata.Member{Kind: metadata.Gateway, ID: gateway}, 2), want: 5},
		{name: "cut off from its leader", p: metadata.Partition{Replicas: all, ISR: all, Leader: 1}, paths: down(metadata.StorageNode(2), 1), want: 5},
	} {
		c := threeZones()
		c.AddGateway(gateway, "b")
		if records := metadata.ReachabilityRecords(c.Image(), tt.paths, 1); len(records) > 0 {
			c.Apply(records...)
		}
		got, ok := routing.ReadReplica(c.Image(), &tt.p, gateway, "b")
		if ok != (tt.want != none) || ok && got != tt.want {
			t.Errorf("%s: got node %d, %t; want %d", tt.name, got, ok, tt.want)
		}
	}
}
