package node_test

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
)

// mirrored is a mirror topic with one partition.
type mirrored struct {
	*cluster
	t     *testing.T
	topic uuid.UUID
}

func asMirror(t *testing.T, c *cluster, topic uuid.UUID) *mirrored {
	m := &mirrored{c, t, topic}
	m.enter(mirror.Mirroring, mirror.Partition{}, m.newEpoch(mirror.EpochLead))
	return m
}

func newMirror(t *testing.T, replicas ...int32) *mirrored {
	c := newCluster(t, len(replicas), nil)
	return asMirror(t, c, c.topic("a", 1, replicas...))
}

func (m *mirrored) newEpoch(add int32) *metarecord.PartitionRecord {
	r := m.partition(m.topic).Record(m.topic, 0)
	r.LeaderEpoch += add
	r.PartitionEpoch++
	return r
}

func (m *mirrored) enter(state mirror.State, p mirror.Partition, more ...metarecord.Record) {
	set := func(key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(m.topic), Name: key, Value: &value}
	}
	m.commit(append(more, set(mirror.ValueKey, mirror.Encode(&mirror.Topic{State: state, Link: "old", SinceMs: time.Now().UnixMilli()})),
		set(mirror.PartitionKey(0), mirror.Encode(p)))...)
}

func (m *mirrored) cutAt(offset int64) {
	r := m.newEpoch(1)
	r.ISR = []int32{r.Leader}
	m.enter(mirror.Mirroring, mirror.Partition{CutOffset: &offset}, r)
}

func (m *mirrored) seal() mirror.Partition {
	r := m.newEpoch(1)
	p := mirror.Partition{SealEpoch: r.LeaderEpoch}
	m.enter(mirror.Sealed, p, r)
	return p
}

func (m *mirrored) promote() {
	p := m.seal()
	end := m.end()
	p.End = &mirror.End{Offset: end.GetOffset(), Epoch: end.GetEpoch()}
	pass(time.Second)
	m.enter(mirror.Promoted, p)
}

func (m *mirrored) leader() storage.Node { return m.node(m.partition(m.topic).Leader) }

func (m *mirrored) log(node int32) *log.Log { return m.node(node).Replicas().All()[0].Log() }

func (m *mirrored) send(p storage.PartitionAppend) storage.PartitionAppendResult {
	p.TopicID = m.topic
	pass(time.Second) // The followers must have found their leader.
	req := appendRequest(m.topic, storage.AcksAll, nil)
	req.Mirrored = true
	req.CheckEndOffset = true
	req.Partitions[0] = p
	return produce(m.node(m.partition(m.topic).Leader), req)
}

// copy appends at the log's end, which must succeed.
func (m *mirrored) copy(p storage.PartitionAppend, batches ...[]byte) {
	m.t.Helper()
	p.EndOffset = m.describe().GetEndOffset()
	p.Records = buffersOf(slices.Concat(batches...))
	if r := m.send(p); r.Error != errcode.None {
		m.t.Fatalf("got %+v, want no error", r)
	}
}

func (m *mirrored) describe() *storagev1.MirrorLog {
	resp, err := m.leader().DescribeMirror(m.t.Context(), &storagev1.DescribeMirrorRequest{Partitions: []*storagev1.MirrorPartition{{TopicId: m.topic[:]}}})
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.GetPartitions()[0]
}

func (m *mirrored) end() *storagev1.MirrorEnd {
	resp, err := m.leader().EndMirror(m.t.Context(), &storagev1.EndMirrorRequest{TimeoutMs: 3000, Partitions: []*storagev1.MirrorPartition{{TopicId: m.topic[:]}}})
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.GetPartitions()[0]
}

func (m *mirrored) bytesOf(node int32) (all []byte) {
	l := m.log(node)
	for offset := l.LocalLogStartOffset(); offset < l.LogEndOffset(); {
		records, err := l.Read(offset, 1<<20, l.LogEndOffset(), true)
		data, readErr := records.ReadAll()
		records.Release()
		if err != nil || readErr != nil || len(data) == 0 {
			m.t.Fatalf("node %d has no batch at offset %d of %d: %v, %v", node, offset, l.LogEndOffset(), err, readErr)
		}
		for it := recordbatch.Iterate(data); it.Next(); {
			offset = it.Header().NextOffset()
		}
		all = append(all, data...)
	}
	return all
}

