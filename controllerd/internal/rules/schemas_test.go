package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func setting(topic, key, value string) kmsg.Request {
	return incremental(kmsg.ConfigResourceTypeTopic, topic, alteration(key, kmsg.IncrementalAlterConfigOpSet, value))
}

func TestAProtectedRegistryDoesNotExpire(t *testing.T) {
	w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
	w.up(1)
	w.mustCreate(newTopic(configdef.SchemaTopic, 1, 1, "cleanup.policy", "compact", string(configdef.DeletionProtectionEnable), "true"))
	expire := setting(configdef.SchemaTopic, "cleanup.policy", "compact,delete")
	if got := w.outcomeFor("User:a", expire); got != errcode.PolicyViolation {
		t.Errorf("got %s with the protection, want POLICY_VIOLATION", got.Name())
	}
	tier := incremental(kmsg.ConfigResourceTypeTopic, configdef.SchemaTopic,
		alteration("cleanup.policy", kmsg.IncrementalAlterConfigOpSet, ""), alteration("remote.storage.enable", kmsg.IncrementalAlterConfigOpSet, "true"))
	if got := w.outcomeFor("User:a", tier); got != errcode.PolicyViolation {
		t.Errorf("got %s for tiering, want POLICY_VIOLATION", got.Name())
	}
	w.setTopicConfig(configdef.SchemaTopic, string(configdef.DeletionProtectionEnable), new("false"))
	if got := w.outcomeFor("User:a", expire); got != errcode.None {
		t.Errorf("got %s without it, want no error", got.Name())
	}
}
