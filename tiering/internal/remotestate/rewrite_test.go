package remotestate

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// loggedShard is a machine with its log, and the records that are on their way there.
type loggedShard struct {
	*Machine
	log     [][]byte
	pending []remotelog.Record
	ids     uint64
}

func (s *loggedShard) newID() (id uuid.UUID) {
	s.ids++
	binary.BigEndian.PutUint64(id[:], s.ids)
	return id
}

func (s *loggedShard) do(c Command) Reply {
	records, reply, _ := decide(s.Machine, c)
	s.pending = append(s.pending, records...)
	return reply
}

func (s *loggedShard) settle(count int) {
	for _, r := range s.pending[:count] {
		s.Commit(time.Time{}, int64(len(s.log)), r, nil)
		s.log = append(s.log, remotelog.Append(nil, r))
	}
	s.pending = s.pending[count:]
}

func replay(log [][]byte, from int) (*Machine, error) {
	m := New()
	for offset := from; offset < len(log); offset++ {
		r, err := remotelog.Decode(log[offset])
		if err != nil {
			return nil, err
		}
		m.Apply(r)
		m.Commit(time.Time{}, int64(offset), r, nil)
	}
	return m, nil
}

// describe returns all that a machine can be asked.
func describe(m *Machine) string {
	var lines []string
	for _, v := range m.Views() {
		lines = append(lines, fmt.Sprint(v.Partition, v.Topic, v.Deleting, v.Delete, v.Suspects, v.Segments.leftBehind))
		for e := range v.Segments.All() {
			s := *e.Segment
			s.State = e.State
			s.CustomMetadata = e.CustomMetadata
			lines = append(lines, fmt.Sprint(s, e.EventTimestampMs, e.CustomMetadata == nil))
		}
		for _, x := range v.Segments.Indexes() {
			lines = append(lines, fmt.Sprint(*x))
		}
	}
	slices.Sort(lines)
	h := m.History()
	if h.Home != nil {
		lines = append(lines, *h.Home)
	}
	return fmt.Sprint(strings.Join(lines, "\n"), m.claims.last, h.Prefixes, h.Highest, slices.SortedFunc(maps.Keys(m.removed), comparePartitions))
}

// randomRecord goes by what is durable, as a pass does. The machine refuses some.
func (s *loggedShard) randomRecord(random *rand.Rand) remotelog.Record {
	of := kafka.TopicIDPartition{TopicID: uuid.UUID{1}, Partition: random.Int32N(4)}
	segments := s.Segments(of)
	entries := slices.Collect(segments.All())
	indexes := segments.Indexes()
	nowMs := int64(s.ids)
	change := &remotelog.Change{Topic: "t", Partition: of}
	newIndex := &remotelog.Index{
		ID: s.newID(), Object: remotelog.IndexObject{Topic: "t", Partition: of, ID: s.newID()}, To: 3, EventTimestampMs: nowMs,
		State: remotelog.SegmentState(random.IntN(3)),
	}
	switch n := random.IntN(100); {
	case n < 6:
		claim := remotelog.Claim{Number: nowMs + 1, Token: uuid.UUID{byte(nowMs / 300)}, ShardEpoch: 3}.Record(nowMs)
		claim.Prefix = new(fmt.Sprint("prefix-", nowMs/500))
		return claim
	case n < 8:
		next := remotelog.PartitionMarked
		if p := s.partitions[of].latest(nil); p.deleting {
			next = p.deleted + 1
		}
		return &remotelog.PartitionDelete{Topic: "t", Partition: of, State: next}
	case n < 10:
		if nowMs%2 == 0 {
			return &remotelog.LeftBehind{Topic: "t", Partition: of, Epochs: []kafka.EpochStart{ep(1, nowMs)}[:n%2]}
		}
		return &remotelog.Suspects{Topic: "t", Partition: of, Segments: []remotelog.Suspect{{ID: s.newID(), Part: nowMs}}[:n%2]}
	case n < 60 && len(entries) > 0:
		e := entries[random.IntN(len(entries))]
		return &remotelog.SegmentUpdate{Topic: "t", Partition: of, ID: e.ID, State: e.State + 1, EventTimestampMs: nowMs, CustomMetadata: []byte("c")}
	case n < 68 && len(entries) > 0:
		change.Dropped = []uuid.UUID{entries[0].ID}
		change.Indexes = []*remotelog.Index{newIndex}
		return change
	case n < 74 && len(indexes) > 0:
		change.Dropped = []uuid.UUID{indexes[random.IntN(len(indexes))].ID}
		if n%2 == 0 {
			back := finished(&remotelog.Segment{Topic: "t", Partition: of, ID: s.newID()})
			change.Segments = []Entry{back}
			change.Indexes = []*remotelog.Index{newIndex}
		}
		return change
	}
	return &remotelog.Segment{
		Topic: "t", Partition: of, ID: s.newID(), StartOffset: nowMs, EndOffset: nowMs + 1, EventTimestampMs: nowMs, LeaderEpochs: []kafka.EpochStart{ep(1, nowMs)},
	}
}

