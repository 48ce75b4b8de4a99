package syncer

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file is about a group's offsets in a topic that another tenant shares with the group's tenant. The reader and the owner can move to the
// other cluster at different times, so the topic may be a mirror here, at the source, or in neither cluster.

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

// sharedLimits returns plan.Reading.Shared for offsets that have just been read: how far the offsets in each shared partition may follow.
//   - If the topic is a mirror here, as far as it is copied.
//   - If the source mirrors the topic from here, without a limit.
//   - If the topic's mirror has ended, up to that end.
//
// A partition is left out while none of these is certain, and its offsets then do not follow.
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
			f.reversalDone[name] = false
			limitToMirrorEnds(limits, partitions, f.mirrors[name], there)
			continue
		}
		// The source mirrors the topic from here, so any offset there is valid here too. But a reversal first cuts the source's log and moves its
		// groups back, and an offset that was read before then may lie in the dropped records. The offsets were read before this call, so the
		// previous call must already have found no pending cut.
		wasDone := f.reversalDone[name]
		f.reversalDone[name] = !slices.ContainsFunc(there.Copies, func(c report.Copy) bool { return c.CutOffset != nil })
		if wasDone && f.reversalDone[name] {
			for _, p := range partitions {
				limits[p] = plan.UnknownEnd
			}
		}
	}
	return limits
}

// limitToMirrorEnds limits the offsets in a topic whose mirror has ended, in this cluster or at the source. The two logs agree only up to that end.
func limitToMirrorEnds(limits offsets, partitions []kafka.TopicPartition, here plan.Mirror, there *report.Mirror) {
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
