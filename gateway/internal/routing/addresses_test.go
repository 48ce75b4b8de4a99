package routing_test

import (
	"fmt"
	"slices"
	"testing"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

func endpoint(host string, port uint16) metarecord.Endpoint {
	return metarecord.Endpoint{Name: "PLAINTEXT", Host: host, Port: port}
}

func addresses() *routing.Addresses {
	return routing.NewAddresses(map[string]metadata.Listener{"PLAINTEXT": {Host: "own", Port: 1}}, nodepool.Default)
}

func hosts(nodes []routing.Node) map[string]int {
	out := map[string]int{}
	for _, n := range nodes {
		out[fmt.Sprintf("%s:%d", n.Host, n.Port)]++
	}
	return out
}

func TestDifferentNodesGetDifferentGateways(t *testing.T) {
	c := fake.NewCluster(1, 2, 3)
	a := addresses()
	client := routing.Client{ID: "x", Host: "/10.0.0.1"}
	if got := hosts(a.Nodes(c.Image(), "PLAINTEXT", client, false)); got["own:1"] != 3 {
		t.Errorf("no gateway is registered: got %v, want all three nodes at own:1", got)
	}
	for id := int32(1); id <= 5; id++ {
		c.AddGateway(id, "", endpoint(fmt.Sprintf("gw%d", id), 9092))
		want := min(int(id), 3)
		got := hosts(a.Nodes(c.Image(), "PLAINTEXT", client, false))
		if len(got) != want {
			t.Errorf("%d gateways: got %v, want %d addresses", id, got, want)
		}
		for _, n := range a.Nodes(c.Image(), "PLAINTEXT", client, false) {
			if one, ok := a.View(c.Image(), "PLAINTEXT", client).Node(n.ID); !ok || one != n {
				t.Errorf("node %d alone has another address: %+v, %+v", n.ID, one, n)
			}
		}
	}
	if _, ok := a.View(c.Image(), "PLAINTEXT", client).Node(9); ok {
		t.Error("an unknown node has an address")
	}
}

func TestClientsAreSpread(t *testing.T) {
	c := fake.NewCluster(1)
	for id := int32(1); id <= 4; id++ {
		c.AddGateway(id, "", endpoint(fmt.Sprintf("gw%d", id), 9092))
	}
	count := map[string]int{}
	for i := range 4000 {
		for host, n := range hosts(addresses().Nodes(c.Image(), "PLAINTEXT", routing.Client{ID: fmt.Sprint(i)}, false)) {
			count[host] += n
		}
	}
	for host, n := range count {
		if n < 800 || n > 1200 {
			t.Errorf("%s has %d of 4000 clients", host, n)
		}
	}
}

func TestGatewaysOfTheRackComeFirst(t *testing.T) {
	c := fake.NewCluster()
	for id, rack := range map[int32]string{1: "a", 2: "a", 3: "b", 4: "c"} {
		c.Apply(&metarecord.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 1, Rack: &rack})
	}
	c.AddGateway(1, "a", endpoint("in-a", 1))
	c.AddGateway(2, "b", endpoint("in-b", 1))
	for _, n := range addresses().Nodes(c.Image(), "PLAINTEXT", routing.Client{}, false) {
		if want := map[int32]string{1: "in-a", 2: "in-a", 3: "in-b", 4: "in-b"}[n.ID]; n.Host != want {
			t.Errorf("node %d is at %s, want %s", n.ID, n.Host, want)
		}
	}
}

func TestFencedMembersAreLeftOut(t *testing.T) {
	c := fake.NewCluster(1, 2)
	c.AddGateway(1, "", endpoint("one", 1))
	c.Apply(&metarecord.RegisterServiceRecord{Kind: 1, ID: 2, Epoch: 1, Fenced: true, EndPoints: []metarecord.Endpoint{endpoint("fenced", 1)}})
	c.AddGateway(3, "", metarecord.Endpoint{Name: "OTHER", Host: "other-listener", Port: 1})
	c.Apply(&metarecord.FenceBrokerRecord{ID: 2, Epoch: 2})
	nodes := addresses().Nodes(c.Image(), "PLAINTEXT", routing.Client{}, false)
	if len(nodes) != 1 || nodes[0].ID != 1 || nodes[0].Host != "one" {
		t.Errorf("got %+v, want only node 1, at host one", nodes)
	}
	nodes = addresses().Nodes(c.Image(), "PLAINTEXT", routing.Client{}, true)
	if len(nodes) != 2 || !nodes[1].Fenced {
		t.Errorf("got %+v, want two nodes, the second fenced", nodes)
	}
}