func TestReplayFromAnyTrimPointEqualsTheWholeLog(t *testing.T) {
	trimmed := false
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		s := &loggedShard{Machine: New()}
		trimOffset := int64(0)
		for range 200 + random.IntN(600) {
			switch n := random.IntN(100); {
			case n < 55:
				s.do(Write{s.randomRecord(random)})
			case n < 65:
				trimOffset = max(trimOffset, s.do(Rewrite{}).(Progress).TrimOffset)
			case n < 67:
				s.Rollback(time.Time{}, s.pending, nil, nil)
				s.pending = nil
			case n < 68: // A new owner loads what is left, with some of what was on its way.
				s.settle(random.IntN(len(s.pending) + 1))
				loaded, err := replay(s.log, int(trimOffset))
				if err != nil {
					t.Fatal(err)
				}
				s.Machine = loaded
				s.pending = nil
			default:
				s.settle(random.IntN(len(s.pending) + 1))
			}
		}
		s.settle(len(s.pending))
		want := describe(s.Machine)
		for _, from := range []int64{0, trimOffset, random.Int64N(trimOffset + 1), random.Int64N(trimOffset + 1)} {
			m, err := replay(s.log, int(from))
			if err != nil {
				t.Fatal(err)
			}
			if got := describe(m); got != want {
				t.Fatalf("from offset %d of %d: got\n%s\nwant\n%s", from, len(s.log), got, want)
			}
		}
		trimmed = trimmed || trimOffset > 0
	})
	if !trimmed {
		t.Error("no log was ever trimmed")
	}
}

func TestALargeRewriteGoesInStepsBetweenOtherWrites(t *testing.T) {
	s := &loggedShard{Machine: New()}
	var ids []uuid.UUID
	for i := range int64(3 * stepItems) {
		begun := segment(0, i, i)
		begun.ID = s.newID()
		ids = append(ids, begun.ID)
		s.do(Write{begun})
		for range 2 {
			s.do(Write{&remotelog.SegmentUpdate{Topic: "t", Partition: here, ID: begun.ID, State: remotelog.CopyFinished, EventTimestampMs: i}})
		}
		s.settle(len(s.pending))
	}
	end := int64(len(s.log))
	steps := 0
	progress := s.do(Rewrite{}).(Progress)
	for ; progress.More; steps++ {
		if progress.TrimOffset != 0 || len(s.pending) > 3 {
			t.Fatalf("step %d has %d records and the trim offset %d, want at most 3 and none", steps, len(s.pending), progress.TrimOffset)
		}
		s.settle(len(s.pending))
		// The next step must not bring back what is being dropped.
		s.do(Write{&remotelog.Change{Topic: "t", Partition: here, Dropped: []uuid.UUID{ids[min(steps+1, 2)*stepItems+steps]}}})
		progress = s.do(Rewrite{}).(Progress)
	}
	s.settle(len(s.pending))
	m, err := replay(s.log, int(progress.TrimOffset))
	if err != nil || steps != 3 || progress.TrimOffset != end || m.Segments(here).Len() != len(ids)-3 || describe(m) != describe(s.Machine) {
		t.Errorf("got %d segments after %d steps up to %d (%v), want %d after 3 up to %d",
			m.Segments(here).Len(), steps, progress.TrimOffset, err, len(ids)-3, end)
	}
	if s.do(Rewrite{}).(Progress).More {
		t.Error("a log that was just rewritten is rewritten again")
	}
}

func TestAChangeFromAnOutdatedViewIsRefused(t *testing.T) {
	index := func(id byte, state remotelog.SegmentState) []*remotelog.Index {
		return []*remotelog.Index{{ID: uuid.UUID{id}, State: state}}
	}
	swap := &remotelog.Change{Partition: here, Dropped: []uuid.UUID{{1}, {2}}, Indexes: index(3, remotelog.CopyFinished)}
	for name, first := range map[string]remotelog.Record{
		"nothing":                  &remotelog.PartitionDelete{},
		"the segment is marked":    update(1, remotelog.DeleteStarted),
		"the upload is abandoned":  &remotelog.Change{Partition: here, Dropped: []uuid.UUID{{2}}, Indexes: index(4, remotelog.DeleteStarted)},
		"the partition is marked":  &remotelog.PartitionDelete{Partition: here},
		"the partition is dropped": &remotelog.PartitionDelete{Partition: here, State: remotelog.PartitionFinished},
	} {
		m := New()
		write(t, m, segment(1, 0, 9))
		write(t, m, update(1, remotelog.CopyFinished))
		write(t, m, &remotelog.Change{Partition: here, Indexes: index(2, remotelog.CopyStarted)})
		decide(m, Write{first})
		if _, _, code := decide(m, Write{swap}); (code == errcode.None) != (name == "nothing") {
			t.Errorf("after %s: got %s", name, code.Name())
		}
	}
}
