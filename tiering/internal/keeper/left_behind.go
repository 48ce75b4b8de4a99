package keeper

import (
	"context"
	"fmt"
	"math"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// recordLeftBehind must precede retention, which would take the segments of another history for deleted once the log starts after them.
func (p *Pass) recordLeftBehind(ctx context.Context, lag *Lag) error {
	found, changed := p.line.FindLeftBehind(p.view.Segments, &p.leader.log, p.firstUncutEpoch())
	if changed && !p.view.Deleting {
		if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.MayCopy() {
			return err
		}
		if err := p.Metadata.Write(ctx, &remotelog.LeftBehind{Topic: p.Topic, Partition: p.Partition, Epochs: found}); err != nil {
			return err
		}
		if err := p.reload(ctx); err != nil {
			return err
		}
	}
	start, end := p.line.LeftBehindOffsets()
	if end > lag.LeftBehind.End {
		p.Env.Logger.Warn("the log has gone on without some remote records, which are kept for their retention; see docs/runbooks/lost-records.md",
			"partition", p.name(), "offsets", fmt.Sprintf("%d-%d", start, end-1))
	}
	lag.LeftBehind.Start = start
	lag.LeftBehind.End = end
	return nil
}

// firstUncutEpoch returns the epoch from which only an election takes records out of the log. A mirror is also cut on request.
func (p *Pass) firstUncutEpoch() int32 {
	if p.Mirror == nil {
		return 0
	}
	if p.Mirror.IsMirror() {
		return math.MaxInt32
	}
	own := p.Mirror.Partitions[p.Partition.Partition]
	for _, e := range p.leader.log.Epochs {
		if own.End != nil && e.Epoch >= own.SealEpoch && e.StartOffset < own.End.Offset {
			return 0 // The log has lost mirrored records since.
		}
	}
	return own.SealEpoch
}