// shape lists a log's batches as first-last@epoch, with "empty" or "marker" where they are that.
func (m *mirrored) shape(node int32) string {
	var out []string
	for it := recordbatch.Iterate(m.bytesOf(node)); it.Next(); {
		h := it.Header()
		kind := ""
		if h.Count() == 0 {
			kind = "empty "
		} else if h.IsControl() {
			kind = "marker "
		}
		out = append(out, fmt.Sprintf("%s%d-%d@%d", kind, h.BaseOffset(), h.LastOffset(), h.LeaderEpoch()))
	}
	return fmt.Sprintf("from %d: %s", m.log(node).LogStartOffset(), strings.Join(out, ", "))
}

// expect waits until all replicas are in sync with the same bytes.
func (m *mirrored) expect(shape string) {
	m.t.Helper()
	p := m.partition(m.topic)
	if got := m.shape(p.Leader); got != shape {
		m.t.Fatalf("the leader has\n%s, want\n%s", got, shape)
	}
	for _, id := range p.Replicas {
		eventually(m.t, fmt.Sprintf("node %d to have %s", id, shape), func() bool {
			return m.shape(id) == shape && bytes.Equal(m.bytesOf(id), m.bytesOf(p.Leader)) && slices.Contains(m.partition(m.topic).ISR, id)
		})
	}
}

func stamped(batch []byte, offset int64, epoch int32) []byte {
	h := recordbatch.Header(slices.Clone(batch))
	h.SetBaseOffset(offset)
	h.SetLeaderEpoch(epoch)
	return h
}

// at returns a source's batch of two records.
func at(offset int64, epoch int32) []byte {
	return stamped(batch("x", "y").Materialize(), offset, epoch)
}

func TestMirroredAppendKeepsTheBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2, 3)
		// Neither the size limit nor the sequence numbers count.
		large := stamped(producerBatch(4, 17, strings.Repeat("v", 2<<20)).Materialize(), 2, 3)
		batches := [][]byte{at(0, 3), large, stamped(producerBatch(4, 5, "v").Materialize(), 9, 3), at(10, 7)}
		m.copy(storage.PartitionAppend{}, batches...)
		for id := range int32(3) {
			if !bytes.Equal(m.bytesOf(id+1), slices.Concat(batches...)) {
				t.Errorf("node %d has %s when the append is answered", id+1, m.shape(id+1))
			}
		}
		if got := latest(t, m.node(1), m.topic, nil); got.GetOffset() != 12 || got.GetLeaderEpoch() != 7 {
			t.Errorf("the latest offset is %v, want 12 in epoch 7", got)
		}
		for epoch, want := range map[int32]string{2: "2 0", 3: "3 10", 5: "3 10", 7: "7 12", 9: "7 12", 1000: "1000 12", 1001: "-1 -1"} {
			resp, _ := m.leader().OffsetForLeaderEpoch(t.Context(), &storagev1.OffsetForLeaderEpochRequest{
				Partitions: []*storagev1.OffsetForLeaderEpochPartition{{TopicId: m.topic[:], CurrentLeaderEpoch: 1000, LeaderEpoch: epoch}},
			})
			if p := resp.GetPartitions()[0]; fmt.Sprint(p.GetLeaderEpoch(), p.GetEndOffset()) != want {
				t.Errorf("epoch %d ends at %v, want %s", epoch, p, want)
			}
		}
	})
}

func TestMirroredAppendIsRefusedWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1)
		m.copy(storage.PartitionAppend{}, at(0, 3))
		flipped := at(4, 3)
		old := at(4, 3)
		flipped[len(flipped)-1] ^= 1
		old[16] = 1
		control := recordbatch.NewOptions()
		control.ProducerID = 1
		control.Control = true
		for name, c := range map[string]struct {
			second []byte
			want   errcode.Code
		}{
			"a wrong checksum":     {flipped, errcode.CorruptMessage},
			"an old format":        {old, errcode.CorruptMessage},
			"a part of a batch":    {at(4, 3)[:70], errcode.CorruptMessage},
			"a falling offset":     {at(3, 3), errcode.InvalidRecord},
			"the largest offset":   {at(math.MaxInt64, 3), errcode.InvalidRecord},
			"a falling epoch":      {at(4, 2), errcode.InvalidRecord},
			"the leader's epoch":   {at(4, 1000), errcode.FencedLeaderEpoch},
			"an unreadable marker": {stamped(build(control, []byte("k")).Materialize(), 4, 3), errcode.InvalidRecord},
		} {
			if r := m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(slices.Concat(at(2, 3), c.second))}); r.Error != c.want || r.ErrorMessage == "" {
				t.Errorf("%s: got %+v, want %s with a message", name, r, c.want.Name())
			}
		}
		if r := m.send(storage.PartitionAppend{EndOffset: 0, Records: buffersOf(at(2, 3))}); r.Error != errcode.OffsetOutOfRange || r.OutcomeUnknown {
			t.Errorf("at another end: got %+v, want OFFSET_OUT_OF_RANGE", r)
		}
		if r := m.send(storage.PartitionAppend{EndOffset: 2, SkipTo: math.MaxInt64}); r.Error != errcode.InvalidRecord {
			t.Errorf("skipping to the largest offset: got %+v, want INVALID_RECORD", r)
		}
		m.expect("from 0: 0-1@3")
	})
}

func TestMirrorStatesDecideWhoWrites(t *testing.T) {
	const allowed, refused, held = errcode.None, errcode.PolicyViolation, errcode.NotEnoughReplicas
	for _, c := range []struct {
		state                            mirror.State
		partition                        mirror.Partition
		copy, produce, marker, deletions errcode.Code
	}{
		{mirror.Mirroring, mirror.Partition{}, allowed, refused, refused, refused},
		{mirror.Mirroring, mirror.Partition{Stop: &mirror.Stop{Reason: mirror.Diverged}}, refused, refused, refused, refused},
		{mirror.Paused, mirror.Partition{}, refused, refused, refused, refused},
		{mirror.Promoting, mirror.Partition{}, allowed, held, refused, refused},
		{mirror.Sealed, mirror.Partition{}, refused, held, held, refused},
		{mirror.Promoted, mirror.Partition{}, refused, allowed, allowed, allowed},
		{mirror.Fenced, mirror.Partition{}, refused, held, allowed, allowed},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMirror(t, 1)
			m.enter(c.state, c.partition)
			copied := m.send(storage.PartitionAppend{Records: buffersOf(at(0, 3))})
			produced := produce(m.node(1), appendRequest(m.topic, storage.AcksLeader, batch("v")))
			marked := endTxn(t, m.cluster, kmsg.WriteTxnMarkersRequestMarker{ProducerID: 7}, 0)
			deleted, _ := m.leader().DeleteRecords(t.Context(), &storagev1.DeleteRecordsRequest{Partitions: []*storagev1.DeleteRecordsPartition{{TopicId: m.topic[:]}}})
			got := []errcode.Code{copied.Error, produced.Error, marked[0], errcode.Code(deleted.GetPartitions()[0].GetErrorCode())}
			if want := []errcode.Code{c.copy, c.produce, c.marker, c.deletions}; !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", c.state, got, want)
			}
			if c.produce == refused && !strings.Contains(produced.ErrorMessage, "'old'") || c.produce == held && produced.ErrorMessage == "" {
				t.Errorf("%s: the producer is told %q", c.state, produced.ErrorMessage)
			}
		})
	}
}

func TestMirrorSkipsAndStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{SkipTo: 1 << 35})
		m.expect("from 34359738368: ")
		m.cutAt(100)
		m.enter(mirror.Mirroring, mirror.Partition{})
		m.expect("from 100: ")
		m.copy(storage.PartitionAppend{SkipTo: 130}, at(105, 3), at(110, 3), at(120, 4))
		m.copy(storage.PartitionAppend{StartOffset: 106}, at(1<<31+200, 4))
		const want = "from 106: 105-106@3, 110-111@3, empty 112-119@4, 120-121@4, empty 122-129@4, empty 130-2147483776@4, " +
			"empty 2147483777-2147483847@4, 2147483848-2147483849@4"
		m.expect(want)
		m.stop(1)
		m.elect(m.topic, 2, 2)
		m.start(1)
		m.expect(want)
	})
}

