package gateway_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const ownersPrefix, readersPrefix, strangersPrefix = "_t0aaaaa-", "_t0bbbbb-", "_t0ccccc-"

// sharing has three tenants, each with a super user's connection that is older than any share. The owner's topic has one batch.
type sharing struct {
	*fake.Cluster
	topic                   uuid.UUID
	owner, reader, stranger *client
}

func forEachAuthorizer(t *testing.T, test func(*testing.T, *sharing)) {
	for _, class := range []string{"", authorizer.StandardAuthorizer} {
		t.Run(fmt.Sprintf("with ACLs %t", class != ""), func(t *testing.T) {
			s := &sharing{Cluster: fake.NewCluster(1)}
			for name, prefix := range map[string]string{"owner": ownersPrefix, "reader": readersPrefix, "stranger": strangersPrefix} {
				for key, value := range map[string]string{tenant.PrefixKey: prefix, "listeners": strings.ToUpper(name), tenant.SuperUsersKey: "User:ANONYMOUS"} {
					s.Apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: name, Name: key, Value: &value})
				}
			}
			s.topic = s.AddTopic(ownersPrefix+"orders", 1)
			s.Node(1).HandleFunc = func(context.Context, *storagev1.HandleRequest) (*storagev1.HandleResponse, error) {
				t.Error("a reader's change has reached the storage node")
				return nil, errcode.UnknownServerError.Err()
			}
			s.Controller = func(_ context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
				if bytes.Contains(e.GetBody(), s.topic[:]) {
					t.Error("a reader's change has reached the controller with the topic's id")
				}
				return nil, errcode.UnknownTopicId.Err()
			}
			connect := func(listener string) *client {
				g := serve(t, s.Cluster, map[string]string{
					"listeners": listener + "://127.0.0.1:0", "listener.security.protocol.map": listener + ":PLAINTEXT",
					"tenant.listener.names": listener, "authorizer.class.name": class,
				})
				return dialAt(t, g.Addresses()[listener])
			}
			s.owner = connect("OWNER")
			s.reader = connect("READER")
			s.stranger = connect("STRANGER")
			written := ask[*kmsg.ProduceResponse](s.owner, produce(9, "orders", 0, batchOf(t, 3, 10, -1)))
			wantCode(t, "the owner's produce", written.Topics[0].Partitions[0].ErrorCode, errcode.None)
			test(t, s)
		})
	}
}

// share gives the reader the topic under the name "feed", or takes it away.
func (s *sharing) share(on bool) {
	record := &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceShares), ResourceName: readersPrefix, Name: "feed"}
	if on {
		record.Value = new(s.topic.String())
	}
	s.Apply(record)
}

// seenBy returns the topics that a client lists, and the ways in which it gets the shared one's records.
func (s *sharing) seenBy(k *client) string {
	var seen []string
	for _, topic := range ask[*kmsg.MetadataResponse](k, &kmsg.MetadataRequest{Version: 12}).Topics {
		seen = append(seen, *topic.Topic)
	}
	for version, way := range []string{"by name", "by id"} {
		req := fetch(12+int16(version), "feed", from(0, 1))
		req.Topics[0].TopicID = s.topic
		if len(ask[*kmsg.FetchResponse](k, req).Topics[0].Partitions[0].RecordBatches) > 0 {
			seen = append(seen, way)
		}
	}
	return strings.Join(seen, ", ")
}

func TestOpenConnectionsFollowASharedTopic(t *testing.T) {
	t.Parallel()
	forEachAuthorizer(t, func(t *testing.T, s *sharing) {
		for _, want := range []string{"", "feed, by name, by id", ""} {
			s.share(want != "")
			if got := s.seenBy(s.reader); got != want {
				t.Errorf("the reader sees %q, want %q", got, want)
			}
			if got := s.seenBy(s.stranger); got != "" {
				t.Errorf("another tenant sees %q, want nothing", got)
			}
		}
	})
}

func TestReaderCannotChangeASharedTopic(t *testing.T) {
	t.Parallel()
	forEachAuthorizer(t, func(t *testing.T, s *sharing) {
		const denied = errcode.TopicAuthorizationFailed
		s.share(true)
		for _, version := range []int16{9, 13} {
			req := produce(version, "feed", 0, batchOf(t, 1, 10, -1))
			req.Topics[0].TopicID = s.topic
			wantCode(t, fmt.Sprint("Produce v", version), ask[*kmsg.ProduceResponse](s.reader, req).Topics[0].Partitions[0].ErrorCode, denied)
		}
		trimmed := ask[*kmsg.DeleteRecordsResponse](s.reader, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "feed", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
		}})
		wantCode(t, "DeleteRecords", trimmed.Topics[0].Partitions[0].ErrorCode, denied)
		deletion := &kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("feed")}}}
		wantCode(t, "DeleteTopics", ask[*kmsg.DeleteTopicsResponse](s.reader, deletion).Topics[0].ErrorCode, denied)
		deletion.Topics[0] = kmsg.DeleteTopicsRequestTopic{TopicID: s.topic}
		wantCode(t, "DeleteTopics by id", ask[*kmsg.DeleteTopicsResponse](s.reader, deletion).Topics[0].ErrorCode, errcode.UnknownTopicId)
		if end := s.Node(1).End(s.topic, 0); end != 3 {
			t.Errorf("the log ends at %d, want 3", end)
		}
	})
}
