//go:build jvm

package jvm

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestGroupTakeover moves a share group and a streams group from Apache Kafka to Chancery and back.
func TestGroupTakeover(t *testing.T) {
	k := installTools(t)
	topics := map[string]map[string]string{
		"jobs": nil, "app-changelog": {"cleanup.policy": "compact"},
		"__consumer_offsets": {"cleanup.policy": "compact"}, "__share_group_state": {"retention.ms": "-1"},
	}
	names := slices.Collect(maps.Keys(topics))
	create := func(bootstrap string) {
		for name, configs := range topics {
			makeTopic(t, bootstrap, name, 1, 1, configs)
		}
	}
	// The streams member must outlive the restarts.
	settings := map[string]string{"group.streams.max.session.timeout.ms": "900000", "group.streams.session.timeout.ms": "900000"}
	extra := []string{"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"}
	for key, value := range settings {
		extra = append(extra, key+"="+value)
	}
	there := newKafka(t, k, extra...)
	there.start(t)
	create(there.bootstrap)
	there.stop(t)
	there.start(t) // the leader epoch is now above that of a new topic
	for range 6 {
		produceAll(t, there.bootstrap, []*kgo.Record{{Topic: "jobs"}}, kgo.DisableIdempotentWrite())
	}
	k.run(t, "", configsTool, "--bootstrap-server", there.bootstrap, "--alter", "--group", "queue", "--add-config", "share.auto.offset.reset=earliest").ok()
	details, err := admin(t, there.bootstrap).ListTopics(t.Context(), "jobs", "app-changelog")
	if err != nil {
		t.Fatal(err)
	}
	g := &movedGroups{t: t, jobs: details["jobs"].ID}
	g.connect(there.bootstrap)
	g.work([]int64{0, 1, 2, 3, 4, 5}, 0, 3)
	g.join("first")
	described := g.describe()
	there.stop(t)

	settings["takeover.metadata.log.dir"] = there.logDir
	here := testkit.StartAll(t, testkit.AllOptions{Properties: settings})
	create(here.Bootstrap)
	here.Stop()
	ours := findLogDirs(t, here.Dir())[0]
	movePartitions(t, there.logDir, ours, names)
	here.Start()
	g.connect(here.Bootstrap)
	g.resume("first", described)
	g.work([]int64{1, 2, 4, 5}, 1, 5)
	g.heartbeat("first", -1)
	g.join("second")
	update := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: "app", MemberID: "second"}
	if resp, err := update.RequestWith(t.Context(), g.broker); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("store a topology description: got %+v, %v, want no error", resp, err)
	}
	described = g.describe()
	here.Stop()
	k.run(t, "", dumpLogTool, "--files", strings.Join(glob(t, ours, "__consumer_offsets-0", "*.log"), ","), "--offsets-decoder").
		ok().never(complaints...).says(`"memberId":"second"`, `"initializedTopics":\[\{`)
	k.run(t, "", dumpLogTool, "--files", strings.Join(glob(t, ours, "__share_group_state-0", "*.log"), ","), "--share-group-state-decoder").
		ok().never(complaints...).says(`"firstOffset":5`)

	movePartitions(t, ours, there.logDir, names)
	there.start(t)
	g.connect(there.bootstrap)
	g.resume("second", described)
	g.work([]int64{2, 4}, 2, 4)
	there.stop(t)
}

// TestClientsGoOnAfterTakeover has Java groups and producers continue on logs whose epochs are above those of a new cluster. If
// CHANCERY_TAKEOVER_TESTDATA names a directory, it copies Kafka's files there: that is how services/e2e/testdata/kafka was made.
func TestClientsGoOnAfterTakeover(t *testing.T) {
	k := installTools(t)
	compacted := map[string]string{"cleanup.policy": "compact"}
	topics := map[string]map[string]string{"orders": {"retention.ms": "-1"}, "__consumer_offsets": compacted, "__transaction_state": compacted}
	create := func(bootstrap string) {
		for name, configs := range topics {
			makeTopic(t, bootstrap, name, 1, 1, configs)
		}
	}
	write := func(t *testing.T, bootstrap, prefix string) {
		produceAll(t, bootstrap, []*kgo.Record{{Topic: "orders", Value: []byte(prefix + "-idempotent")}})
		produceTransaction(t, bootstrap, "checkout", true, []*kgo.Record{{Topic: "orders", Value: []byte(prefix + "-transactional")}})
	}
	read := func(t *testing.T, bootstrap, protocol, prefix string) {
		k.run(t, "", consoleConsumerTool, "--bootstrap-server", bootstrap, "--topic", "orders", "--group", protocol, "--from-beginning",
			"--command-property", "group.protocol="+protocol, "--isolation-level", "read_committed", "--max-messages", "2", "--timeout-ms", "30000").
			ok().says(`^`+prefix+`-idempotent$`, `^`+prefix+`-transactional$`)
	}
	there := newKafka(t, k, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	there.start(t)
	create(there.bootstrap)
	for range 3 {
		there.stop(t)
		there.start(t)
	}
	write(t, there.bootstrap, "old")
	read(t, there.bootstrap, "classic", "old")
	read(t, there.bootstrap, "consumer", "old")
	there.stop(t)
	if dir := os.Getenv("CHANCERY_TAKEOVER_TESTDATA"); dir != "" {
		if err := os.CopyFS(dir, os.DirFS(there.logDir)); err != nil {
			t.Fatal(err)
		}
	}

	for name, settings := range map[string]map[string]string{"with Kafka's ids": {"takeover.metadata.log.dir": there.logDir}, "with new ids": nil} {
		t.Run(name, func(t *testing.T) {
			here := testkit.StartAll(t, testkit.AllOptions{Properties: settings})
			create(here.Bootstrap)
			here.Stop()
			movePartitions(t, there.logDir, findLogDirs(t, here.Dir())[0], slices.Collect(maps.Keys(topics)))
			here.Start()
			write(t, here.Bootstrap, "new")
			read(t, here.Bootstrap, "classic", "new")
			if settings != nil { // The new protocol finds its commits by topic id.
				read(t, here.Bootstrap, "consumer", "new")
			}
		})
	}
}

// movedGroups plays the members of share group "queue" and streams group "app" with raw requests.
type movedGroups struct {
	t      *testing.T
	jobs   [16]byte
	broker *kgo.Broker
}

func (g *movedGroups) connect(bootstrap string) {
	awaitLeaders(g.t, bootstrap)
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.MaxVersions(nil))
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(client.Close)
	g.broker = client.SeedBrokers()[0]
}

