package plan

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
)

// TenantPromotion decides when a tenant may be sealed. Its topics are sealed together or not at all.
type TenantPromotion struct {
	topics Promotions
	// shared are the last offsets of its groups in the topics of others, which were first seen at sharedSince.
	shared                   GroupOffsets
	fencedSince, sharedSince time.Time
}

// NewTenantPromotion begins once the tenant is fenced at the source.
func NewTenantPromotion(quiet time.Duration) *TenantPromotion {
	return &TenantPromotion{topics: Promotions{Quiet: quiet, AbortAfter: -1, allOrNone: true}}
}

// SharedReading has the offsets of a tenant's groups in the topics that are shared with it.
type SharedReading struct {
	Offsets GroupOffsets
	// Limits are those of Reading.Shared. A partition is missing while its limit is not known.
	Limits map[kafka.TopicPartition]int64
}

// Observe returns the final offsets of a tenant that is ready, or what it waits for.
func (tp *TenantPromotion) Observe(topics Mirrors, o *Observation, shared SharedReading) (final GroupOffsets, waitsFor string) {
	v := tp.topics.Observe(topics, o)
	if tp.shared == nil {
		tp.fencedSince = o.Began
	}
	if tp.shared == nil || !maps.EqualFunc(shared.Offsets, tp.shared, maps.Equal) {
		tp.shared = shared.Offsets.Where(func(Group, kafka.TopicPartition) bool { return true })
		tp.sharedSince = o.Ended
	}
	if len(v.WaitsFor) > 0 {
		name := slices.Min(slices.Collect(maps.Keys(v.WaitsFor)))
		return nil, "the topic " + name + ", which waits for " + v.WaitsFor[name]
	}
	switch {
	case o.GroupsProblem != "":
		return nil, "the source's group offsets: " + o.GroupsProblem
	case len(o.Unstable) > 0:
		return nil, "the transaction with offsets of the group " + slices.Min(slices.Collect(maps.Values(o.Unstable))) + " to end or time out at the source"
	case len(shared.Offsets) == 0:
		return v.Final, ""
	case o.Began.Sub(tp.sharedSince) < tp.topics.Quiet || o.Began.Sub(tp.fencedSince) < mirror.FenceGrace:
		return nil, "the source's readers of shared topics to stop or move"
	}
	for g, positions := range shared.Offsets {
		for p, c := range positions {
			c.Offset, waitsFor = finalShared(p, c.Offset, o, shared.Limits)
			if waitsFor != "" {
				return nil, waitsFor
			}
			v.Final.Set(g, p, c)
		}
	}
	return v.Final, ""
}

// finalShared returns the offset to commit in a partition that another tenant shares, or what that waits for. In a running mirror the records up
// to the offset must be here first.
func finalShared(p kafka.TopicPartition, offset int64, o *Observation, limits map[kafka.TopicPartition]int64) (_ int64, waitsFor string) {
	limit, known := limits[p]
	if known && limit != UpToCopy {
		return min(offset, limit), ""
	}
	if end, hasEnd := o.Ends[p]; hasEnd {
		offset = min(offset, end)
	}
	if copied, answers := o.Copied[p]; !known || !answers || copied < offset {
		return 0, fmt.Sprintf("the shared partition %s to be copied up to offset %d", p, offset)
	}
	return offset, ""
}
