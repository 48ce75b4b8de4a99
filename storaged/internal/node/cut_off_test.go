package node_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestAReplacedLeaderCommitsNothingAndLogsWhatIsLost(t *testing.T) {
	var logged strings.Builder
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, map[string]string{"min.insync.replicas": "2"})
		c.stop(1)
		c.logger = slog.New(slog.NewTextHandler(&logged, nil))
		c.start(1)
		topic := c.topic("t", 1, 1, 2)
		produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("committed")))
		c.halt(2)
		produce(c.node(1), appendRequest(topic, storage.AcksLeader, batch("lost", "lost too")))
		answer := make(chan errcode.Code, 1)
		c.node(1).Append(appendRequest(topic, storage.AcksAll, batch("waits")), func(r *storage.AppendResult) {
			answer <- r.Partitions[0].Error
		})
		synctest.Wait()
		c.elect(topic, 1, 1)
		synctest.Wait()

		election := metarecord.NewPartitionChange(topic, 0)
		election.Leader = 2
		election.ISR = []int32{2}
		c.commit(election, &metarecord.ConfigRecord{
			ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "min.insync.replicas", Value: new("1"),
		})
		if got := <-answer; got != errcode.NotLeaderOrFollower {
			t.Errorf("got %s for a record that the successor lacks, want NOT_LEADER_OR_FOLLOWER", got.Name())
		}
		c.start(2)
		eventually(t, "the old leader is in sync", func() bool { return sameSet(c.partition(topic).ISR, 1, 2) })
	})
	if want := "partition=t-0 leader=2 first_offset=1 last_offset=2"; strings.Count(logged.String(), want) != 1 {
		t.Errorf("got this log, want %q once:\n%s", want, &logged)
	}
}
