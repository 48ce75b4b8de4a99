package plan

import (
	"fmt"
	"maps"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
)

// Fence is how far the source's writes to a topic are stopped.
type Fence struct {
	// Holds is false at a source where only the operator can stop the writers.
	Holds bool
	// ByState is set at a Chancery, which accepts commits for mirror.FenceGrace and then aborts the open transactions itself.
	ByState bool
	// Problem says why a fence that is wanted is not in place.
	Problem string
}

// Observation is one look at the topics that are being promoted, in both clusters. Its parts are read in the order of the fields.
type Observation struct {
	Began time.Time
	// Fences were in place before it began.
	Fences  map[string]Fence
	Offsets GroupOffsets
	// Unstable names a group with offsets in an open transaction, by topic.
	Unstable map[string]string
	// GroupsProblem says why Offsets may lack some, and EndsProblem why Ends and Stable may.
	GroupsProblem, EndsProblem string
	Topics                     map[string]SourceTopic
	// Ends and Stable are the source's high watermarks and last stable offsets.
	Ends, Stable map[kafka.TopicPartition]int64
	// Copied has the high watermarks here.
	Copied map[kafka.TopicPartition]int64
	Ended  time.Time
}

// Promotions decides when topics may be sealed.
type Promotions struct {
	// Quiet is how long a fenced source must stand still. One without a fence must do so twice as long.
	Quiet time.Duration
	// AbortAfter is how long a transaction may stay open at a source that an ACL fences and that stands still; negative for ever.
	AbortAfter time.Duration

	// allOrNone is set for a tenant, whose caller seals nothing until all topics are ready. Observe then holds no ready topic back itself.
	allOrNone bool
	topics    map[string]*progress
}

// progress is what the earlier observations have shown of one topic's promotion, which began at sinceMs.
type progress struct {
	sinceMs int64
	ends    map[kafka.TopicPartition]int64
	offsets GroupOffsets
	// fencedSince is a time at which any fence was in place.
	fencedSince time.Time
	// endsSince and offsetsSince are when the current ends and offsets were first seen. readySince is when nothing was left to wait for.
	endsSince, offsetsSince, readySince time.Time
	// hadOpen is set if a transaction was open at the last observation. Its marker makes the log grow despite any fence. fenceIgnored is set once
	// the log has grown behind an ACL without that excuse, as when a super user writes.
	hadOpen, fenceIgnored bool
}

// NextSteps is what to do after an observation.
type NextSteps struct {
	// Seal has the topics that may be sealed, once Final is committed.
	Seal  Mirrors
	Final GroupOffsets
	// WaitsFor has all other topics.
	WaitsFor map[string]string
	// Abort has partitions whose open transactions should be aborted at the source. Aborting them only here would lose records if
	// their producer then committed there.
	Abort []kafka.TopicPartition
}

// togetherQuiets is how many times Quiet a topic that is ready waits for the others.
const togetherQuiets = 3

// Observe takes in an observation of the mirrors that are being promoted.
func (ps *Promotions) Observe(promoting Mirrors, o *Observation) NextSteps {
	v := NextSteps{Seal: Mirrors{}, WaitsFor: map[string]string{}}
	offsets := map[string]GroupOffsets{}
	for name := range promoting {
		offsets[name] = GroupOffsets{}
	}
	for g, positions := range o.Offsets {
		for p, c := range positions {
			if offsets[p.Topic] != nil {
				offsets[p.Topic].Set(g, p, c)
			}
		}
	}
	earlier := ps.topics
	overdue := false
	straggler := ""
	ps.topics = map[string]*progress{}
	for _, name := range promoting.Names() {
		m := promoting[name]
		p := earlier[name]
		waitsFor := obstacle(name, m, o)
		if p == nil || p.sinceMs != m.SinceMs || waitsFor != "" {
			p = &progress{sinceMs: m.SinceMs, fencedSince: o.Began}
		}
		ps.topics[name] = p
		if waitsFor == "" {
			waitsFor = ps.advance(name, p, offsets[name], o, &v)
		}
		if waitsFor != "" {
			v.WaitsFor[name] = waitsFor
			p.readySince = time.Time{}
			straggler = name
			continue
		}
		if p.readySince.IsZero() {
			p.readySince = o.Ended
		}
		v.Seal[name] = m
		overdue = overdue || o.Ended.Sub(p.readySince) >= togetherQuiets*ps.Quiet
	}
	// An application needs all of its topics in one cluster, so the topics that are ready wait a while for one that is not.
	if straggler != "" && !overdue && !ps.allOrNone {
		for name := range v.Seal {
			v.WaitsFor[name] = "the topic " + straggler + ", which is promoted at the same time"
		}
		clear(v.Seal)
	}
	v.Final = o.Offsets.Within(o.Ends).Where(func(_ Group, p kafka.TopicPartition) bool { return v.Seal[p.Topic].Local != nil })
	return v
}

