package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// quickShares returns properties with which share groups assign at once and prune their state often.
func quickShares(more ...map[string]string) map[string]string {
	properties := map[string]string{
		"group.share.assignment.interval.ms": "0", "group.share.min.record.lock.duration.ms": "1000",
		"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200",
		"group.share.session.timeout.ms": "6000", "group.share.min.session.timeout.ms": "6000",
		"share.coordinator.state.topic.num.partitions": "4", "offsets.topic.num.partitions": "4",
		"share.coordinator.state.topic.prune.interval.ms": "1000", "share.coordinator.cold.partition.snapshot.interval.ms": "1000",
	}
	for _, m := range more {
		maps.Copy(properties, m)
	}
	return properties
}

func awaitWithin(t *testing.T, what string, met func(context.Context) (bool, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	wait.Within(ctx, t, what, func() (bool, error) { return met(ctx) })
}

func shareOptions(group, topic string, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.ShareGroup(group), kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(100 * time.Millisecond), kgo.MetadataMinAge(100 * time.Millisecond),
	}, more...)
}

func tryConfigureGroup(t *testing.T, bootstrap []string, group string, settings ...string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(t.Context(), testkit.ClientOf(t, bootstrap))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func configureGroup(t *testing.T, bootstrap []string, group string, settings ...string) {
	t.Helper()
	if err := tryConfigureGroup(t, bootstrap, group, settings...); err != nil {
		t.Fatalf("set %v on group %s: %v", settings, group, err)
	}
}

// resetShareGroup sets the start offset of partition 0, once the group's coordinators exist.
func resetShareGroup(t *testing.T, adm *kadm.Client, group, topic string, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	awaitWithin(t, "the reset of "+group, func(ctx context.Context) (bool, error) {
		results, err := adm.AlterShareGroupOffsets(ctx, group, offsets)
		err = errors.Join(err, results.Error())
		return err == nil, err
	})
}

func awaitShareLag(t *testing.T, adm *kadm.Client, group string, want int64) {
	t.Helper()
	awaitWithin(t, fmt.Sprintf("a lag of %d on each partition of %s", want, group), func(ctx context.Context) (bool, error) {
		groups, err := adm.DescribeShareGroupOffsets(ctx, group)
		for _, partitions := range groups[group].Offsets {
			for _, p := range partitions {
				if p.Lag != want || p.Err != nil {
					return false, fmt.Errorf("got %+v", p)
				}
			}
		}
		return len(groups[group].Offsets) > 0, err
	})
}

func recordHeader(r *kgo.Record, key string) string {
	for _, h := range r.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

// drainQueue expects the first deliveries of the records that fill wrote, in order, and acknowledges them.
func drainQueue(t *testing.T, bootstrap []string, group, topic string, from, to int64, outcome func(offset int64) kgo.AckStatus) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	cl := testkit.ClientOf(t, bootstrap, shareOptions(group, topic)...)
	defer cl.Close()
	for from < to {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("poll at offset %d: %v", from, err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != from || r.DeliveryCount() != 1 || !bytes.Equal(r.Value, tiered.Value(from)) {
				t.Fatalf("got delivery %d of offset %d, value %.20q; want the first of offset %d", r.DeliveryCount(), r.Offset, r.Value, from)
			}
			r.Ack(outcome(from))
			from++
		}
	}
	if err := cl.FlushAcks(ctx); err != nil {
		t.Fatalf("flush acknowledgements: %v", err)
	}
}

func acceptAll(int64) kgo.AckStatus { return kgo.AckAccept }

// rawShareSession fetches all partitions of a topic on one connection, whoever leads them, without joining the group.
type rawShareSession struct {
	t      *testing.T
	client *kgo.Client
	req    *kmsg.ShareFetchRequest
}

func openShareSession(t *testing.T, bootstrap []string, group, member, topic string) *rawShareSession {
	topics, err := testkit.AdminOf(t, bootstrap).ListTopics(t.Context(), topic)
	if err != nil {
		t.Fatalf("describe %s: %v", topic, err)
	}
	req := &kmsg.ShareFetchRequest{
		GroupID: &group, MemberID: &member, MaxWaitMillis: 5000, MinBytes: 1, MaxBytes: 1 << 20, ShareAcquireMode: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topics[topic].ID}},
	}
	for p := range topics[topic].Partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	return &rawShareSession{t, testkit.ClientOf(t, bootstrap), req}
}

// acquires waits for records and compares them, written as "offset#delivery count ".
func (s *rawShareSession) acquires(maxRecords int32, want string) {
	s.t.Helper()
	got := ""
	awaitWithin(s.t, "the records "+want, func(ctx context.Context) (bool, error) {
		s.req.MaxRecords = maxRecords
		resp, err := s.req.RequestWith(ctx, s.client.SeedBrokers()[0])
		if err != nil || resp.ErrorCode != 0 {
			s.t.Fatalf("ShareFetch = %+v, %v; want success", resp, err)
		}
		s.req.ShareSessionEpoch++
		s.req.Topics = nil
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				for _, a := range p.AcquiredRecords {
					for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
						got += fmt.Sprintf("%d#%d ", offset, a.DeliveryCount)
					}
				}
			}
		}
		return got != "", nil
	})
	if got != want {
		s.t.Fatalf("acquired %q, want %q", got, want)
	}
}

