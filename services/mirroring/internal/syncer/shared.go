package syncer

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file is about a group's offsets in the topics of another tenant. Reader and owner change clusters apart, so the topic may
// be a mirror in either cluster, or in none.

// sharedTest returns a test for whether a group may read a topic here that does not change clusters with it.
func (w *worker) sharedTest() func(plan.Group, kafka.TopicPartition) bool {
	image := w.home.Metadata.Image()
	return func(g plan.Group, p kafka.TopicPartition) bool {
		reader := w.link.TenantOf(g.Name)
		t := image.TopicByName(p.Topic)
		switch {
		case t == nil || int(p.Partition) >= len(t.Partitions) || reader == w.link.TenantOf(p.Topic):
			return false
		case reader == "":
			return w.mirrors[p.Topic].IsMirror()
		}
		return image.SharedWith(reader).Topic(t.ID) != nil
	}
}

// sharedLimits returns plan.Reading.Shared for offsets that have just been read. It leaves out the partitions that are changing sides.
func (w *worker) sharedLimits(ctx context.Context, shared plan.GroupOffsets) offsets {
	limits := offsets{}
	others := map[string][]kafka.TopicPartition{}
	for _, positions := range shared {
		for p := range positions {
			if w.mirrors[p.Topic].IsMirror() {
				limits[p] = plan.UpToCopy
			} else {
				others[p.Topic] = append(others[p.Topic], p)
			}
		}
	}
	if len(others) == 0 {
		return limits
	}
	states, _, err := w.remote.mirrors(ctx, sortedKeys(others))
	if err != nil {
		return limits
	}
	for name, partitions := range others {
		there := states[name]
		ledBack := there != nil && there.IsMirror() && there.SourceClusterID == w.home.clusterID()
		isCut := ledBack && slices.ContainsFunc(there.Copies, func(c report.Copy) bool { return c.CutOffset != nil })
		// The offsets count only if the source had cut its log, and moved its groups back, before they were read.
		wasLedBack := w.groups.ledBack[name]
		w.groups.ledBack[name] = ledBack && !isCut
		for _, p := range partitions {
			m := w.mirrors[name]
			if ledBack && wasLedBack && !isCut {
				limits[p] = plan.UnknownEnd
			} else if !ledBack && m.Local != nil && m.Partitions[p.Partition].End != nil {
				limits[p] = max(m.Partitions[p.Partition].End.Offset, 0)
			} else if !ledBack && there != nil && int(p.Partition) < len(there.Copies) && there.Copies[p.Partition].End != nil {
				limits[p] = max(there.Copies[p.Partition].End.Offset, 0)
			}
		}
	}
	return limits
}
