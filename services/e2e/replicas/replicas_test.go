package replicas

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Each way remakes the follower of every partition. Two partitions of each topic are under load meanwhile, and are then read from the
// new replica: number 0, which has had many leaders, and one that has had a single leader until then.
func TestEachWayToMakeAReplicaWithEachKindOfPartition(t *testing.T) {
	ways := []struct {
		name string
		run  func(w *world, loaded []int32)
		// empty means that the replica begins without records.
		empty bool
	}{
		{"a long absence", (*world).beAbsent, false},
		{"a move", (*world).move, true},
		{"a drain", (*world).drain, true},
		{"a replaced disk", (*world).replaceDisk, true},
	}
	began := time.Now()
	announce := func(step string) { t.Logf("after %v: %s", time.Since(began).Round(time.Second), step) }
	w := startWorld(t, 1+len(ways))
	announce("the history")
	w.makeHistory()
	for i, way := range ways {
		announce(way.name)
		loaded := []int32{0, int32(1 + i)}
		way.run(w, loaded)
		w.assign(setOf(w.topics, loaded), w.follower, home)
		w.Must(w.write(wait.Context(t), loaded))
		w.check(w.topics, loaded)
		if way.empty {
			w.wantSkipped(loaded)
		}
		w.assign(setOf(w.topics, loaded), home, w.follower)
	}
	announce("a failover")
	w.assign(setOf(w.mirrors(), w.numbers), w.follower, home)
	w.failOver()
	announce("the last reads")
	w.check(w.mirrors(), w.numbers)
	w.assign(setOf(w.mirrors(), w.numbers), home, w.follower)
	w.check(w.mirrors(), w.numbers)
}

// beAbsent keeps the follower away until the records that it needs next are compacted, remote or trimmed.
func (w *world) beAbsent(loaded []int32) {
	w.stopNode(w.follower, w.everything())
	w.age(loaded)
	w.trim(loaded)
	w.underLoad(loaded, func() {
		w.Restart(nodeName(w.follower))
		w.awaitReplicas(w.everything(), home, w.follower)
	})
}

// trim lets the plain topics start inside their last transaction. A mirror follows its source's start.
func (w *world) trim(numbers []int32) {
	w.awaitCommits()
	for _, t := range having(w.topics, func(t *topic) bool { return t.policy == plain }) {
		var starts kadm.Offsets
		for _, number := range numbers {
			p := &t.partitions[number]
			p.start = p.end() - transactionRecords
			starts.AddOffset(t.name, number, p.start, -1)
		}
		deleted, err := w.writtenAt(t).AdminClient.DeleteRecords(wait.Context(w.t), starts)
		w.Must(errors.Join(err, deleted.Error()))
		wait.For(w.t, "the new start of "+t.name, func() bool {
			got := w.offsets(w.AdminClient.ListStartOffsets, t)
			return !slices.ContainsFunc(numbers, func(n int32) bool { return got[n].Offset != t.partitions[n].start })
		})
	}
}

func (w *world) move(loaded []int32) {
	w.age(loaded)
	w.underLoad(loaded, func() { w.assign(w.everything(), home, w.spare) })
	w.follower, w.spare = w.spare, w.follower
}

func (w *world) drain(loaded []int32) {
	w.age(loaded)
	w.underLoad(loaded, func() {
		w.Runf("nodes drain %d --execute --no-wait", w.follower)
		w.awaitReplicas(w.everything(), home, w.spare)
	})
	w.follower, w.spare = w.spare, w.follower
}

func (w *world) replaceDisk(loaded []int32) {
	w.age(loaded)
	w.underLoad(loaded, func() {
		w.stopNode(w.follower, w.everything())
		disk := filepath.Join(w.Dir(), nodeName(w.follower), "data")
		w.Must(os.Rename(disk, disk+"-old"))
		w.Restart(nodeName(w.follower))
		w.awaitReplicas(w.everything(), home, w.follower)
	})
}

// wantSkipped checks that the leaders have left records to the store, although local retention would keep them all. One
// partition of a topic is enough: a replica rightly copies everything if the store is slow to confirm.
func (w *world) wantSkipped(numbers []int32) {
	for _, t := range having(w.topics, func(t *topic) bool { return t.policy == tiered || t.policy == onceCompacted }) {
		starts := w.offsets(w.AdminClient.ListLocalLogStartOffsets, t)
		if !slices.ContainsFunc(numbers, func(n int32) bool { return starts[n].Offset > 0 }) {
			w.t.Errorf("the new replicas of %s have copied everything, want them to skip the remote records", t.name)
		}
	}
}

// failOver ends the mirrors while their source is written to, and moves the producer here. A mirror may lack only whole
// transactions at its end, and none that it had before.
func (w *world) failOver() {
	w.awaitCommits()
	copied := map[*topic][]partition{}
	for _, t := range w.mirrors() {
		copied[t] = slices.Clone(t.partitions)
	}
	w.underLoad(w.numbers, func() { w.Run("mirrors failover --link source --execute") })
	w.source = nil
	for t, before := range copied {
		for _, number := range w.numbers {
			end := before[number].end()
			for _, r := range w.read(w.Client, t.name, number, end-1, end) {
				end = r.Offset + 1
			}
			p := &t.partitions[number]
			p.records = slices.DeleteFunc(p.records, func(r *kgo.Record) bool { return r.Offset >= end })
			if len(p.records)%transactionRecords != 0 {
				w.t.Fatalf("%s:%d ends at offset %d, inside a committed transaction", t.name, number, end)
			}
		}
	}
	w.Must(w.write(wait.Context(w.t), w.numbers))
}
