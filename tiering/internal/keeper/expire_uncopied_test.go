package keeper

import (
	"context"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// copyingGuest may copy to a store that it does not own.
type copyingGuest struct{ soleOwner }

func (copyingGuest) ClaimState(context.Context) (remotestate.ClaimState, error) {
	return remotestate.RestoredUnclaimed, nil
}

// misdatingLeader lists every segment as ancient.
type misdatingLeader struct{ *fakeLeader }

func (l misdatingLeader) DescribeTier(ctx context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	resp, err := l.fakeLeader.DescribeTier(ctx, req)
	for _, s := range resp.GetPartitions()[0].GetSegments() {
		s.MaxTimestampMs = 1
	}
	return resp, err
}

func TestWhatKeepsASegmentThatCannotBeCopied(t *testing.T) {
	// The log has 47 records in segments of ten, and the first 30 are too old.
	for name, test := range map[string]struct {
		edit  func(*world, *Pass)
		start int64
	}{
		"its age":               {func(*world, *Pass) {}, 30},
		"its records' true age": {func(w *world, p *Pass) { p.Node.Tier = misdatingLeader{w.leader} }, 30},
		"it is active":          {func(_ *world, p *Pass) { p.Config.RetentionMs = 0 }, 40},
		"an open transaction":   {func(w *world, _ *Pass) { w.leader.stable = 19 }, 10},
		"no policy deletes":     {func(_ *world, p *Pass) { p.Config.CleanupDelete = false }, 0},
		"the time is in doubt":  {func(w *world, _ *Pass) { w.env.TimeInDoubt = func() bool { return true } }, 0},
		"another's store":       {func(_ *world, p *Pass) { p.Owner = copyingGuest{} }, 0},
		"new configs":           {func(w *world, p *Pass) { p.Outdated = func() bool { return w.leader.segments > 0 } }, 0},
		"the rest is too small": {func(w *world, p *Pass) {
			p.Config.RetentionMs = -1
			p.Config.RetentionBytes = int64(len(w.leader.bytesOf(40)) + 1)
		}, 30},
		"an earlier segment is younger": {func(w *world, p *Pass) {
			w.leader.stable = 10
			first := w.pass()
			first.Node.Tier = youngLeader{w.leader}
			if err := first.Run(w.t.Context(), &Lag{}); err != nil {
				w.t.Fatal(err)
			}
			w.leader.stable = 47
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.leader.grow(47)
			p := w.pass()
			p.Config.RetentionMs = w.now.UnixMilli() - 1000 - 30
			test.edit(w, p)
			w.env.MaxCustom = -1 // Every copy fails.
			err := p.Run(t.Context(), &Lag{})
			if err == nil || w.leader.start != test.start {
				t.Errorf("got %v and the log start %d, want a failed copy and %d", err, w.leader.start, test.start)
			}
		})
	}
}

// youngLeader has a record of this moment in each segment.
type youngLeader struct{ *fakeLeader }

func (l youngLeader) DescribeSegment(ctx context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	d, err := l.fakeLeader.DescribeSegment(ctx, req)
	d.MaxTimestampMs = l.world.now.UnixMilli()
	return d, err
}
