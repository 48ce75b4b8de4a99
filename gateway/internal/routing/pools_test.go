package routing_test

import (
	"maps"
	"slices"
	"testing"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	golden tenant.Prefix = "_t0aaaaa-"
	plain  tenant.Prefix = "_t1aaaaa-"
)

// twoPools has gateway 1 in the default pool, and gateway 2 and one tenant in gold.
func twoPools() *fake.Cluster {
	c := fake.NewCluster(1, 2)
	c.AddGateway(1, "", endpoint("plain", 9092))
	c.AddGateway(2, "", endpoint("gold", 9092), metarecord.Endpoint{Name: string(metadata.InPool("gold"))})
	for key, value := range map[string]string{tenant.PrefixKey: string(golden), tenant.GatewayPoolKey: "gold"} {
		c.Apply(&metarecord.ConfigRecord{ResourceType: tenant.ResourceType, ResourceName: "acme", Name: key, Value: &value})
	}
	return c
}

func TestClientsAreSentToTheirPool(t *testing.T) {
	for name, test := range map[string]struct {
		answering nodepool.Name
		client    routing.Client
		fenced    int32
		want      []string
	}{
		"at another pool's gateway":     {nodepool.Default, routing.Client{Tenant: golden}, 0, []string{"gold:9092"}},
		"without a pool":                {"gold", routing.Client{Tenant: plain}, 0, []string{"plain:9092"}},
		"while its pool is down":        {nodepool.Default, routing.Client{Tenant: golden}, 2, nil},
		"folded while its pool is down": {nodepool.Default, routing.Client{Tenant: golden, KeysByAddress: true}, 2, nil},
		"while default is down":         {"gold", routing.Client{Tenant: plain}, 1, nil},
		"at its pool's fenced gateway":  {"gold", routing.Client{Tenant: golden}, 2, []string{"own:1"}},
		"the operator":                  {"gold", routing.Client{}, 0, []string{"plain:9092"}},
		"the operator, default is down": {"gold", routing.Client{}, 1, []string{"gold:9092"}},
		"the console":                   {nodepool.Default, routing.Client{Tenant: golden, Local: true}, 2, []string{"plain:9092"}},
		"by a server name":              {nodepool.Default, routing.Client{Tenant: golden, ServerName: "acme"}, 2, []string{"acme:9092"}},
	} {
		c := twoPools()
		if test.fenced != 0 {
			c.Apply(&metarecord.ServiceChangeRecord{Kind: int8(metadata.Gateway), ID: test.fenced, Epoch: int64(test.fenced), Fenced: true})
		}
		a := routing.NewAddresses(map[string]metadata.Listener{"PLAINTEXT": {Host: "own", Port: 1}}, test.answering)
		view := a.View(c.Image(), "PLAINTEXT", test.client)
		if got := slices.Sorted(maps.Keys(hosts(view.Nodes))); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
		_, hasCoordinator := a.Coordinator(c.Image(), "PLAINTEXT", test.client, 1)
		if isServed := test.want != nil; hasCoordinator != isServed || (view.Leader(1) >= 0) != isServed {
			t.Errorf("%s: got the leader %d and a coordinator: %t, want both only with an address", name, view.Leader(1), hasCoordinator)
		}
	}
}

func TestOnlyAMovedTenantForgetsItsCoordinator(t *testing.T) {
	c := twoPools()
	c.Apply(metadata.MovedRecord(golden, new(int64(7))))
	client := metadata.Client{Listener: "PLAINTEXT", Pool: "gold"}
	c.Apply(metadata.ListenerAddressRecord(metadata.Client{Listener: "PLAINTEXT"}, "gone:1", new(int64(9))))
	var moved, other routing.Departures
	got := []bool{
		moved.MustForget(c.Image(), client, golden, "librdkafka", metadata.GroupShard),
		moved.MustForget(c.Image(), client, golden, "librdkafka", metadata.GroupShard),
		other.MustForget(c.Image(), client, plain, "librdkafka", metadata.GroupShard),
	}
	if !slices.Equal(got, []bool{true, false, false}) {
		t.Errorf("got %v, want only the moved tenant's first lookup to fail", got)
	}
}
