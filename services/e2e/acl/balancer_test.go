package acl

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestOnlyOperatorsUseTheBalancer(t *testing.T) {
	slots.Parallel(t)
	alter := right{acl.Alter, acl.Cluster}
	configs := right{acl.AlterConfigs, acl.Cluster}
	describe := right{acl.Describe, acl.Cluster}
	allow := func(rights ...right) []entry { return entries(kmsg.ACLPermissionTypeAllow, "", rights...) }
	c := start(t, map[string][]entry{"alter": allow(alter), "configs": allow(configs), "both": allow(alter, configs), "viewer": allow(describe)})
	acme, _ := c.tenant("acme")
	const pause, running, paused = `{"pause":true}`, `"paused":false`, `"paused":true`
	for _, step := range []struct {
		in           *secured
		on           api.Listeners
		user, change string
		validateOnly bool
		want         errcode.Code
		then         string
	}{
		{c, api.Broker, "alter", pause, false, errcode.ClusterAuthorizationFailed, running},
		{c, api.Broker, "configs", pause, false, errcode.ClusterAuthorizationFailed, running},
		{acme, api.Broker, superUser, pause, false, errcode.ClusterAuthorizationFailed, running},
		{c, api.Controller, superUser, pause, false, errcode.InvalidRequest, running},
		{c, api.Broker, "both", `{"pause":true,"of a later release":1}`, false, errcode.InvalidRequest, running},
		{c, api.Broker, "both", `{"pause":true,"drain":[77]}`, false, errcode.BrokerIdNotRegistered, running},
		{c, api.Broker, "both", pause, true, errcode.None, running},
		{c, api.Broker, "both", pause, false, errcode.None, paused},
	} {
		q := &kmsg.IncrementalAlterConfigsRequest{Version: 1, ValidateOnly: step.validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: 124, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "change", Value: &step.change}},
		}}}
		if got := errcode.Code(step.in.ask(step.on, step.user, q).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode); got != step.want {
			t.Errorf("%s as %s: got %s, want %s", step.change, step.user, got.Name(), step.want.Name())
		}
		if got := c.report("viewer", "balancer", ""); !bytes.Contains(got, []byte(step.then)) {
			t.Errorf("after %s as %s: got %s, want %s", step.change, step.user, got, step.then)
		}
	}
	for who, got := range map[string][]byte{"a tenant": acme.report(superUser, "balancer", ""), "a user without Describe": c.report("configs", "balancer", "")} {
		if string(got) != "CLUSTER_AUTHORIZATION_FAILED" {
			t.Errorf("%s got the report %s", who, got)
		}
	}
}
