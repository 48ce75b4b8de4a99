package kafkaadmin

import (
	"math"

	"chancery.example/chancery.git/services/base/lists"
)

// This file describes the records that a change would destroy, so that a preview can show the cost. A Loss is only a description, such
// as "all records before this time". spanIn turns it into offsets once the partition has been measured.

// Loss says which records of a topic a change destroys. Admin.Cost measures it.
type Loss struct {
	Selection
	// Cause is empty if the request itself deletes the records. Otherwise it says why the cluster will.
	Cause string

	// A partition loses its span, or else its oldest records: all, those before the timestamps of ListOffsets, or those beyond keepBytes.
	spans     map[int32]span
	all       bool
	before    []int64
	keepBytes *int64
	// unknown means that nobody can tell how many records go. With onlyOffline, partitions that have a leader lose none.
	unknown, onlyOffline bool
}

// span is a range of offsets without its end.
type span struct{ from, to int64 }

// Deletions are the losses of all records of topics.
func Deletions(topics ...string) []Loss {
	return lists.Map(Whole(topics...), func(s Selection) Loss { return Loss{Selection: s, all: true} })
}

// TrimLosses are those of a plan of PlanTrim.
func TrimLosses(plan []Trim) []Loss {
	return spanLosses(plan, func(t Trim) span { return span{t.OldStartOffset, t.NewStartOffset} })
}

// RepairLosses are the records that the repairs of mirrors drop.
func RepairLosses(repairs []Repair) []Loss {
	return spanLosses(repairs, func(r Repair) span { return span{r.DropFrom, r.DropTo} })
}

func spanLosses[T partitioned](all []T, spanOf func(T) span) (losses []Loss) {
	topics := byTopic(all)
	for _, topic := range sortedKeys(topics) {
		l := Loss{Selection: Selection{Topic: topic}, spans: map[int32]span{}}
		for _, p := range topics[topic] {
			if s := spanOf(p); s.from < s.to {
				l.Partitions = append(l.Partitions, p.key().Partition)
				l.spans[p.key().Partition] = s
			}
		}
		if len(l.spans) > 0 {
			losses = append(losses, l)
		}
	}
	return losses
}

// AbandonLosses are those of giving up on the replicas that have all records of some partitions. How many records the other replicas
// lack, only the absent ones know.
func AbandonLosses(partitions []Partition, cause string) []Loss {
	losses := spanLosses(partitions, func(Partition) span { return span{0, math.MaxInt64} })
	for i := range losses {
		losses[i].Cause = cause
		losses[i].unknown = true
	}
	return losses
}

// spanIn returns the offsets that a measured partition loses, if they are known. Found has the answers for the loss's timestamps.
func (l Loss) spanIn(p Partition, found map[int64]Offsets) (span, bool) {
	if l.unknown || p.StartOffset == nil || p.EndOffset == nil {
		return span{}, false
	}
	start := *p.StartOffset
	end := *p.EndOffset
	lost := l.spans[p.Partition]
	if l.all {
		lost.to = end
	}
	for _, timestamp := range l.before {
		offset, ok := found[timestamp][p.key()]
		if !ok {
			return span{}, false
		}
		if offset < 0 { // Every record is older.
			offset = end
		}
		lost.to = max(lost.to, offset)
	}
	if l.keepBytes != nil {
		if p.SizeBytes == nil {
			return span{}, false
		}
		// Both tiers may have a segment, so this errs towards more.
		if size := *p.SizeBytes + deref(p.RemoteBytes); size > *l.keepBytes {
			lost.to = max(lost.to, end-*scaled(new(end-start), float64(*l.keepBytes)/float64(size)))
		}
	}
	lost.from = min(max(lost.from, start), end)
	lost.to = min(max(lost.to, lost.from), end)
	return lost, true
}
