package plan

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
)

// UnknownEnd stands for an end offset that could not be read. No log reaches it.
const UnknownEnd = math.MaxInt64

// UpToCopy is the limit of a shared partition that is a running mirror: its offsets follow as far as it is copied.
const UpToCopy = -1

// Reading has groups' offsets, and the ends of all mirrored partitions as they were read afterwards. Whatever the groups'
// applications had written when they committed is below those ends.
type Reading struct {
	At      time.Time
	Offsets GroupOffsets
	Ends    map[kafka.TopicPartition]int64
	// Shared has the limit of the offsets in each partition that the groups read and cannot write to, or UpToCopy. Nobody waits for
	// such a partition, since its owner may be far behind.
	Shared map[kafka.TopicPartition]int64
	// NoTransactions has partitions that were found afterwards to have no transactional producer.
	NoTransactions map[kafka.TopicPartition]bool
	// AsOf is set by Take. It says when the source had offsets no newer than these, for each group of which none is left out.
	AsOf map[Group]time.Time
}

// Trail holds readings back until the last stable offsets here have reached their ends.
//
// Say an application reads orders and writes invoices. A reading has its offset 100 in orders, and the end 70 of invoices. If 100 were committed
// here while invoices is copied only up to 60, a failover would lose ten invoices that the application never writes again. So the offset waits
// until invoices has reached 70.
type Trail struct {
	// MaxWait is how long a partition may be behind before the others stop waiting for it.
	MaxWait time.Duration
	// Strict is for groups that commit in transactions. It waits for lagging, paused and stopped partitions too, unless a reading
	// knows that they have no transactions.
	Strict bool

	// pending has the oldest reading and the newest. The oldest is never replaced, or a partition that is always a little behind
	// would never reach one.
	pending []Reading
	// behind has a mark for each partition.
	behind map[kafka.TopicPartition]mark
}

// mark times how long a partition takes to reach an end that the source had at a time. Once it has, end and at are cleared, and the next reading
// sets them again.
type mark struct {
	end int64
	at  time.Time
	// lagging is set when a mark is not reached within MaxWait, and stays set until a later mark is.
	lagging bool
	// passed is the time of the last mark that it has reached.
	passed time.Time
}

// Add adds a reading, which is newer than all before.
func (t *Trail) Add(r Reading) {
	r.Ends = maps.Clone(r.Ends)
	t.pending = append(t.pending[:min(len(t.pending), 1)], r)
	// The oldest reading must stay reachable: it drops the partitions that are gone, and takes the new reading's end for one that it lacked.
	for p, end := range t.pending[0].Ends {
		if later, ok := r.Ends[p]; !ok {
			delete(t.pending[0].Ends, p)
		} else if end == UnknownEnd {
			t.pending[0].Ends[p] = later
		}
	}
	marks := make(map[kafka.TopicPartition]mark, len(r.Ends))
	for p, end := range r.Ends {
		m, ok := t.behind[p]
		if !ok || m.at.IsZero() {
			m.end = end
			m.at = r.At
		}
		m.end = min(m.end, end)
		marks[p] = m
	}
	t.behind = marks
}

// ForgetOffsets takes offsets out of the readings that wait, because the source has deleted them since.
func (t *Trail) ForgetOffsets(isGone func(Group, kafka.TopicPartition) bool) {
	for i := range t.pending {
		t.pending[i].Offsets = t.pending[i].Offsets.Where(func(g Group, p kafka.TopicPartition) bool { return !isGone(g, p) })
	}
}

// ForgetTopics takes deleted topics out of the readings that wait. Their offsets and ends mean nothing in the next topics of those names.
func (t *Trail) ForgetTopics(deleted map[string]bool) {
	t.ForgetOffsets(func(_ Group, p kafka.TopicPartition) bool { return deleted[p.Topic] })
	for _, r := range t.pending {
		maps.DeleteFunc(r.Ends, func(p kafka.TopicPartition, _ int64) bool { return deleted[p.Topic] })
	}
	maps.DeleteFunc(t.behind, func(p kafka.TopicPartition, _ mark) bool { return deleted[p.Topic] })
}

// Since returns when the oldest reading that waits was made, and whether there is one.
func (t *Trail) Since() (time.Time, bool) {
	if len(t.pending) == 0 {
		return time.Time{}, false
	}
	return t.pending[0].At, true
}

