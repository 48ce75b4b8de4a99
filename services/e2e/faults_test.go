package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestLostDisks takes one of a storage node's two disks away: leaders on it move, the node goes on with the other, and everything is
// there when the disk comes back. Meanwhile the replicas of another node move from disk to disk.
func TestLostDisks(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"replica.high.watermark.checkpoint.interval.ms": "200"}
	maps.Copy(properties, testkit.QuickFencing())
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{LogDirs: 2, Properties: properties})
	l := startLoad(t, p, "lost-disks")
	disk := func(id, n int) string {
		return filepath.Join(p.Dir(), fmt.Sprintf("storage-%d", id), []string{"data", "data-2"}[n])
	}
	for round := range min(2, testkit.RoundsOfFaults(t)) {
		lost := round%3 + 1
		moved := (round+1)%3 + 1
		moveReplicas(t, l.adm, int32(moved), l.topic, disk(moved, round%2))
		gone := disk(lost, 1)
		if err := os.Rename(gone, gone+"-lost"); err != nil {
			t.Fatal(err)
		}
		awaitDirs(t, l.adm, int32(lost), "a disk to count as lost", func(dirs kadm.DescribedLogDirs) bool {
			return errors.Is(dirs[gone].Err, kerr.KafkaStorageError) && dirs[disk(lost, 0)].Err == nil
		})
		l.awaitProgress("the loss of a disk")
		awaitDirs(t, l.adm, int32(moved), "the replicas to have moved", func(dirs kadm.DescribedLogDirs) bool {
			from := dirs[disk(moved, 1-round%2)].Topics[l.topic]
			to := dirs[disk(moved, round%2)].Topics[l.topic]
			for _, r := range to {
				if r.IsFuture {
					return false
				}
			}
			return len(from) == 0 && len(to) > 0
		})
		name := fmt.Sprintf("storage-%d", lost)
		p.Kill(name)
		if err := os.Rename(gone+"-lost", gone); err != nil {
			t.Fatal(err)
		}
		p.Restart(name)
		testkit.AwaitInSync(t, l.adm, l.topic)
	}
	l.finish(p.Bootstrap)
}

// moveReplicas has a node move all its replicas of a topic to a log directory.
func moveReplicas(t *testing.T, adm *kadm.Client, node int32, topic, dir string) {
	t.Helper()
	details, err := adm.ListTopics(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	var to kadm.AlterReplicaLogDirsReq
	to.Add(dir, details.TopicsSet())
	answers, err := adm.AlterBrokerReplicaLogDirs(t.Context(), node, to)
	if err != nil {
		t.Fatal(err)
	}
	answers.Each(func(r kadm.AlterReplicaLogDirsResponse) {
		if r.Err != nil {
			t.Errorf("%s-%d cannot move to %s: %v", r.Topic, r.Partition, dir, r.Err)
		}
	})
}

// awaitDirs waits until a node's log directories are as they should be.
func awaitDirs(t *testing.T, adm *kadm.Client, node int32, what string, met func(kadm.DescribedLogDirs) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	wait.Within(ctx, t, what, func() (bool, error) {
		dirs, err := adm.DescribeBrokerLogDirs(ctx, node, nil)
		return err == nil && met(dirs), err
	})
}

// TestEverythingRestarts stops the whole cluster's processes and starts them again with their data.
func TestEverythingRestarts(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{})
	h := clients.NewHistory()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.RecoveryTime)
	defer cancel()
	adm := testkit.AdminOf(t, []string{a.Bootstrap})
	testkit.CreateTopics(ctx, t, adm, 3, 1, nil, "kept")
	const perRound = 1000
	for round := range testkit.RoundsOfFaults(t) {
		s := clients.Source{Topic: "kept", Producer: round, Keys: 7}
		h.Add(s)
		h.Sending(s, perRound)
		err := clients.Franz{}.Produce(ctx, clients.ProduceJob{Bootstrap: []string{a.Bootstrap}, Source: s, N: perRound, Codec: "lz4", Acks: -1,
			Acked: func(seq int, at clients.Position) { h.Acked(s, seq, at) }})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		a.Stop()
		a.Start()
	}
	reads := 0
	total := testkit.RoundsOfFaults(t) * perRound
	err := clients.Franz{}.ReadAll(ctx, []string{a.Bootstrap}, []string{"kept"}, 3, func(r clients.Consumed) bool {
		h.Read(r)
		reads++
		return reads < total
	})
	if err != nil {
		t.Fatal(err)
	}
	h.MustHold(t, clients.Rules{})
}

// tryCreateTopic makes a topic; one that an earlier try has made counts as made.
func tryCreateTopic(ctx context.Context, adm *kadm.Client, topic string) (bool, error) {
	tryCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := adm.CreateTopic(tryCtx, 1, 3, nil, topic)
	if err == nil {
		return true, nil
	}
	topics, listErr := adm.ListTopics(tryCtx, topic)
	return listErr == nil && topics.Has(topic), errors.Join(err, listErr)
}
