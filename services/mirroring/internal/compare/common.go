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
	err = p.despiteDeletions(ctx, func() error {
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
	} else if err := p.reconsider(ctx, &f); err != nil {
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

// commonByEpochs goes back through the local epochs to one that the source has too, as a follower does.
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

// reconsider moves Common on where epochs mislead: over stamped epochs, and over a gap at the local end.
func (p *Pair) reconsider(ctx context.Context, f *Finding) error {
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
		if err != nil || next != nil && !p.fillsGap(next) {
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