// Take returns the newest reading that may be committed, or nil, with the offsets whose records are here. It also says why
// partitions are left behind or waited for beyond MaxWait. The mirrors must be at least as new as the last stable offsets.
func (t *Trail) Take(now time.Time, mirrors Mirrors, stable map[kafka.TopicPartition]int64) (*Reading, map[kafka.TopicPartition]string) {
	troubles := map[kafka.TopicPartition]string{}
	for p, m := range t.behind {
		// A failover aborts transactions that the source may have committed. That moves the last stable offset, but not over the
		// output that the offsets stand for.
		if !mirrors[p.Topic].IsMirror() {
			t.pending = nil
			t.behind = nil
			return nil, nil
		}
		if !m.at.IsZero() {
			late := now.Sub(m.at) > t.MaxWait
			if reached(stable, p, m.end) {
				m = mark{lagging: late, passed: m.at}
			} else {
				m.lagging = m.lagging || late
			}
			t.behind[p] = m
		}
		if trouble := trouble(mirrors[p.Topic], p.Partition, m.lagging); trouble != "" {
			if n := len(t.pending); n > 0 && t.waitsDespiteTrouble(t.pending[n-1], p) && !reached(stable, p, t.pending[n-1].Ends[p]) {
				trouble += "; groups that commit in transactions wait for it"
			}
			troubles[p] = trouble
		}
	}
	for i, r := range slices.Backward(t.pending) {
		if t.waitsFor(r, stable, troubles) {
			continue
		}
		r.Offsets, r.AsOf = t.arrived(r, mirrors, stable)
		t.pending = slices.Delete(t.pending, 0, i+1)
		return &r, troubles
	}
	return nil, troubles
}

// arrived returns a reading's offsets, each lowered to the last stable offset here, and Reading.AsOf. Lowering matters for a partition that was
// not waited for. With overlapping transactions, for example, the last stable offset never reaches the end, and the partition's readers must
// follow all the same.
func (t *Trail) arrived(r Reading, mirrors Mirrors, stable map[kafka.TopicPartition]int64) (GroupOffsets, map[Group]time.Time) {
	offsets := GroupOffsets{}
	asOf := map[Group]time.Time{}
	for g, positions := range r.Offsets {
		at := r.At
		for p, c := range positions {
			end, hasEnd := r.Ends[p]
			if _, isShared := r.Shared[p]; hasEnd {
				c.Offset = min(c.Offset, end)
			} else if !isShared {
				continue
			}
			limit, known := r.limit(p, mirrors[p.Topic], stable)
			if !known {
				at = time.Time{}
				continue
			}
			if passed := t.behind[p].passed; c.Offset > limit && passed.Before(at) {
				at = passed
			}
			offsets.Set(g, p, Committed{min(c.Offset, limit), c.Metadata})
		}
		if !at.IsZero() {
			asOf[g] = at
		}
	}
	return offsets, asOf
}

// limit returns how far the offsets in a partition may go here, and whether they may be committed at all.
func (r *Reading) limit(p kafka.TopicPartition, m Mirror, stable map[kafka.TopicPartition]int64) (int64, bool) {
	if limit, isShared := r.Shared[p]; isShared && limit != UpToCopy {
		return limit, true
	}
	limit, known := stable[p]
	return limit, known && m.IsMirror() && m.Partitions[p.Partition].Stop == nil && m.Partitions[p.Partition].CutOffset == nil
}

// Topics adds those whose last stable offsets Take needs.
func (t *Trail) Topics(into map[string]bool) {
	for _, r := range t.pending {
		for p := range r.Ends {
			into[p.Topic] = true
		}
		for p := range r.Shared {
			into[p.Topic] = true
		}
	}
}

// waitsDespiteTrouble reports whether a reading waits for a partition that is in trouble.
func (t *Trail) waitsDespiteTrouble(r Reading, p kafka.TopicPartition) bool {
	return t.Strict && !r.NoTransactions[p]
}

func (t *Trail) waitsFor(r Reading, stable map[kafka.TopicPartition]int64, troubles map[kafka.TopicPartition]string) bool {
	for p, end := range r.Ends {
		if !reached(stable, p, end) && (troubles[p] == "" || t.waitsDespiteTrouble(r, p)) {
			return true
		}
	}
	return false
}

func reached(stable map[kafka.TopicPartition]int64, p kafka.TopicPartition, end int64) bool {
	offset, known := stable[p]
	return known && offset >= end
}

func trouble(m Mirror, partition int32, lagging bool) string {
	switch stop := m.Partitions[partition].Stop; {
	case stop != nil:
		return fmt.Sprintf("it is stopped (%s)", stop.Reason)
	case m.State == mirror.Paused:
		return "it is paused"
	case lagging:
		return "it is still catching up, or has a long transaction"
	}
	return ""
}
