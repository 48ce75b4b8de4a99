package registry

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestThreeGatewaysRegisterWhileLeadersAreKilled(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 3, Storage: 4, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"broker.heartbeat.interval.ms": "500", "broker.session.timeout.ms": "4000",
	}})
	if testkit.LoginFor(p.Bootstrap) != nil {
		t.Skip("the clients of this test do not log in")
	}
	var gateways []api
	for _, process := range p.Processes() {
		if process.Service == "gateway" {
			gateways = append(gateways, api{t: t, url: testkit.RegistryURL(t, process.Addresses["admin"])})
		}
	}
	client := connect(t, p.Bootstrap[2])
	admin := kadm.NewClient(client)
	first := gateways[0].register("orders-value", "first")
	gateways[1].want(fmt.Sprint("GET /schemas/ids/", first), "", "first")

	var mu sync.Mutex
	var stop atomic.Bool
	var writers sync.WaitGroup
	named := map[int32]string{}
	finish := func() { stop.Store(true); writers.Wait() }
	defer finish()
	for i, gateway := range gateways {
		writers.Go(func() {
			for n := 0; !stop.Load(); n++ {
				name := fmt.Sprintf("g%d_%d_", i, n)
				id, err := gateway.tryRegister(name, name)
				if err != nil {
					continue // It took too long.
				}
				if status, text, _ := gateways[(i+1)%3].do("GET /subjects/"+name+"/versions", ""); status == http.StatusNotFound {
					t.Errorf("got %s at the next gateway, want the version that was just registered", text)
				}
				mu.Lock()
				if other, taken := named[id]; taken {
					t.Errorf("id %d names %s and %s", id, other, name)
				}
				named[id] = name
				mu.Unlock()
			}
		})
	}
	count := func() int { mu.Lock(); defer mu.Unlock(); return len(named) }
	progress := func() {
		before := count()
		wait.For(t, "more schemas", func() bool { return count() >= before+30 })
	}
	// inSync returns the replicas, the leader first.
	inSync := func() (replicas []int32) {
		wait.For(t, "all replicas of _schemas", func() bool {
			resp, err := admin.Metadata(wait.Context(t), "_schemas")
			d := resp.Topics["_schemas"].Partitions[0]
			replicas = append([]int32{d.Leader}, slices.DeleteFunc(slices.Clone(d.ISR), func(id int32) bool { return id == d.Leader })...)
			return err == nil && len(d.ISR) == 3
		})
		return replicas
	}
	for range 2 {
		progress()
		leader := fmt.Sprint("storage-", inSync()[0])
		p.Kill(leader)
		progress()
		p.Restart(leader)
	}
	finish()
	for id, name := range named {
		gateways[int(id)%3].want(fmt.Sprint("GET /schemas/ids/", id), "", name)
	}

	// Known schemas outlast the topic's replicas. The validated topic is on the fourth node.
	replicas := inSync()
	spare := 1 + 2 + 3 + 4 - replicas[0] - replicas[1] - replicas[2]
	createOn(t, client, "orders", spare)
	gateways[2].want("GET /subjects/orders-value/versions", "", "[1]")
	for _, id := range replicas {
		p.Kill(fmt.Sprint("storage-", id))
	}
	gateways[2].want(fmt.Sprint("GET /schemas/ids/", first), "", "first")
	gateways[2].want("POST /subjects/orders-value/versions", avro("first"), fmt.Sprint(`"id":`, first))
	for id, want := range map[int32]int16{first: 0, 1 << 30: kerr.RequestTimedOut.Code} {
		if got := send(t, connect(t, p.Bootstrap[2]), "orders", batchOf(t, recordbatch.None, framed(id))); got.ErrorCode != want {
			t.Errorf("a record with id %d: got the code %d, want %d", id, got.ErrorCode, want)
		}
	}
}

func createOn(t *testing.T, client *kgo.Client, topic string, node int32) {
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{node}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "confluent.value.schema.validation", Value: new("true")}, {Name: "min.insync.replicas", Value: new("1")},
		},
	}}}).RequestWith(wait.Context(t), client)
	must(t, err)
	must(t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}
