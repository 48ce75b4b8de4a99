package rules

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

func TestRequestsCannotBreakInternalTopics(t *testing.T) {
	for kind := range internaltopic.ShardKinds {
		name := kind.Topic()
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{
				"log.retention.bytes": "1", "log.cleanup.policy": "compact,delete", "remote.log.storage.system.enable": "true",
			})
			w.up(1)
			safe := func(after string) {
				t.Helper()
				c := w.m.topicConfig(name)
				compacts := kind == internaltopic.GroupShard || kind == internaltopic.TransactionShard
				if c.CleanupCompact != compacts || c.RemoteStorageEnable || c.CleanupDelete && (c.RetentionMs != -1 || c.RetentionBytes != -1) {
					t.Errorf("after %s: got the configs %v, want ones that keep the state", after, w.m.Image().Config(metadata.ResourceTopic, name))
				}
			}
			w.mustCreate(newTopic(name, 2, 1, "cleanup.policy", "delete", "retention.ms", "1", "remote.storage.enable", "true"))
			safe("a client's creation")

			change := func(key string, op kmsg.IncrementalAlterConfigOp, value string) kmsg.Request {
				return incremental(kmsg.ConfigResourceTypeTopic, name, alteration(key, op, value))
			}
			const set, refused = kmsg.IncrementalAlterConfigOpSet, errcode.PolicyViolation
			limit := errcode.None
			if !w.m.topicConfig(name).CleanupCompact {
				limit = refused
			}
			replace := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name},
			}}
			for _, c := range []struct {
				what string
				req  kmsg.Request
				want errcode.Code
			}{
				{"a deletion", &kmsg.DeleteTopicsRequest{TopicNames: []string{name}}, refused},
				{"more partitions", &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 3}}}, refused},
				{"another policy", change("cleanup.policy", set, "compact,delete"), refused},
				{"tiering", change("remote.storage.enable", set, "true"), refused},
				{"a time limit", change("retention.ms", set, "1000"), limit},
				{"a size limit", change("retention.bytes", set, "1000"), limit},
				{"a deleted policy", change("cleanup.policy", opDelete, ""), errcode.None},
				{"replaced configs", replace, errcode.None},
				{"tiny batches", change("max.message.bytes", set, "50"), refused},
				{"large batches", change("max.message.bytes", set, "5000000"), errcode.None},
				{"syncs", change("flush.messages", set, "1"), errcode.None},
			} {
				if got := w.outcomeFor("User:admin", c.req); got != c.want {
					t.Errorf("%s: got %s, want %s", c.what, got.Name(), c.want.Name())
				}
				safe(c.what)
			}

			for _, key := range []string{"cleanup.policy", "retention.ms", "retention.bytes"} {
				w.setTopicConfig(name, key, nil)
			}
			w.apply(w.m.BeginTerm(w.epoch))
			safe("an upgrade")
			if got := w.m.Image().Config(metadata.ResourceTopic, name); !maps.Equal(got, internaltopic.WithRequired(name, got)) {
				t.Errorf("got the stored configs %v, want the required ones among them", got)
			}

			w.setTopicConfig(name, string(configdef.DeletionProtectionEnable), new("false"))
			if got := w.deleteTopic(name); got != errcode.None {
				t.Errorf("got %s for a deletion without the protection, want no error", got.Name())
			}
		})
	}
}