// TestAcceptedGapAbortsOpenTransactions: their markers may have been among the records that the source has deleted.
func TestAcceptedGapAbortsOpenTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{}, stamped(txnBatch(0, 0, "open").Materialize(), 0, 3), at(5, 3))
		if d := m.describe(); d.GetLastStableOffset() != 0 {
			t.Fatalf("after a gap from compaction: got %v, want the transaction open", d)
		}
		m.enter(mirror.Mirroring, mirror.Partition{StartOffset: 50})
		m.copy(storage.PartitionAppend{}, at(50, 3))
		m.expect("from 0: 0-0@3, 5-6@3, empty 7-48@3, marker 49-49@3, 50-51@3")
		if d := m.describe(); d.GetLastStableOffset() != 52 {
			t.Fatalf("got %v, want the last stable offset 52", d)
		}
	})
}

func TestCutEndsAtABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2, 3)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(10, 3), at(12, 4))
		pass(time.Second) // The followers learn the high watermark.
		m.stop(3)
		m.cutAt(7)
		m.enter(mirror.Mirroring, mirror.Partition{})
		eventually(t, "a follower to be back", func() bool { return len(m.partition(m.topic).ISR) == 2 })
		m.copy(storage.PartitionAppend{}, at(7, 5), at(20, 5))
		m.start(3)
		m.expect("from 0: 0-1@3, empty 2-6@5, 7-8@5, 20-21@5")
		if lost := m.node(2).Replicas().Env().Metrics.TruncatedByLeader.Load(); lost != 0 {
			t.Errorf("%d truncations count as a loss of records, want none for a cut", lost)
		}
	})
}

func TestCutBelowTheLocalLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		m := asMirror(t, c, tieredTopic(c, 1, 2))
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3), at(4, 4), at(6, 4))
		pass(5 * time.Second)
		updateTier(t, c.node(1), m.topic, func(q *storagev1.UpdateTierPartition) {
			q.LeaderEpoch = 1000
			q.RemoteEndOffset = 6
		})
		m.expect("from 0: 6-7@4")
		m.cutAt(2)
		if d := m.describe(); d.GetStartOffset() != 0 || d.GetEndOffset() != 2 || d.GetLastEpoch() != 3 {
			t.Fatalf("got %v, want the offsets 0 to 2 of epoch 3", d)
		}
		m.enter(mirror.Mirroring, mirror.Partition{})
		m.copy(storage.PartitionAppend{}, at(2, 5))
		m.expect("from 0: 2-3@5")
		if r := fetch(t, c.node(1), fetchRequest(m.topic, 1)); !r.Tiered || r.TieredEpoch != 3 {
			t.Fatalf("got %+v, want a remote read in epoch 3", r)
		}
	})
}

// TestOrdinaryTopicBecomesAMirror: the epoch in which the leader has written nothing is above that of the next batch.
func TestOrdinaryTopicBecomesAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		topic := c.topic("a", 1, 1, 2)
		produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("v")))
		c.elect(topic, 2, 1, 2)
		m := asMirror(t, c, topic)
		m.copy(storage.PartitionAppend{}, at(1, 0))
		m.expect("from 0: 0-0@0, 1-2@0")
	})
}

// TestRepeatedFetchConfirmsNothingThatWasDropped: the leader has copied again what it told the follower to drop.
func TestRepeatedFetchConfirmsNothingThatWasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{}, at(0, 3))
		m.stop(2)
		m.commit(m.newEpoch(1))
		position := func(offset int64, truncations uint32) storage.EpochEndOffset {
			req := fetchRequest(m.topic, offset)
			req.ReplicaID = 2
			req.ReplicaEpoch = m.epoch(2)
			req.Partitions[0].LastFetchedEpoch = 3
			req.Partitions[0].Truncations = truncations
			res := fetch(t, m.node(1), req)
			res.Records.Release()
			synctest.Wait()
			return res.Diverging
		}
		if first, second := position(4, 1), position(2, 2); first.EndOffset != 2 || second != storage.NoDivergence {
			t.Fatalf("got %v and %v, want a divergence at 2, and then none", first, second)
		}
		go m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(at(2, 3))})
		pass(2 * time.Second)
		position(4, 1)
		if m.describe().GetHighWatermark() != 2 {
			t.Fatalf("after the repeated fetch: got %v, want the high watermark 2", m.describe())
		}
		position(4, 2)
		if m.describe().GetHighWatermark() != 4 {
			t.Fatalf("after the follower has copied: got %v, want the high watermark 4", m.describe())
		}
	})
}