func TestNodesGetTheAddressesThatAllGatewaysOffer(t *testing.T) {
	plain := metadata.Listener{Host: "lb", Port: 9092}
	named := plain
	ports := plain
	fewer := plain
	moved := plain
	prefixed := plain
	named.NodePorts = map[int32]int32{2: 9192}
	ports.Ports = metadata.PortRange{First: 9200, Length: 10}
	fewer.Ports = metadata.PortRange{First: 9200, Length: 3}
	moved.Ports = metadata.PortRange{First: 9300, Length: 10}
	prefixed.HostPrefix = "b{id}-"
	both := ports
	both.NodePorts = named.NodePorts
	const shared = "[1@lb:9092 2@lb:9092 3@lb:9092]"
	for name, x := range map[string]struct {
		gateways []metadata.Listener
		tenant   string
		want     string
		sharing  []int32
	}{
		"node.ports":               {[]metadata.Listener{named}, "", "[1@lb:9092 2@lb:9192 3@lb:9092]", []int32{1, 3}},
		"a range":                  {[]metadata.Listener{ports, ports}, "", "[1@lb:9201 2@lb:9202 3@lb:9203]", nil},
		"both":                     {[]metadata.Listener{both}, "", "[1@lb:9201 2@lb:9192 3@lb:9203]", nil},
		"a range for a tenant":     {[]metadata.Listener{both}, "acme", "[1@acme:9201 2@acme:9192 3@acme:9203]", nil},
		"a range that grows":       {[]metadata.Listener{ports, fewer}, "", "[1@lb:9201 2@lb:9202 3@lb:9092]", []int32{3}},
		"a range that moves":       {[]metadata.Listener{ports, moved}, "", shared, []int32{1, 2, 3}},
		"ports being turned on":    {[]metadata.Listener{both, plain, both}, "", shared, []int32{1, 2, 3}},
		"host names":               {[]metadata.Listener{prefixed, prefixed}, "", "[1@b1-lb:9092 2@b2-lb:9092 3@b3-lb:9092]", nil},
		"host names for a tenant":  {[]metadata.Listener{prefixed}, "acme", "[1@b1-acme:9092 2@b2-acme:9092 3@b3-acme:9092]", nil},
		"host names being removed": {[]metadata.Listener{plain, prefixed}, "", shared, []int32{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1, 2, 3)
			for id := int32(1); id <= 3; id++ {
				c.Apply(metadata.PortIndexRecord(id, &id))
			}
			for i, l := range x.gateways {
				c.AddGateway(int32(i), "", l.Endpoints("PLAINTEXT")...)
			}
			shown := func(keysByAddress bool) (nodes []string) {
				for _, n := range addresses().View(c.Image(), "PLAINTEXT", routing.Client{ServerName: x.tenant, KeysByAddress: keysByAddress}).Nodes {
					nodes = append(nodes, fmt.Sprintf("%d@%s:%d", n.ID, n.Host, n.Port))
				}
				return nodes
			}
			if got := fmt.Sprint(shown(false)); got != x.want {
				t.Errorf("got %s, want %s", got, x.want)
			}
			if got := addresses().Sharing(c.Image(), "PLAINTEXT"); !slices.Equal(got, x.sharing) {
				t.Errorf("the nodes %v share an address, want %v", got, x.sharing)
			}
			if got, want := shown(true), 3-max(len(x.sharing)-1, 0); len(got) != want {
				t.Errorf("a client that keys by address got %v, want %d nodes", got, want)
			}
		})
	}
}

func TestAZonesGatewaysGiveEachNodeAnAddress(t *testing.T) {
	c := fake.NewCluster(1, 2)
	for i, zone := range []string{"a", "b"} {
		c.AddGateway(int32(i), zone, metadata.Listener{Host: "zone-" + zone, Port: 1, HostPrefix: "b{id}."}.Endpoints("PLAINTEXT")...)
	}
	got := hosts(addresses().Nodes(c.Image(), "PLAINTEXT", routing.Client{ID: "app,zone=b"}, false))
	if got["b1.zone-b:1"] != 1 || got["b2.zone-b:1"] != 1 {
		t.Errorf("got %v, want b1.zone-b and b2.zone-b", got)
	}
}

func TestAFoldedAddressKeepsItsNodeID(t *testing.T) {
	c := fake.NewCluster(1, 2, 3)
	first := map[string]int32{}
	check := func() {
		t.Helper()
		view := addresses().View(c.Image(), "PLAINTEXT", routing.Client{KeysByAddress: true})
		if len(view.Nodes) == 0 || len(hosts(view.Nodes)) != len(view.Nodes) {
			t.Errorf("got %+v, want nodes with distinct addresses", view.Nodes)
		}
		for _, n := range view.Nodes {
			if id, seen := first[n.Host]; seen && id != n.ID {
				t.Errorf("%s is node %d, want %d as before", n.Host, n.ID, id)
			}
			first[n.Host] = n.ID
		}
	}
	for id := int32(1); id <= 8; id++ {
		c.AddGateway(id, "", endpoint(fmt.Sprint("gw", id/2), 9092))
		check()
	}
	for id := int32(1); id <= 2; id++ {
		c.Apply(&metarecord.FenceBrokerRecord{ID: id, Epoch: int64(id)})
		check()
	}
}
