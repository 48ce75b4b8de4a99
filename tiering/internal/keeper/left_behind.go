package keeper

import (
	"context"
	"fmt"
	"math"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// recordLeftBehind records in the shard which remote records an unclean election has taken out of the log. It must run before retention. The
// new leader reuses their offsets, so once the log start offset has passed those, the segments would look like deleted ones, although they
// have not reached their own retention.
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

// firstUncutEpoch returns the lowest leader epoch whose records count as left behind if the log no longer has them. That is every epoch of an
// ordinary topic. A mirror is also truncated on purpose, so no epoch of a running mirror counts, and of a former mirror normally only the
// epochs since it was sealed.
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