// TestReplicaThatMissedLeadersDropsItsTail: the source has compacted the batch that only the first leader had copied.
func TestReplicaThatMissedLeadersDropsItsTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{}, at(0, 3))
		m.set(func() { m.cut[2] = true })
		go m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(at(2, 3))})
		pass(2 * time.Second)
		m.stop(1)
		m.elect(m.topic, 2, 1, 2)
		if r := m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(at(4, 3))}); r.Error != errcode.NotEnoughReplicas || r.OutcomeUnknown {
			t.Fatalf("while node 1 can be elected: got %+v, want NOT_ENOUGH_REPLICAS", r)
		}
		m.elect(m.topic, 2, 2)
		m.copy(storage.PartitionAppend{}, at(4, 3))
		m.commit(m.newEpoch(1))
		m.set(func() { m.cut[2] = false })
		m.start(1)
		m.expect("from 0: 0-1@3, 4-5@3")
	})
}

func TestEndMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		commit := recordbatch.MarkerBatch(7, 2, recordbatch.EndTxnMarker{Type: recordbatch.Commit, CoordinatorEpoch: 40}, 1)
		m.copy(storage.PartitionAppend{}, stamped(txnBatch(2, 0, "done").Materialize(), 0, 3), stamped(commit, 1, 3),
			stamped(txnBatch(2, 1, "open").Materialize(), 2, 3), at(3, 4))
		if end := m.end(); errcode.Code(end.GetErrorCode()) != errcode.PolicyViolation {
			t.Fatalf("before the seal: got %v, want POLICY_VIOLATION", end)
		}
		m.set(func() { m.cut[2] = true })
		m.seal()
		if end := m.end(); errcode.Code(end.GetErrorCode()) != errcode.RequestTimedOut {
			t.Fatalf("without the follower: got %v, want REQUEST_TIMED_OUT", end)
		}
		m.set(func() { m.cut[2] = false })
		check := func() {
			t.Helper()
			m.expect("from 0: 0-0@3, marker 1-1@3, 2-2@3, 3-4@4, marker 5-5@1001")
			end := m.end()
			if a := end.GetAborted(); end.GetOffset() != 5 || end.GetEpoch() != 4 || len(a) != 1 || a[0].GetProducerId() != 7 || a[0].GetFirstOffset() != 2 {
				t.Fatalf("got %v, want the end 5 in epoch 4, and producer 7 aborted from 2", end)
			}
		}
		check()
		m.stop(1)
		m.elect(m.topic, 2, 2)
		m.start(1)
		check()
		if p := m.log(1).Producers().Active()[0]; p.Epoch != 2 || p.CoordinatorEpoch != 40 || p.TxnStart != -1 {
			t.Fatalf("got %+v, want the source's epochs and no transaction", p)
		}
	})
}

// hangOnTheFollower leaves producer 7 with an open transaction on node 1. The leader's log is built after its record was deleted.
func (m *mirrored) hangOnTheFollower() {
	m.halt(2)
	pass(time.Minute)
	m.elect(m.topic, 1, 1)
	earlier := recordbatch.MarkerBatch(7, 0, recordbatch.EndTxnMarker{Type: recordbatch.Commit, CoordinatorEpoch: 40}, time.Now().UnixMilli())
	m.copy(storage.PartitionAppend{}, stamped(earlier, 0, 3), stamped(txnBatch(0, 0, "hangs").Materialize(), 1, 3))
	m.copy(storage.PartitionAppend{StartOffset: 3}, at(3, 3))
	m.start(2)
	eventually(m.t, "node 2 to be in sync", func() bool { return len(m.partition(m.topic).ISR) == 2 })
	m.elect(m.topic, 2, 1, 2)
}

