package fsck

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// ofPoints reports the faults of a partition's objects that only recovery points need, and gives them up as far as the options allow.
func (c *check) ofPoints(ctx context.Context, j passes.Job, findings []inspect.Finding) {
	var unwanted keeper.Marked
	var places []int
	for _, f := range findings {
		d := c.differenceOf(&f)
		d.GivenUp = !f.Index && remotestate.IsGivenUp(f.Entry)
		flag, mayForget := c.forgetFlag(d.Kind)
		contradicts := f.Listed && f.Kind == report.ObjectMissing
		switch {
		case d.GivenUp, !f.Kind.IsLoss(), contradicts:
		case !mayForget:
			d.Detail = withDetail(d.Detail, "put it back, or give it up with "+flag)
		case f.Index:
			unwanted.Indexes = append(unwanted.Indexes, f.OfIndex.ID)
			places = append(places, len(c.report.OfPoints))
		default:
			unwanted.Segments = append(unwanted.Segments, f.Entry)
			places = append(places, len(c.report.OfPoints))
		}
		c.report.OfPoints = append(c.report.OfPoints, d)
	}
	if len(places) == 0 {
		return
	}
	err := c.deps.Passes.InPlaceOfPass(ctx, j, func(p *keeper.Pass, _ *keeper.Lag) error { return p.ForgetMarked(ctx, unwanted) })
	if err != nil {
		c.failed(fmt.Errorf("give up segments of %s-%d: %w", j.Topic, j.Partition.Partition, err))
		return
	}
	for _, i := range places {
		c.report.OfPoints[i].GivenUp = true
	}
}

// checkPacks reports the points' own objects that are lost, if this instance writes the points. It gives them up as far as the options allow.
func (c *check) checkPacks(ctx context.Context) {
	if c.deps.Points.Writer() == nil {
		return
	}
	losses, err := c.deps.Points.Bucket().Losses(ctx)
	if err != nil {
		c.failed(fmt.Errorf("the objects of the recovery points are not checked: %w", err))
	}
	var unwanted []points.Loss
	var places []int
	for _, l := range losses {
		d := tieringclient.Difference{Kind: string(report.ObjectMissing), Key: l.Key, GivenUp: l.GivenUp}
		if l.Damaged {
			d.Kind = string(report.ObjectDamaged)
		}
		switch flag, mayForget := c.forgetFlag(d.Kind); {
		case l.GivenUp:
		case l.OfNewest:
			d.Detail = "the newest recovery point needs it; a later one copies its records again"
		case !mayForget:
			d.Detail = "an older recovery point needs it; put it back, or give it up with " + flag
		default:
			unwanted = append(unwanted, l)
			places = append(places, len(c.report.OfPoints))
		}
		c.report.OfPoints = append(c.report.OfPoints, d)
	}
	if len(unwanted) == 0 {
		return
	}
	if reason := c.deps.Ownership.WhyNotOwner(); reason != "" {
		c.failed(fmt.Errorf("no objects of the recovery points are given up: %s", reason))
		return
	}
	if err := c.deps.Points.Bucket().GiveUp(ctx, unwanted); err != nil {
		c.failed(fmt.Errorf("give up objects of the recovery points: %w", err))
		return
	}
	for _, i := range places {
		c.report.OfPoints[i].GivenUp = true
	}
}
