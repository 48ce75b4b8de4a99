package syncer

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file is about a group's offsets in the topics of another tenant. Reader and owner change clusters apart, so the topic may
// be a mirror in either cluster, or in none.

// sharedTest returns a test for whether a group may read a topic here that does not change clusters with it.
func (v *linkView) sharedTest() func(plan.Group, kafka.TopicPartition) bool {
	image := v.home.Metadata.Image()
	return func(g plan.Group, p kafka.TopicPartition) bool {
		reader := v.link.TenantOf(g.Name)
		t := image.TopicByName(p.Topic)
		switch {
		case t == nil || int(p.Partition) >= len(t.Partitions) || reader == v.link.TenantOf(p.Topic):
			return false
		case reader == "":
			return v.mirrors[p.Topic].IsMirror()
		}
		return image.SharedWith(reader).Topic(t.ID) != nil
	}
}

// sharedLimits returns plan.Reading.Shared for offsets that have just been read. It leaves out the partitions that are changing sides.
func (f *offsetFollower) sharedLimits(ctx context.Context, shared plan.GroupOffsets) offsets {
	limits := offsets{}
	others := map[string][]kafka.TopicPartition{}
	for _, positions := range shared {
		for p := range positions {
			if f.mirrors[p.Topic].IsMirror() {
				limits[p] = plan.UpToCopy
			} else {
				others[p.Topic] = append(others[p.Topic], p)
			}
		}
	}
	if len(others) == 0 {
		return limits
	}
	states, _, err := f.remote.mirrors(ctx, sortedKeys(others))
	if err != nil {
		return limits
	}
	for name, partitions := range others {
		there := states[name]
		isReversed := there != nil && there.IsMirror() && there.SourceClusterID == f.home.clusterID()
		if !isReversed {
			f.reversed[name] = false
			addEnds(limits, partitions, f.mirrors[name], there)
			continue
		}
		// The source mirrors the topic from here, so any offset there is valid here too. But a reversal first cuts the source's log, and
		// moves its groups back. The offsets count only if that was over before they were read, which the previous look must show.
		wasReversed := f.reversed[name]
		f.reversed[name] = !slices.ContainsFunc(there.Copies, func(c report.Copy) bool { return c.CutOffset != nil })
		if wasReversed && f.reversed[name] {
			for _, p := range partitions {
				limits[p] = plan.UnknownEnd
			}
		}
	}
	return limits
}

// addEnds limits the offsets in a topic whose mirror has ended, in this cluster or at the source. The two logs agree only up to that end.
func addEnds(limits offsets, partitions []kafka.TopicPartition, here plan.Mirror, there *report.Mirror) {
	for _, p := range partitions {
		var end *mirror.End
		if here.Local != nil {
			end = here.Partitions[p.Partition].End
		}
		if end == nil && there != nil && int(p.Partition) < len(there.Copies) {
			end = there.Copies[p.Partition].End
		}
		if end != nil {
			limits[p] = max(end.Offset, 0)
		}
	}
}