// obstacle says why it is not known whether a topic's source stands still.
func obstacle(name string, m Mirror, o *Observation) string {
	t, listed := o.Topics[name]
	switch {
	case o.Fences[name].Problem != "":
		return "the source to be fenced: " + o.Fences[name].Problem
	case !listed || !m.Matches(t):
		return "the source's topic, which is gone or may not be described; fail over to do without it"
	case len(t.Epochs) > len(m.Local.Partitions):
		return "the source's new partitions to be created here"
	case o.GroupsProblem != "":
		return "the source's group offsets: " + o.GroupsProblem
	}
	for _, p := range PartitionsOf(name, 0, len(t.Epochs)) {
		_, hasEnd := o.Ends[p]
		_, hasStable := o.Stable[p]
		switch state := m.Partitions[p.Partition]; {
		case state.Stop != nil:
			return fmt.Sprintf("a resync of partition %d, which is stopped (%s)", p.Partition, state.Stop.Reason)
		case state.CutOffset != nil:
			return fmt.Sprintf("partition %d to be truncated", p.Partition)
		case !hasEnd || !hasStable:
			return fmt.Sprintf("the end of partition %d at the source: %s", p.Partition, o.EndsProblem)
		}
	}
	return ""
}

// advance notes what has moved, and says what the topic waits for.
func (ps *Promotions) advance(name string, p *progress, offsets GroupOffsets, o *Observation, v *NextSteps) string {
	partitions := PartitionsOf(name, 0, len(o.Topics[name].Epochs))
	fence := o.Fences[name]
	ends := make(map[kafka.TopicPartition]int64, len(partitions))
	var open []kafka.TopicPartition
	for _, key := range partitions {
		ends[key] = o.Ends[key]
		if o.Stable[key] < o.Ends[key] {
			open = append(open, key)
		}
	}
	if p.ends == nil || !maps.Equal(ends, p.ends) {
		fencedByACL := fence.Holds && !fence.ByState
		// The ACL gets one quiet period to take effect.
		hasLateWrites := p.ends != nil && !p.hadOpen && o.Began.Sub(p.fencedSince) > ps.Quiet
		p.fenceIgnored = p.fenceIgnored || (fencedByACL && hasLateWrites)
		p.ends = ends
		p.endsSince = o.Ended
	}
	p.hadOpen = len(open) > 0
	fence.Holds = fence.Holds && !p.fenceIgnored
	if p.offsets == nil || !maps.EqualFunc(offsets, p.offsets, maps.Equal) {
		p.offsets = offsets
		p.offsetsSince = o.Ended
	}
	quiet := ps.Quiet
	still := o.Began.Sub(p.endsSince)
	if !fence.Holds {
		quiet *= 2
	} else if !fence.ByState && ps.AbortAfter >= 0 && still >= ps.AbortAfter {
		v.Abort = append(v.Abort, open...)
	}
	switch {
	case still < quiet && fence.Holds:
		return "the source's last writes"
	case still < quiet && p.fenceIgnored:
		return "the source's producers that ignore the fence, as super users do, to stop or move"
	case still < quiet:
		return "the source's producers to stop or move"
	case len(open) > 0:
		return fmt.Sprintf("the transaction that is open at the source since offset %d of partition %d to end or time out",
			o.Stable[open[0]], open[0].Partition)
	}
	for _, key := range partitions {
		switch copied, known := o.Copied[key]; {
		case !known:
			return fmt.Sprintf("the leader of partition %d to answer", key.Partition)
		case copied < ends[key]:
			return fmt.Sprintf("%d offsets of partition %d to be copied and replicated", ends[key]-copied, key.Partition)
		case copied > ends[key]:
			return fmt.Sprintf("partition %d, which ends at %d here but at %d at the source", key.Partition, copied, ends[key])
		}
	}
	offsetsMovedLately := o.Began.Sub(p.offsetsSince) < ps.Quiet
	sourceTakesCommits := fence.ByState && o.Began.Sub(p.fencedSince) < mirror.FenceGrace
	switch {
	case o.Unstable[name] != "":
		return "the transaction with offsets of the group " + o.Unstable[name] + " to end or time out at the source"
	case offsetsMovedLately, sourceTakesCommits && anyBehind(offsets, ends):
		return "the source's consumers to reach the end, stop or move"
	}
	return ""
}

func anyBehind(offsets GroupOffsets, ends map[kafka.TopicPartition]int64) bool {
	return len(offsets.Where(func(g Group, p kafka.TopicPartition) bool { return offsets[g][p].Offset < ends[p] })) > 0
}

// Seal returns the change that ends the copying of a topic.
func (m Mirror) Seal(t SourceTopic) mirror.Change {
	c := m.Change(mirror.Seal)
	for p, epoch := range t.Epochs {
		c.Partitions = append(c.Partitions, mirror.PartitionChange{Number: int32(p), SourceEpoch: max(epoch, 0)})
	}
	return c
}

// Growth returns how many offsets the source has written to a topic since its mirror ended. source is the topic's state there, or nil.
// A source that was reversed grows by what it copies from here, and that does not count, also after its own mirror has ended.
func (m Mirror) Growth(name string, ends map[kafka.TopicPartition]int64, partitions int, source *report.Mirror) (offsets int64) {
	if source != nil && (source.IsMirror() || source.HoldsClients()) {
		return 0
	}
	for _, p := range PartitionsOf(name, 0, partitions) {
		mirrored := endOffset(m.Partitions[p.Partition])
		if source != nil && int(p.Partition) < len(source.Copies) {
			mirrored = max(mirrored, endOffset(source.Copies[p.Partition].Partition))
		}
		offsets += max(ends[p]-mirrored, 0)
	}
	return offsets
}

// endOffset is where a partition's mirror ended; 0 if it has not.
func endOffset(p mirror.Partition) int64 {
	if p.End == nil {
		return 0
	}
	return max(p.End.Offset, 0)
}
