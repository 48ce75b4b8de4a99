package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestTieredStates brings tiered topics of one process into states that are rare.
func TestTieredStates(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	t.Run("one large batch in each segment", func(t *testing.T) { largeBatches(t, b) })
	t.Run("transactions over the border", func(t *testing.T) { tiered.TransactionsOverTheBorder(t, b) })
	t.Run("a damaged object is put right", func(t *testing.T) { damagedObject(t, a) })
	t.Run("tiered again", func(t *testing.T) { tieredAgain(t, a) })
}

func largeBatches(t *testing.T, b []string) {
	const topic, size = "large-batches", 6 << 20
	tiered.CreateTopic(t, b, topic, 1, 1, map[string]*string{"segment.bytes": new("7340032"), "max.message.bytes": new("7000000"), "message.timestamp.type": new("CreateTime")})
	random := rand.NewChaCha8([32]byte{1})
	cl := testkit.ClientOf(t, b, kgo.ProducerBatchMaxBytes(7_000_000), kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var want [][]byte
	for i := range 6 {
		value := make([]byte, size)
		_, _ = random.Read(value)
		want = append(want, value)
		// Times are out of order, and some of the past and the future.
		at := time.Now().Add(time.Duration(i%3-1) * 30 * time.Minute)
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value, Timestamp: at}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 4)
	tiered.ReadValues(t, b, topic, 0, want)
	tiered.ReadValues(t, b, topic, 3, want[3:], kgo.FetchMaxBytes(1000), kgo.FetchMaxPartitionBytes(100))
}

// damagedObject spoils a segment in the store, and puts it right again. What is wrong is never given, other partitions go on, and
// reading continues where it was.
func damagedObject(t *testing.T, a *testkit.All) {
	b := []string{a.Bootstrap}
	const topic = "damaged"
	before := tiered.RemoteObjects(t, remoteDir(a))
	tiered.CreateTopic(t, b, topic, 1, 1, nil)
	tiered.Fill(t, b, topic, 0, 0, 5000)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, 4000)
	objects := slices.DeleteFunc(tiered.RemoteObjects(t, remoteDir(a)), func(o string) bool { return slices.Contains(before, o) })
	slices.Sort(objects)
	if len(objects) < 4 {
		t.Fatalf("got %v, want at least 4 objects", objects)
	}
	good := map[string][]byte{}
	for _, o := range objects {
		data, err := os.ReadFile(o)
		if err != nil {
			t.Fatal(err)
		}
		good[o] = data
	}
	write := func(o string, data []byte) {
		t.Helper()
		if err := os.WriteFile(o, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	flipped := slices.Clone(good[objects[1]])
	flipped[len(flipped)/2] ^= 4
	write(objects[1], flipped)
	write(objects[2], good[objects[2]][:300_000])
	if err := os.Rename(objects[3], objects[3]+".away"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	cl := testkit.ClientOf(t, b, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(0)}}), kgo.KeepRetryableFetchErrors())
	next := int64(0)
	healed := 0
	for next < 5000 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("nothing came at offset %d: %v", next, fetches.Err())
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != next || !bytes.Equal(r.Value, tiered.Value(next)) {
				t.Fatalf("offset %d: %d with %.20q", next, r.Offset, r.Value)
			}
			next++
		})
		if fetches.Err() != nil && healed < 3 {
			healed++
			if o := objects[healed]; healed == 3 {
				if err := os.Rename(o+".away", o); err != nil {
					t.Fatal(err)
				}
			} else {
				write(o, good[o])
			}
		}
	}
	if healed != 3 {
		t.Errorf("%d of three damages were noticed", healed)
	}
}

// tieredAgain takes a topic out of the remote tier, with what was there, and tiers it again.
func tieredAgain(t *testing.T, a *testkit.All) {
	b := []string{a.Bootstrap}
	const topic = "tiered-again"
	tiered.CreateTopic(t, b, topic, 1, 1, map[string]*string{"local.retention.ms": new("-2")})
	tiered.Fill(t, b, topic, 0, 0, 5000)
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 3900)
	adm := testkit.AdminOf(t, b)
	id := tieredTopicID(t, adm, topic)
	alter := func(configs ...kadm.AlterConfig) {
		t.Helper()
		if got, err := adm.AlterTopicConfigs(t.Context(), configs, topic); err != nil || got[0].Err != nil {
			t.Fatalf("got %v, %v, want the configs altered", err, got)
		}
	}
	// Local retention starts in the last round: turning tiering off would delete what it had removed before.
	for _, localMs := range []string{"-2", "-2", "1000"} {
		alter(kadm.AlterConfig{Name: "remote.storage.enable", Value: new("false")}, kadm.AlterConfig{Name: "remote.log.delete.on.disable", Value: new("true")})
		alter(kadm.AlterConfig{Name: "remote.storage.enable", Value: new("true")}, kadm.AlterConfig{Name: "local.retention.ms", Value: &localMs})
	}
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, 4000)
	tiered.ReadFrom(t, b, topic, 0, 0, 5000)
	if at := tiered.OffsetAt(t, b, topic, 0, tiered.Earliest); at != 0 {
		t.Fatalf("the log begins at %d", at)
	}
	alter(kadm.AlterConfig{Name: "remote.storage.enable", Value: new("false")}, kadm.AlterConfig{Name: "remote.log.delete.on.disable", Value: new("true")})
	awaitNoObjects(t, remoteDir(a), id)
}