// writeUnderTheHangingID promotes such a mirror. A local producer 7 then writes offset 5, and node 1 takes over.
func writeUnderTheHangingID(t *testing.T, batch storage.Buffers) *mirrored {
	c, topic, _ := txnClusterOf(t, 1, 1, 2)
	m := asMirror(t, c, topic)
	m.hangOnTheFollower()
	m.promote()
	if r := produce(m.node(2), txnAppend(topic, 12, batch)); r.Error != errcode.None || r.BaseOffset != 5 {
		t.Fatalf("got %+v, want the offset 5", r)
	}
	pass(time.Second)
	m.elect(topic, 1, 1, 2)
	pass(time.Second)
	return m
}

func TestALocalTransactionUnderAHangingIDIsEndedByItsCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := writeUnderTheHangingID(t, txnBatch(0, 0, "ours"))
		if d := m.describe(); d.GetLastStableOffset() != 5 {
			t.Fatalf("got %v, want the last stable offset 5", d)
		}
		codes := endTxn(t, m.cluster, kmsg.WriteTxnMarkersRequestMarker{ProducerID: 7, Committed: true, CoordinatorEpoch: 1}, 0)
		if d := m.describe(); !none(codes) || d.GetLastStableOffset() != 7 {
			t.Fatalf("after the commit: got %v and %v, want no error and the last stable offset 7", codes, d)
		}
	})
}

func TestAPlainBatchUnderAHangingIDKeepsNoTransactionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if d := writeUnderTheHangingID(t, producerBatch(7, 0, "ours")).describe(); d.GetLastStableOffset() != 7 {
			t.Fatalf("got %v, want the last stable offset 7", d)
		}
	})
}

func TestFollowerPassesATransactionThatItsLeaderDoesNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.hangOnTheFollower()
		m.copy(storage.PartitionAppend{}, stamped(txnBatchOf(8, 0, 0, "open").Materialize(), 5, 3), at(6, 3))
		expectStable := func(want int64) {
			t.Helper()
			pass(time.Second)
			if got := m.node(1).Replicas().All()[0].View(); got.LastStable != want || got.HighWatermark < 8 {
				t.Fatalf("the follower has the last stable offset %d of %d, want %d", got.LastStable, got.HighWatermark, want)
			}
		}
		expectStable(5)
		m.promote()
		expectStable(9)
		m.halt(1)
		m.start(1)
		expectStable(9)
	})
}

// TestEndMirrorWaitsForAFollowerWithMoreRecords: if that one were elected, the mirror would end later.
func TestEndMirrorWaitsForAFollowerWithMoreRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{}, at(0, 3))
		m.set(func() { m.cut[2] = true })
		go m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(at(2, 3))})
		pass(2 * time.Second)
		m.elect(m.topic, 2, 1, 2)
		m.seal()
		if end := m.end(); errcode.Code(end.GetErrorCode()) != errcode.RequestTimedOut {
			t.Fatalf("got %v, want REQUEST_TIMED_OUT", end)
		}
		m.set(func() { m.cut[2] = false })
		if end := m.end(); end.GetOffset() != 2 {
			t.Fatalf("got %v, want the end 2", end)
		}
		m.expect("from 0: 0-1@3")
	})
}

func TestProducersAfterAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, _ := txnCluster(t, 1)
		m := asMirror(t, c, topic)
		first := producerBatch(4, 0, "theirs").Materialize()
		second := producerBatch(4, 1, "theirs").Materialize()
		commit := recordbatch.MarkerBatch(7, 9, recordbatch.EndTxnMarker{Type: recordbatch.Commit, CoordinatorEpoch: 40}, time.Now().UnixMilli())
		m.copy(storage.PartitionAppend{}, stamped(first, 0, 3), stamped(second, 1, 3), stamped(txnBatch(8, 0, "theirs").Materialize(), 2, 3), stamped(commit, 3, 3))
		m.promote()
		own := producerBatch(4, 0, "ours").Materialize()
		next := producerBatch(4, 1, "ours").Materialize()
		for _, step := range []struct {
			name   string
			batch  []byte
			offset int64
			code   errcode.Code
		}{
			{"a retry of the source's first batch", first, 0, errcode.None},
			{"a retry of the source's second batch", second, 1, errcode.None},
			{"another producer's second batch", next, -1, errcode.OutOfOrderSequenceNumber},
			{"its first batch, after two markers", own, 6, errcode.None},
			{"its second batch", next, 7, errcode.None},
			{"a retry of its first batch", own, 6, errcode.None},
			{"a transaction with a lower epoch, after a marker", txnBatch(0, 0, "ours").Materialize(), 9, errcode.None},
		} {
			if r := produce(c.node(1), txnAppend(topic, 12, buffersOf(step.batch))); r.Error != step.code || r.BaseOffset != step.offset {
				t.Fatalf("%s: got %+v, want %s at %d", step.name, r, step.code.Name(), step.offset)
			}
		}
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerID: 7, Committed: true, CoordinatorEpoch: 1}, 0); !none(codes) {
			t.Fatalf("the local coordinator gets %v", codes)
		}
	})
}

func TestMirrorIsCompactedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.configure("cleanup.policy", "compact")
		m.configure("min.cleanable.dirty.ratio", "0")
		m.copy(storage.PartitionAppend{SkipTo: 20}, at(0, 3), at(10, 4))
		for id := range int32(2) {
			m.node(id + 1).Replicas().All()[0].Write(m.log(id + 1).Roll)
			eventually(t, "the log is clean", func() bool { return m.log(id+1).CleanedTo() == 20 })
		}
		m.expect("from 0: 10-11@4, empty 12-19@4")
		m.configure("cleanup.policy", "delete")
		m.configure("retention.ms", "1000")
		pass(10 * time.Minute)
		m.expect("from 20: ")
		if d := m.describe(); d.GetEndOffset() != 20 || d.GetLastEpoch() != 4 {
			t.Fatalf("got %v, want the end 20 in epoch 4", d)
		}
		m.copy(storage.PartitionAppend{}, at(20, 4))
		m.expect("from 20: 20-21@4")
	})
}

func TestMirrorMovesToAnotherDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		n, dirs := twoDirs(t, c, nil)
		m := asMirror(t, c, c.topic("a", 1, 1))
		m.copy(storage.PartitionAppend{SkipTo: 30, StartOffset: 4}, at(5, 3), at(10, 3), at(20, 4))
		_, there := where(t, n, "a", dirs)
		if code := move(t, n, "a", there); code != errcode.None {
			t.Fatal(code.Name())
		}
		eventually(t, "the move", func() bool { return strings.HasPrefix(m.log(1).Dir(), there) })
		m.copy(storage.PartitionAppend{}, at(30, 4))
		m.expect("from 4: empty 4-4@3, 5-6@3, 10-11@3, empty 12-19@4, 20-21@4, empty 22-29@4, 30-31@4")
	})
}

// TestMoveOfAMirrorFollowsATruncation: the batch that takes the place of the copied one has the same epoch.
func TestMoveOfAMirrorFollowsATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		n, dirs := twoDirs(t, c, nil)
		c.dirs[2] = t.TempDir()
		c.start(2)
		defer c.stop(2)
		m := asMirror(t, c, c.topic("a", 1, 1, 2))
		m.copy(storage.PartitionAppend{}, at(0, 3))
		c.set(func() {
			c.cut[2] = true
			c.refuseAssign = errcode.NotController
		})
		go m.send(storage.PartitionAppend{EndOffset: 2, Records: buffersOf(at(2, 3))})
		_, there := where(t, n, "a", dirs)
		if code := move(t, n, "a", there); code != errcode.None {
			t.Fatal(code.Name())
		}
		pass(2050 * time.Millisecond)
		if got := described(t, n, "a")[there]; got != "future" || m.log(1).LogEndOffset() != 4 || m.describe().GetHighWatermark() != 2 {
			t.Fatalf("the copy is %q and the log %v, want a move in progress with an uncommitted batch", got, m.describe())
		}
		// Both happen between two turns of the move.
		r := n.Replicas().All()[0]
		r.Write(func() error {
			m.log(1).TruncateTo(2)
			return m.log(1).AppendAsFollower(buffersOf(at(3, 3)))
		})
		c.set(func() { c.refuseAssign = errcode.None })
		eventually(t, "the move", func() bool { return strings.HasPrefix(m.log(1).Dir(), there) || c.failures() > 0 })
		if got, want := m.shape(1), "from 0: 0-1@3, 3-4@3"; got != want || c.failures() > 0 {
			t.Fatalf("got %s and %d failed directories, want %s", got, c.failures(), want)
		}
	})
}
