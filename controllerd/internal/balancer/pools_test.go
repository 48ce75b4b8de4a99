package balancer_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const gold nodepool.Name = "gold"

// twoPools has the nodes 1 to 3 in the default pool, 4 to 7 in gold, and the tenant acme with the topic whose name it returns.
func twoPools(t *testing.T) (*world, string) {
	w := newWorld(t, 1, nil, "a", "b", "c")
	for _, rack := range []string{"a", "b", "c", "a"} {
		w.joinPool(rack, gold)
	}
	w.mustBe(w.changeTenant(tenant.Create, "max.topics", "10"), "")
	topic := w.image().Tenants().Named("acme").Prefix.Add("orders")
	w.create(topic, 12, 3, gib, mib)
	w.create("plain", 12, 3, gib, mib)
	return w, topic
}

// mustBe wants an error that has some text, or none for the empty one.
func (w *world) mustBe(err error, want string) {
	w.t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		w.t.Fatalf("got the error %v, want %q", err, want)
	}
}

func (w *world) alter(req *kmsg.IncrementalAlterConfigsRequest, caller rules.Caller) error {
	d, _ := w.manager.Handle(req, caller)
	if r := w.apply(d).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; r.ErrorCode != 0 {
		return errcode.Code(r.ErrorCode).Errorf("%s", *r.ErrorMessage)
	}
	return nil
}

func (w *world) changeTenant(action tenant.Action, key, value string) error {
	req, err := tenant.Request("acme", action, map[string][]string{key: {value}})
	w.mustBe(err, "")
	return w.alter(req, rules.Caller{Trusted: true})
}

func (w *world) assignPool(pool string) error {
	return w.changeTenant(tenant.Alter, tenant.StoragePoolKey, pool)
}

func (w *world) configure(key string, op kmsg.IncrementalAlterConfigOp, value string) error {
	return w.alter(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: op, Value: &value}},
	}}}, rules.Caller{Principal: "User:admin"})
}

func (w *world) wantIn(topic string, pool nodepool.Name) {
	w.t.Helper()
	for i, p := range w.image().TopicByName(topic).Partitions {
		if len(p.Replicas) != 3 || slices.ContainsFunc(p.Replicas, func(id int32) bool { return w.nodes[id].pool != pool }) {
			w.t.Fatalf("%s-%d is on %v, want three nodes of pool %s", topic, i, p.Replicas, pool)
		}
	}
}

func TestATenantMovesBetweenPools(t *testing.T) {
	w, topic := twoPools(t)
	w.run(10 * time.Minute)
	w.wantIn(topic, nodepool.Default)
	w.mustBe(w.assignPool("gold"), "")
	w.run(time.Minute)
	w.mustBe(w.assignPool("default"), "")
	w.run(30 * time.Minute)
	w.wantIn(topic, nodepool.Default)
	w.mustBe(w.assignPool("gold"), "")
	w.failOver()
	w.run(30 * time.Minute)
	w.wantIn(topic, gold)
	w.wantIn("plain", nodepool.Default)
	w.wantRest()
}

func TestNothingSpillsOverFromAPool(t *testing.T) {
	w, topic := twoPools(t)
	w.mustBe(w.assignPool("gold"), "")
	w.run(30 * time.Minute)
	w.mustBe(w.try(balance.Change{Drain: []int32{4, 7}, AllowFewerRacks: true}), "in pool gold, no node is left")
	w.stop(3)
	w.run(time.Hour)
	w.wantIn("plain", nodepool.Default)
	if code := w.reassign(topic, 0, 1, 5, 6); code != errcode.InvalidReplicaAssignment {
		t.Errorf("the operator's choice outside the pool: got %s, want it refused", code.Name())
	}
	// The other pool's trouble does not keep a new node from being filled.
	w.start(3)
	w.stop(2)
	w.joinPool("b", gold)
	w.run(10 * time.Minute)
	if w.held(8) == 0 {
		t.Error("the new node of gold is empty while a node of the default pool restarts")
	}
}

func TestATenantsChoicesAreConfinedToItsPool(t *testing.T) {
	w, topic := twoPools(t)
	w.mustBe(w.assignPool("gold"), "")
	prefix := tenant.PrefixOf(topic)
	asTenant := func(req kmsg.Request) {
		req.SetVersion(req.MaxVersion())
		d, _ := w.manager.Handle(req, rules.Caller{Principal: "User:" + prefix.Add("admin")})
		w.apply(d)
	}
	name := prefix.Add("chosen")
	asTenant(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 5, 3}}},
	}}})
	asTenant(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{
		Topic: name, Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1, 2, 3}}},
	}}})
	asTenant(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 5}}})
	asTenant(&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2, 3}}},
	}}})
	if got := len(w.image().TopicByName(name).Partitions); got != 5 {
		t.Errorf("got %d partitions, want 5", got)
	}
	w.wantIn(name, gold)
}

