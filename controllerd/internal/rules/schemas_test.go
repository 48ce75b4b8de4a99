package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func setting(topic, key, value string) kmsg.Request {
	return incremental(kmsg.ConfigResourceTypeTopic, topic, alteration(key, kmsg.IncrementalAlterConfigOpSet, value))
}

func TestValidationWaitsForTheLastOldGateway(t *testing.T) {
	const key, kind = "value.payload.validation", controllerv1.ServiceKind_SERVICE_KIND_GATEWAY
	for version, want := range map[string]errcode.Code{"0.6.0": errcode.InvalidConfig, "0.7.0": errcode.None, "0.10.0": errcode.None} {
		w := newWorld(t, nil)
		w.up(1)
		w.mustCreate(newTopic("plain", 1, 1))
		w.mustCreate(newTopic("checked", 1, 1, key, "true"))
		incarnation := uuid.Random()
		d, err := w.m.RegisterService(&controllerv1.RegisterServiceRequest{Kind: kind, Id: 1, IncarnationId: incarnation[:], Version: version})
		if err != nil {
			t.Fatal(err)
		}
		w.beatService(kind, 1, w.apply(d).(*controllerv1.RegisterServiceResponse).GetEpoch(), false)
		create := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{newTopic("new", 1, 1, "confluent.key.schema.validation", "true")}}
		for req, want := range map[kmsg.Request]errcode.Code{
			create: want, setting("plain", key, "true"): want, setting("checked", "retention.ms", "1"): errcode.None,
		} {
			if got := w.outcomeFor("User:a", req); got != want {
				t.Errorf("%s, %+v: got %s, want %s", version, req, got.Name(), want.Name())
			}
		}
	}
}

func TestAProtectedRegistryDoesNotExpire(t *testing.T) {
	w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
	w.up(1)
	w.mustCreate(newTopic(configdef.SchemaTopic, 1, 1, "cleanup.policy", "compact", configdef.DeletionProtection, "true"))
	expire := setting(configdef.SchemaTopic, "cleanup.policy", "compact,delete")
	if got := w.outcomeFor("User:a", expire); got != errcode.PolicyViolation {
		t.Errorf("got %s with the protection, want POLICY_VIOLATION", got.Name())
	}
	tier := incremental(kmsg.ConfigResourceTypeTopic, configdef.SchemaTopic,
		alteration("cleanup.policy", kmsg.IncrementalAlterConfigOpSet, ""), alteration("remote.storage.enable", kmsg.IncrementalAlterConfigOpSet, "true"))
	if got := w.outcomeFor("User:a", tier); got != errcode.PolicyViolation {
		t.Errorf("got %s for tiering, want POLICY_VIOLATION", got.Name())
	}
	w.setTopicConfig(configdef.SchemaTopic, configdef.DeletionProtection, new("false"))
	if got := w.outcomeFor("User:a", expire); got != errcode.None {
		t.Errorf("got %s without it, want no error", got.Name())
	}
}