func TestShareGroupsInCI(t *testing.T) {
	slots.Parallel(t)
	properties := quickShares(tiered.Properties(), map[string]string{
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"errors.deadletterqueue.auto.create.topics.enable": "true",
		"group.share.record.lock.duration.ms":              "3600000", "group.share.max.record.lock.duration.ms": "3600000",
	})
	bootstrap := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties}).Bootstrap
	adm := testkit.AdminOf(t, bootstrap)
	tiered.CreateTopic(t, bootstrap, "work", 1, 3, nil)
	tiered.Fill(t, bootstrap, "work", 0, 0, 3000)

	t.Run("a held record does not stop its partition", func(t *testing.T) {
		resetShareGroup(t, adm, "held", "work", 0)
		holder := openShareSession(t, bootstrap, "held", "holder", "work")
		holder.acquires(1, "0#1 ")
		drainQueue(t, bootstrap, "held", "work", 1, 3000, acceptAll)
		awaitShareLag(t, adm, "held", 1)
		holder.client.Close()
		openShareSession(t, bootstrap, "held", "heir", "work").acquires(5, "0#2 ")
	})
	t.Run("the commands see the first unfinished record", func(t *testing.T) {
		resetShareGroup(t, adm, "finished", "work", 2990)
		drainQueue(t, bootstrap, "finished", "work", 2990, 3000, acceptAll)
		const want = `"committed": 3000,`
		if got := testkit.NewShell(t, bootstrap[0]).Run("chancery groups describe finished -o json"); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
	t.Run("reset and deletion take effect in open sessions", func(t *testing.T) {
		resetShareGroup(t, adm, "reset", "work", 10)
		s := openShareSession(t, bootstrap, "reset", "m", "work")
		s.acquires(2, "10#1 11#1 ")
		resetShareGroup(t, adm, "reset", "work", 11)
		s.acquires(1, "11#1 ")
		if result, err := adm.DeleteGroup(t.Context(), "reset"); err != nil || result.Err != nil {
			t.Fatalf("DeleteGroup = %+v, %v; want success", result, err)
		}
		resetShareGroup(t, adm, "reset", "work", 3)
		s.acquires(1, "3#1 ")
	})
	t.Run("MaxRecords holds over several leaders", func(t *testing.T) {
		testkit.CreateTopics(t.Context(), t, adm, 3, 1, nil, "spread")
		member := testkit.ClientOf(t, bootstrap, shareOptions("spread", "spread")...)
		awaitShareLag(t, adm, "spread", 0)
		member.Close()
		for p := range int32(3) {
			tiered.Fill(t, bootstrap, "spread", p, 0, 1)
		}
		s := openShareSession(t, bootstrap, "spread", "m", "spread")
		s.acquires(2, "0#1 0#1 ")
		s.acquires(2, "0#1 ")
	})
	t.Run("a queue begins in the remote tier", func(t *testing.T) {
		tiered.AwaitOffset(t, bootstrap, "work", 0, tiered.EarliestLocal, 1500)
		configureGroup(t, bootstrap, "cold", "share.auto.offset.reset=by_duration:P90D", "share.isolation.level=read_committed",
			"errors.deadletterqueue.topic.name=dlq.cold", "errors.deadletterqueue.copy.record.enable=true")
		drainQueue(t, bootstrap, "cold", "work", 0, 3000, func(offset int64) kgo.AckStatus {
			if offset < 1200 {
				return kgo.AckReject
			}
			return kgo.AckAccept
		})
		awaitShareLag(t, adm, "cold", 0)
		tiered.ReadFrom(t, bootstrap, "dlq.cold", 0, 0, 1200)
	})
	t.Run("an empty group id fails instead of loading forever", func(t *testing.T) {
		s := openShareSession(t, bootstrap, "", "m", "work")
		resp, err := s.req.RequestWith(t.Context(), s.client.SeedBrokers()[0])
		if err != nil || len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode == 0 {
			t.Errorf("ShareFetch = %+v, %v; want an error for the partition", resp, err)
		}
	})
	t.Run("the state log is pruned", func(t *testing.T) {
		awaitWithin(t, "a start offset above 0", func(ctx context.Context) (bool, error) {
			starts, err := adm.ListStartOffsets(ctx, "__share_group_state")
			pruned := false
			starts.Each(func(o kadm.ListedOffset) { pruned = pruned || o.Offset > 0 })
			return pruned, err
		})
	})
	t.Run("unusable dead-letter topics are refused", func(t *testing.T) {
		testkit.CreateTopics(t.Context(), t, adm, 1, 1, nil, "dlq.not-enabled")
		testkit.CreateTopics(t.Context(), t, adm, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true"), "cleanup.policy": new("compact")}, "dlq.compacted")
		for _, name := range []string{"no-prefix", "dlq.not a name", "dlq.not-enabled", "dlq.compacted"} {
			if err := tryConfigureGroup(t, bootstrap, "refused", "errors.deadletterqueue.topic.name="+name); !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("%s: got %v, want INVALID_CONFIG", name, err)
			}
		}
	})
}
