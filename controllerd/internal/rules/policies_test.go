package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// outcomeFor returns the code of the first item that a principal asks for. The empty principal is a gateway itself.
func (w *world) outcomeFor(principal string, req kmsg.Request) errcode.Code {
	req.SetVersion(req.MaxVersion())
	d, _ := w.m.Handle(req, Caller{Principal: principal, Trusted: true})
	switch r := w.apply(d).(type) {
	case *kmsg.CreateTopicsResponse:
		return errcode.Code(r.Topics[0].ErrorCode)
	case *kmsg.DeleteTopicsResponse:
		return errcode.Code(r.Topics[0].ErrorCode)
	case *kmsg.CreatePartitionsResponse:
		return errcode.Code(r.Topics[0].ErrorCode)
	case *kmsg.AlterPartitionAssignmentsResponse:
		return errcode.Code(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.AlterConfigsResponse:
		return errcode.Code(r.Resources[0].ErrorCode)
	case *kmsg.IncrementalAlterConfigsResponse:
		return errcode.Code(r.Resources[0].ErrorCode)
	}
	return errcode.UnknownServerError
}

func TestPoliciesCoverEveryWay(t *testing.T) {
	w := newWorld(t, map[string]string{"log.retention.ms": "100", "remote.log.storage.system.enable": "true"})
	w.up(1, 2, 3)
	w.mustCreate(newTopic("OLD", 9, 1, "retention.ms", "-1"))
	tenantAction := func(action tenant.Action) kmsg.Request {
		req, _ := tenant.Request("acme", action, nil)
		return req
	}
	w.outcomeFor("", tenantAction(tenant.Create))
	acme := w.m.Image().Tenants().Named("acme").Prefix
	rule := func(of string, r topicpolicy.Rule) kmsg.Request {
		return topicpolicy.Request(of, r.Subject, r.Encode())
	}
	create := func(topic kmsg.CreateTopicsRequestTopic) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	}
	set := func(topic, key, value string) kmsg.Request {
		return incremental(kmsg.ConfigResourceTypeTopic, topic, alteration(key, kmsg.IncrementalAlterConfigOpSet, value))
	}
	setDefault := func(node, value string) kmsg.Request {
		return incremental(kmsg.ConfigResourceTypeBroker, node, alteration("log.retention.ms", kmsg.IncrementalAlterConfigOpSet, value))
	}
	grow := func(topic string, count int32) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}}
	}
	move := func(topic string, replicas ...int32) kmsg.Request {
		return &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
		}}}
	}
	remove := &kmsg.DeleteTopicsRequest{TopicNames: []string{acme.Add("a")}}
	const gateway, operator, ok, refused = "", "User:root", errcode.None, errcode.PolicyViolation
	user := acme.AddToPrincipal("User:alice")
	throttle := set(acme.Add("a"), "leader.replication.throttled.replicas", "*")
	for _, step := range []struct {
		name, principal string
		req             kmsg.Request
		want            errcode.Code
	}{
		{"a client sets a rule directly", operator, rule("", topicpolicy.Rule{Subject: "replicas", Min: "3"}), errcode.InvalidRequest},
		{"an invalid rule", gateway, rule("", topicpolicy.Rule{Subject: "replicas"}), errcode.InvalidConfig},
		{"a rule of nobody", gateway, rule("nobody", topicpolicy.Rule{Subject: "replicas", Min: "3"}), errcode.ResourceNotFound},
		{"set replicas", gateway, rule("", topicpolicy.Rule{Subject: "replicas", Min: "3"}), ok},
		{"set partitions", gateway, rule("", topicpolicy.Rule{Subject: "partitions", Max: "4"}), ok},
		{"set retention", gateway, rule("", topicpolicy.Rule{Subject: "retention.ms", Max: "100"}), ok},
		{"set name", gateway, rule("", topicpolicy.Rule{Subject: "name", Pattern: "[a-z]+"}), ok},
		{"set min ISR", gateway, rule("acme", topicpolicy.Rule{Subject: "min.insync.replicas", Min: "2"}), ok},
		{"counts", operator, create(newTopic("a", 1, 2)), refused},
		{"default counts", operator, create(newTopic("a", -1, -1)), refused},
		{"assignment", operator, create(assigned("a", []int32{1, 2})), refused},
		{"name", operator, create(newTopic("A", 1, 3)), refused},
		{"validate only", operator, &kmsg.CreateTopicsRequest{
			ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{newTopic("a", 5, 3)},
		}, refused},
		{"internal topic", gateway, create(newTopic("__consumer_offsets", 50, 1)), ok},
		{"good topic", operator, create(newTopic("a", 1, 3)), ok},
		{"grow", operator, grow("a", 4), ok},
		{"grow too far", operator, grow("a", 5), refused},
		{"fewer replicas", operator, move("a", 1, 2), refused},
		{"forever", operator, set("a", "retention.ms", "-1"), refused},
		{"default of all nodes", operator, setDefault("", "101"), refused},
		{"default of one node", operator, setDefault("1", "101"), refused},
		{"shorter default", operator, setDefault("", "99"), ok},
		{"old topic, other config", operator, set("OLD", "segment.ms", "5"), ok},
		{"old topic, towards the rule", operator, move("OLD", 1, 2), ok},
		{"old topic, further away", operator, grow("OLD", 10), refused},
		{"tenant, the cluster's rule", user, create(newTopic(acme.Add("a"), 1, 1, "min.insync.replicas", "2")), refused},
		{"tenant, its own rule", user, create(newTopic(acme.Add("a"), 1, 3)), refused},
		{"tenant, good topic", user, create(newTopic(acme.Add("a"), 1, 3, "min.insync.replicas", "2", "remote.storage.enable", "true")), ok},
		{"tenant, a first rule", user, set(acme.Add("a"), "preallocate", "true"), refused},
		{"delete a config", user, incremental(kmsg.ConfigResourceTypeTopic, acme.Add("a"),
			alteration("min.insync.replicas", kmsg.IncrementalAlterConfigOpDelete, "")), refused},
		{"replace all configs", user, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: acme.Add("a"),
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "remote.storage.enable", Value: new("true")}},
		}}}, refused},
		{"tenant throttles", user, throttle, refused},
		{"operator throttles", operator, throttle, ok},
		{"remove a rule", gateway, topicpolicy.Request("acme", "preallocate", ""), ok},
		{"remove it again", gateway, topicpolicy.Request("acme", "preallocate", ""), errcode.ResourceNotFound},
		{"without the rule", user, set(acme.Add("a"), "preallocate", "true"), ok},
		{"protect", user, set(acme.Add("a"), string(configdef.DeletionProtectionEnable), " TRUE"), ok},
		{"delete it", user, remove, refused},
		{"delete its tenant", gateway, tenantAction(tenant.DeleteWithTopics), refused},
		{"prepare to drop the tier", user, set(acme.Add("a"), "remote.log.delete.on.disable", "true"), ok},
		{"drop the tier", user, set(acme.Add("a"), "remote.storage.enable", "false"), refused},
		{"lift the protection", user, set(acme.Add("a"), string(configdef.DeletionProtectionEnable), "false"), ok},
		{"delete it now", user, remove, ok},
		{"delete the tenant", gateway, tenantAction(tenant.Delete), ok},
	} {
		if got := w.outcomeFor(step.principal, step.req); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got.Name(), step.want.Name())
		}
	}
	if got := w.m.Image().ConfigResources(metadata.ResourcePolicy); len(got) != 1 {
		t.Errorf("got the policies %q, want only the cluster's", got)
	}
}

func TestAChangeOfTheBalancerIsJudgedAlikeAfterEveryCaller(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2, 3)
	acme := w.limitedTenant(map[string]string{})
	topic := acme.Add("a")
	w.mustCreate(newTopic(topic, 1, 3, "leader.replication.throttled.replicas", "0:1, 0:2")) // Only the operator may set that.
	rule := topicpolicy.Rule{Subject: "replicas", Min: "2"}
	w.outcomeFor("", topicpolicy.Request("acme", rule.Subject, rule.Encode()))
	for _, previous := range []string{"", "User:root", acme.AddToPrincipal("User:alice")} {
		for replicas, want := range map[int]errcode.Code{1: errcode.PolicyViolation, 2: errcode.None} {
			w.outcomeFor(previous, &kmsg.ListPartitionReassignmentsRequest{})
			if _, err := w.m.ChangeBalancer(&balance.Change{Replicas: map[string]int{topic: replicas}}); errcode.Of(err) != want {
				t.Errorf("%d replicas after a request of %q: got %v, want %s", replicas, previous, err, want.Name())
			}
		}
	}
}
