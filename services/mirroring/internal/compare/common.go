package compare

import (
	"context"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// Finding is what a partition has in common with its source.
type Finding struct {
	Start, End             int64
	SourceStart, SourceEnd int64
	// Common is where the logs part; End if the source has everything that is here.
	Common int64
	// ByEpochs means that the source's leader epochs give Common. Otherwise a Common below End rests on the source's high
	// watermark, which lags after an election.
	ByEpochs bool
	// Mismatch describes a batch below Common that differs. The logs are then not the same up to there.
	Mismatch string
}

// Common finds where the logs part by their leader epochs, and checks the batch before that point.
//
// PromotedAt is where the source's own records begin, if it was a mirror of this log; otherwise -1. Beyond it the clusters count
// epochs independently, so that an equal epoch proves nothing.
func (p *Pair) Common(ctx context.Context, promotedAt int64) (f Finding, err error) {
	err = p.retryAfterDeletions(ctx, func() error {
		f, err = p.common(ctx, promotedAt)
		return err
	})
	return f, err
}

func (p *Pair) common(ctx context.Context, promotedAt int64) (Finding, error) {
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return Finding{}, err
	}
	f := Finding{Start: log.GetStartOffset(), End: log.GetEndOffset()}
	if log.GetHighWatermark() < f.End {
		return f, fmt.Errorf("the offsets from %d to %d are not on all in-sync replicas yet", log.GetHighWatermark(), f.End)
	}
	f.SourceStart, f.SourceEnd, err = p.Source.Bounds(ctx)
	if err != nil {
		return f, err
	}
	f.Common, f.ByEpochs, err = p.commonByEpochs(ctx, log)
	if err != nil {
		return f, err
	}
	if !f.ByEpochs {
		f.Common = min(f.End, f.SourceEnd)
	} else if err := p.correctByBatches(ctx, &f); err != nil {
		return f, err
	}
	if promotedAt >= 0 && promotedAt < f.Common {
		s, err := p.probe(ctx, &f, promotedAt)
		if err != nil {
			return f, err
		}
		if !s.equal || s.difference != "" {
			f.Common = promotedAt
			f.ByEpochs = true
		}
	}
	s, err := p.probe(ctx, &f, f.Common-1)
	if s.difference != "" {
		f.Mismatch = fmt.Sprintf("at offset %d %s", s.end, s.difference)
	}
	return f, err
}

// commonByEpochs finds where the logs part as a follower does (KIP-279). It asks the source where the newest local epoch ends, and steps back
// through the local epochs until the source has the one that was asked for. known is false if the source could not tell for any.
//
// For example, the local log has epoch 3 from offset 0 and epoch 5 from 80 to 100. Asked for epoch 5, the source answers that it has only epoch
// 3, which ends at 90. The local epoch 3 ends at 80, so the logs agree below 80.
func (p *Pair) commonByEpochs(ctx context.Context, log *storagev1.MirrorLog) (common int64, known bool, err error) {
	epochs := log.GetEpochs()
	end := log.GetEndOffset()
	for atMost := int32(1<<31 - 1); len(epochs) > 0; {
		last := epochs[len(epochs)-1]
		// The leader of an ordinary topic begins an epoch before it has a record in it.
		if last.GetEpoch() <= atMost && last.GetStartOffset() < end {
			found, sourceEnd, err := p.Source.EpochEnd(ctx, last.GetEpoch())
			if err != nil {
				return 0, false, err
			}
			if sourceEnd >= 0 {
				common = min(end, sourceEnd)
				known = true
				atMost = found
				if found >= last.GetEpoch() {
					return common, true, nil
				}
			}
		}
		epochs = epochs[:len(epochs)-1]
		end = min(end, last.GetStartOffset())
	}
	return min(common, end), known, nil
}

// correctByBatches raises a Common that the leader epochs have put below the local end although no record has diverged. That has two causes:
//   - The copier has replaced missing or falling epochs, so the local epochs are not the source's. The last local batch then equals the source's.
//   - All local batches from Common on are fillers that the leader wrote for a gap.
func (p *Pair) correctByBatches(ctx context.Context, f *Finding) error {
	if f.Common >= f.End {
		return nil
	}
	if f.SourceEnd >= f.End {
		s, err := p.probe(ctx, f, f.End-1)
		if err != nil {
			return err
		}
		if s.equal && s.difference == "" {
			f.Common = f.End
			f.ByEpochs = false
			return nil
		}
	}
	// The start may have moved during the questions to the source.
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return err
	}
	f.Start = log.GetStartOffset()
	here, _ := p.cursors(1)
	for offset := max(f.Common, f.Start); offset < f.End; {
		next, err := here.from(ctx, offset)
		if err != nil || (next != nil && !p.fillsGap(next)) {
			return err
		}
		offset = f.End
		if next != nil {
			offset = recordbatch.Header(next).NextOffset()
		}
	}
	f.Common = min(f.End, max(f.Common, f.SourceEnd))
	f.ByEpochs = false
	return nil
}

// probe compares the local batch at an offset with what the source has in its place. The span is empty if either log cannot tell.
func (p *Pair) probe(ctx context.Context, f *Finding, offset int64) (span, error) {
	if offset < max(f.Start, f.SourceStart) || offset >= min(f.End, f.SourceEnd) {
		return span{}, nil
	}
	here, there := p.cursors(1)
	a, err := here.from(ctx, offset)
	if err != nil || a == nil || recordbatch.Header(a).BaseOffset() > offset {
		return span{}, err
	}
	b, err := there.from(ctx, offset)
	if err != nil {
		return span{}, err
	}
	return p.compareSpan(a, b, offset, offset+1)
}