func (g *movedGroups) send(req kmsg.Request) kmsg.Response {
	g.t.Helper()
	resp, err := g.broker.Request(g.t.Context(), req)
	if err != nil {
		g.t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp
}

// work checks which offsets the queue delivers, accepts some and releases the others.
func (g *movedGroups) work(want []int64, accept ...int64) {
	g.t.Helper()
	member := fmt.Sprint("worker-", len(want))
	wait.For(g.t, "a share assignment", func() bool {
		resp := g.send(&kmsg.ShareGroupHeartbeatRequest{GroupID: "queue", MemberID: member, SubscribedTopicNames: []string{"jobs"}})
		a := resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment
		return a != nil && len(a.TopicPartitions) > 0
	})
	var got []int64
	wait.For(g.t, "records of the queue", func() bool {
		resp := g.send(&kmsg.ShareFetchRequest{
			GroupID: new("queue"), MemberID: &member, MaxWaitMillis: 1000, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: g.jobs, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
		})
		for _, topic := range resp.(*kmsg.ShareFetchResponse).Topics {
			for _, acquired := range topic.Partitions[0].AcquiredRecords {
				for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
					got = append(got, offset)
				}
			}
		}
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		g.t.Fatalf("delivered offsets %v, want %v", got, want)
	}
	var p kmsg.ShareAcknowledgeRequestTopicPartition
	for _, offset := range got {
		outcome := kgo.AckRelease
		if slices.Contains(accept, offset) {
			outcome = kgo.AckAccept
		}
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{int8(outcome)},
		})
	}
	resp := g.send(&kmsg.ShareAcknowledgeRequest{
		GroupID: new("queue"), MemberID: &member, ShareSessionEpoch: -1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: g.jobs, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}).(*kmsg.ShareAcknowledgeResponse)
	if resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		g.t.Fatalf("acknowledge: got %+v, want no error", resp)
	}
}

func (g *movedGroups) heartbeat(member string, epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: 60000}
	if epoch == 0 {
		req.ActiveTasks = []kmsg.TaskIDs{}
		req.StandbyTasks = []kmsg.TaskIDs{}
		req.WarmupTasks = []kmsg.TaskIDs{}
		req.ProcessID = &member
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: member, Port: 40000}
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "a"}}
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"jobs"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "app-changelog", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}},
			CopartitionGroups:    []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{{SourceTopics: []int16{0}}},
		}}}
	}
	return g.send(req).(*kmsg.StreamsGroupHeartbeatResponse)
}

func (g *movedGroups) join(member string) {
	wait.For(g.t, "a task for "+member, func() bool { return len(g.heartbeat(member, 0).ActiveTasks) > 0 })
}

func (g *movedGroups) describe() kmsg.StreamsGroupDescribeResponseGroup {
	d := g.send(&kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	if d.Topology != nil {
		// After loading, Kafka shows derived partition counts only once it has written another record.
		d.Topology.Subtopologies[0].StateChangelogTopics[0].NumPartitions = 0
	}
	return d
}

// resume checks that the streams member goes on without a rebalance.
func (g *movedGroups) resume(member string, want kmsg.StreamsGroupDescribeResponseGroup) {
	g.t.Helper()
	wait.For(g.t, "the coordinator to load", func() bool { return !kerr.IsRetriable(kerr.ErrorForCode(g.describe().ErrorCode)) })
	if resp := g.heartbeat(member, want.Epoch); resp.ErrorCode != 0 || resp.MemberEpoch != want.Epoch {
		g.t.Fatalf("heartbeat after the move: got %+v, want epoch %d", resp, want.Epoch)
	}
	if got := g.describe(); !reflect.DeepEqual(got, want) {
		g.t.Fatalf("group after the move = %+v, want %+v", got, want)
	}
}