func TestAssignmentsThatAreRefused(t *testing.T) {
	w, _ := twoPools(t)
	w.joinPool("a", "small")
	w.mustBe(w.assignPool("glod"), "no storage node has node.pool=glod")
	w.mustBe(w.assignPool("Gold!"), "expected default, or the name of a pool")
	w.mustBe(w.assignPool("small"), "only 1 storage node(s) of pool small")
	w.mustBe(w.changeTenant(tenant.Alter, tenant.GatewayPoolKey, "gold"), "no gateway has node.pool=gold")
	w.mustBe(w.configure("balancer.mode", kmsg.IncrementalAlterConfigOpSet, "off"), "")
	w.mustBe(w.assignPool("gold"), "balancer.mode is off")
	w.mustBe(w.configure("balancer.mode", kmsg.IncrementalAlterConfigOpSet, "advise"), "")
	w.mustBe(w.assignPool("gold"), "")
	w.mustBe(w.assignPool(""), "write storage.pool=default")
	w.mustBe(w.assignPool("default"), "")
	if configs := w.image().Config(metadata.ResourceTenant, "acme"); configs[tenant.StoragePoolKey] != "" {
		t.Errorf("got %v, want no key that release 1.0 cannot read", configs)
	}
}

func TestInternalTopicsHaveTheirOwnPool(t *testing.T) {
	const key = "internal.topics.pool"
	w, topic := twoPools(t)
	w.create(internaltopic.ConsumerOffsets, 3, 3, mib, 0)
	w.mustBe(w.configure(key, kmsg.IncrementalAlterConfigOpSet, "glod"), "no storage node has")
	w.mustBe(w.configure(key, kmsg.IncrementalAlterConfigOpSet, "gold"), "")
	w.mustBe(w.configure(key, kmsg.IncrementalAlterConfigOpDelete, ""), "set it to default")
	w.run(10 * time.Minute)
	w.wantIn(internaltopic.ConsumerOffsets, gold)
	w.wantIn(topic, nodepool.Default)
}

// registerIn has a stopped node ask for a registration in a pool.
func (w *world) registerIn(id int32, pool nodepool.Name) error {
	w.nodes[id].pool = pool
	return heartbeat.Refusal(w.handle(w.registration(id)).(*kmsg.BrokerRegistrationResponse))
}

func TestALostLineMovesNoNodeToAnotherPool(t *testing.T) {
	w, _ := twoPools(t)
	w.stop(1, 4, 5)
	w.mustBe(w.registerIn(1, gold), "node 1 is registered in pool default, but has started in pool gold")
	w.mustBe(w.registerIn(4, nodepool.Default), "set node.pool=gold again")
	w.mustBe(w.registerIn(5, "silver"), "")
	w.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 1})
	w.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 4})
	w.mustBe(w.registerIn(1, gold), "node 1 has replicas of pool default")
	w.mustBe(w.registerIn(4, nodepool.Default), "")
}

func (w *world) registerGateway(id int32, version string, pool nodepool.Name) error {
	incarnation := w.newID()
	d, err := w.manager.RegisterService(&controllerv1.RegisterServiceRequest{
		Kind: controllerv1.ServiceKind(metadata.Gateway), Id: id, IncarnationId: incarnation[:], Version: version,
		Endpoints: []*controllerv1.Endpoint{{Name: "PLAINTEXT", Host: "kafka", Port: 9092}, {Name: string(metadata.InPool(pool))}},
	})
	if err != nil {
		return err
	}
	epoch := w.apply(d).(*controllerv1.RegisterServiceResponse).GetEpoch()
	d, err = w.manager.ServiceHeartbeat(&controllerv1.ServiceHeartbeatRequest{
		Kind: controllerv1.ServiceKind(metadata.Gateway), Id: id, Epoch: epoch, AppliedOffset: w.image().Offset(),
	})
	w.apply(d)
	return err
}

func TestAGatewayPoolHasItsOwnAddressAndTheTenantsListener(t *testing.T) {
	w, _ := twoPools(t)
	w.mustBe(w.registerGateway(1, "1.1.0", gold), "")
	w.mustBe(w.registerGateway(2, "1.1.0", gold), "")
	w.mustBe(w.registerGateway(3, "1.1.0", nodepool.Default), "like gateway 1 of pool gold")
	w.mustBe(w.changeTenant(tenant.Alter, tenant.GatewayPoolKey, "gold"), "")
	w.mustBe(w.changeTenant(tenant.Alter, "listeners", "ACME"), "no gateway of pool gold has the listener ACME")
}