func tieredTopicID(t *testing.T, adm *kadm.Client, topic string) string {
	t.Helper()
	topics, err := adm.ListTopics(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	return topics[topic].ID.String()
}

// TestTierOfALostHistory elects a leader that has missed what others have written and made remote, while tiering is down. What is
// read is the leader's history alone, from the first record on; what was remote of the lost one is not read, and what both have in common is.
func TestTierOfALostHistory(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"log.recovery.tiering.timeout.ms": "0"}
	for _, layer := range []map[string]string{tiered.Properties(), testkit.QuickFencing(), {"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": filepath.Join(t.TempDir(), "store")}} {
		maps.Copy(properties, layer)
	}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 1, Storage: 3, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties})
	b := p.Bootstrap
	const topic = "lost-history"
	adm := testkit.AdminOf(t, b)
	configs := map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new("1000"), "segment.bytes": new("1048576"), "file.delete.delay.ms": new("1000"),
		"unclean.leader.election.enable": new("true"), "min.insync.replicas": new("1"),
	}
	testkit.CreateTopics(t.Context(), t, adm, 1, 2, configs, topic)
	leader, replicas := leaderOf(t, adm, topic)
	follower := replicas[0]
	if follower == leader {
		follower = replicas[1]
	}
	name := func(id int32) string { return fmt.Sprintf("storage-%d", id) }
	tiered.Fill(t, b, topic, 0, 0, 2500)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, 1000)
	p.Kill(name(follower))
	tiered.Fill(t, b, topic, 0, 2500, 6000)
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 5000)
	p.Kill("tiering-1")
	p.Kill(name(leader))
	p.Restart(name(follower))
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	wait.Within(ctx, t, "the other replica to lead", func() (bool, error) {
		now, _ := leaderOf(t, adm, topic)
		return now == follower, nil
	})
	tiered.AwaitOffset(t, b, topic, 0, tiered.Latest, 2500)
	p.Restart("tiering-1")
	end := tiered.OffsetAt(t, b, topic, 0, tiered.Latest)
	var want [][]byte
	for at := range end {
		want = append(want, tiered.Value(at))
	}
	if end < 2500 || end >= 6000 {
		t.Fatalf("the log of the new leader ends at %d", end)
	}
	tiered.ReadValues(t, b, topic, 0, want)
	cl := testkit.ClientOf(t, b, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for at := end; at < end+4000; {
		var records []*kgo.Record
		for range 50 {
			value := bytes.Repeat(fmt.Appendf(nil, "new%012d|", at), 64)
			want = append(want, value)
			records = append(records, &kgo.Record{Topic: topic, Value: value})
			at++
		}
		if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	tiered.ReadValues(t, b, topic, 0, want)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, end+2500)
	tiered.ReadValues(t, b, topic, 0, want)
	p.Restart(name(leader))
	tiered.ReadValues(t, b, topic, 0, want)
	tiered.CheckStore(t, p)
}

func leaderOf(t *testing.T, adm *kadm.Client, topic string) (leader int32, replicas []int32) {
	t.Helper()
	topics, err := adm.ListTopics(t.Context(), topic)
	if err != nil || len(topics[topic].Partitions) != 1 {
		t.Fatalf("got %v, %v, want one partition", err, topics)
	}
	one := topics[topic].Partitions[0]
	return one.Leader, one.Replicas
}

// TestTierBehindWipedDisks has each storage node in turn lose its disk while most of the log is remote alone, has the node lead
// then, and stops an instance of tiering for longer than its session. Nothing is lost, nor deleted by who owns nothing any more.
func TestTierBehindWipedDisks(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{}
	for _, layer := range []map[string]string{tiered.Properties(), testkit.QuickFencing(), {"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": filepath.Join(t.TempDir(), "store")}} {
		maps.Copy(properties, layer)
	}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 1, Storage: 3, Controllers: 1, Coordinators: 1, Tiering: 2, Properties: properties})
	b := p.Bootstrap
	const topic = "behind-wiped-disks"
	adm := testkit.AdminOf(t, b)
	tiered.CreateTopic(t, b, topic, 1, 3, map[string]*string{"min.insync.replicas": new("1"), "file.delete.delay.ms": new("1000")})
	end := int64(0)
	for round := range min(3, testkit.RoundsOfFaults(t)) {
		tiered.Fill(t, b, topic, 0, end, end+3000)
		end += 3000
		tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, end-900)
		paused := fmt.Sprintf("tiering-%d", round%2+1)
		p.Pause(paused)
		leader, _ := leaderOf(t, adm, topic)
		wiped := leader%3 + 1
		name := fmt.Sprintf("storage-%d", wiped)
		p.Kill(name)
		if err := os.RemoveAll(filepath.Join(p.Dir(), name, "data")); err != nil {
			t.Fatal(err)
		}
		p.Restart(name)
		testkit.AwaitInSync(t, adm, topic)
		tiered.Fill(t, b, topic, 0, end, end+2000)
		end += 2000
		tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, end-1500) // the other instance copies
		p.Resume(paused)
		// The only one that is left is the one that was wiped.
		for id := range int32(3) {
			if id+1 != wiped {
				p.Kill(fmt.Sprintf("storage-%d", id+1))
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		wait.Within(ctx, t, "the wiped node to lead", func() (bool, error) {
			now, _ := leaderOf(t, adm, topic)
			return now == wiped, nil
		})
		cancel()
		for id := range int32(3) {
			if id+1 != wiped {
				p.Restart(fmt.Sprintf("storage-%d", id+1))
			}
		}
		tiered.ReadFrom(t, b, topic, 0, 0, end)
		testkit.AwaitInSync(t, adm, topic)
		t.Logf("round %d: node %d was wiped and leads, the log begins at %d, locally at %d, ends at %d", round, wiped,
			tiered.OffsetAt(t, b, topic, 0, tiered.Earliest), tiered.OffsetAt(t, b, topic, 0, tiered.EarliestLocal), end)
	}
	tiered.CheckStore(t, p)
}
