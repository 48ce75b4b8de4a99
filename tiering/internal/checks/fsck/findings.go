package fsck

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// takeResult reports what the check of a partition has found, and repairs it as far as the options allow.
func (c *check) takeResult(ctx context.Context, j passes.Job, result inspect.Result) {
	for _, err := range result.Reasons {
		c.unchecked(j, err)
	}
	var lost []lostSegment
	var ofPoints []inspect.Finding
	for _, f := range result.Findings {
		if f.Hidden {
			c.deps.Checks.WithObjects(j.Partition, func(objects *inspect.State) { objects.Suspect(time.Now(), f.Entry.ID, f.Part) })
		}
		if f.PointsOnly {
			ofPoints = append(ofPoints, f)
			continue
		}
		c.unsound[j.Partition] = true
		switch {
		case f.Index && f.Kind.IsLoss():
			lost = append(lost, c.index(ctx, j.Shard, &f)...)
		case f.Index, f.At.Key == "":
			c.unchecked(j, &inspect.UncheckedError{First: f.FirstOffset, Last: f.LastOffset, Err: f.Err})
		case !c.unchanged(ctx, j.Shard, &f.Entry): // A repair has replaced it meanwhile.
		case f.Listed && f.Kind == report.ObjectMissing: // Nothing is given up while the store contradicts itself.
			c.failed(fmt.Errorf("check segment %s of %s: the store lists it, but cannot find it: %w", f.Segment, j.Topic, f.Err))
		case f.Kind.IsLoss():
			lost = append(lost, lostSegment{f.Entry, c.differenceOf(&f)})
		default:
			c.report.Differences = append(c.report.Differences, c.differenceOf(&f))
		}
	}
	c.repair(ctx, j.Shard, lost)
	c.ofPoints(ctx, j, ofPoints)
}

// unchecked reports that the check has left out a partition, or some of its offsets.
func (c *check) unchecked(j passes.Job, err error) {
	c.unsound[j.Partition] = true
	what := "the segments"
	if part, ok := errors.AsType[*inspect.UncheckedError](err); ok {
		what = fmt.Sprintf("offsets %d-%d", part.First, part.Last)
		err = part.Err
	}
	c.failed(fmt.Errorf("%s of %s-%d are not checked: %w", what, j.Topic, j.Partition.Partition, err))
}

func (c *check) differenceOf(f *inspect.Finding) tieringclient.Difference {
	if f.Index {
		o := &f.OfIndex.Object
		return tieringclient.Difference{
			Kind: string(f.Kind), Topic: o.Topic, TopicID: o.Partition.TopicID.String(), Partition: o.Partition.Partition,
			Key: c.deps.Store.Manager().IndexKey(o), Bytes: int64(o.SizeBytes),
			Detail: fmt.Sprintf("it is the index object of offsets %d-%d", f.FirstOffset, f.LastOffset),
		}
	}
	d := c.ofSegment(string(f.Kind), &f.Entry)
	switch {
	case f.Kind == report.ObjectMissing:
	case f.Kind == report.ObjectDamaged && f.Listed && f.ListedBytes < f.At.Bytes:
		d.Kind = "short"
		d.Bytes = f.ListedBytes
	default:
		d.Detail = f.Failure
	}
	return d
}

func (c *check) ofSegment(kind string, e *remotestate.Entry) tieringclient.Difference {
	key, err := c.deps.Store.Manager().ObjectKey(keeper.SegmentMetadata(e))
	c.failed(err)
	return tieringclient.Difference{
		Kind: kind, Topic: e.Topic, TopicID: e.Partition.TopicID.String(), Partition: e.Partition.Partition,
		Segment: e.ID.String(), Key: key, Bytes: int64(e.SizeBytes),
	}
}
