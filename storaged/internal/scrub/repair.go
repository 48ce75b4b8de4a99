// Package scrub finds damaged segments and restores them from other replicas or the remote tier. It has the other files of
// a log written again from memory.
//
// It owns the pace of the search, the list of known damage, and the choice of where records come from. It must never judge bytes
// (package log does), nor give up an offset that no operator has named.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// chunkBytes is how much is read from a copy at a time.
const chunkBytes = 1 << 20

// ownName is the name of the damaged log itself, as a copy.
const ownName = "this node"

// Copy is a place that may have a partition's records.
type Copy struct {
	// Name is like "node 2".
	Name string
	// Behind marks a replica that is out of sync, and so may have records whose tombstones are gone elsewhere.
	Behind bool
	// Read returns the first of the offsets from start up to but excluding end.
	Read func(ctx context.Context, start, end int64) (Chunk, error)
}

// Chunk is what a copy has of the offsets before NextOffset.
type Chunk struct {
	// Records are whole batches. The offsets that they lack were compacted, unless the copy is Missing them all.
	Records    []byte
	NextOffset int64
	Missing    bool
	// CleanedTo is the offset below which the copy is compacted.
	CleanedTo int64
}

// ReadChunk is Copy.Read for a log on this node.
func ReadChunk(l *log.Log, start, end int64) (Chunk, error) {
	out := Chunk{NextOffset: end, CleanedTo: l.CleanedTo()}
	if first := l.LocalLogStartOffset(); start < first {
		out.Missing = true
		out.NextOffset = min(first, end)
		return out, nil
	}
	if logEnd := l.LogEndOffset(); start >= logEnd {
		out.Missing = true
		return out, nil
	} else if logEnd < end {
		out.NextOffset = logEnd
	}
	// The limit of a read leaves out a batch that reaches across it, as one that stands for lost offsets may.
	records, err := l.ReadIntact(start, chunkBytes, math.MaxInt64)
	defer records.Release()
	if damage, ok := errors.AsType[*log.Damage](err); ok {
		// What lies between start and the damage was compacted.
		out.Missing = damage.StartOffset <= start
		out.NextOffset = min(damage.EndOffset, end)
		if !out.Missing {
			out.NextOffset = min(damage.StartOffset, end)
		}
		return out, nil
	}
	if err != nil {
		return out, err
	}
	data, err := records.ReadAll()
	if err != nil {
		return out, err
	}
	if len(data) == 0 && l.LogEndOffset() < out.NextOffset {
		return out, errors.New("the log was truncated during the read")
	}
	keep := 0
	next := out.NextOffset
	for it := recordbatch.Iterate(data); it.Next(); {
		if it.Header().BaseOffset() >= end {
			next = end
			break
		}
		keep += it.Header().Size()
		next = it.Header().NextOffset()
	}
	out.Records = data[:keep]
	out.NextOffset = next
	return out, nil
}

// Range is the offsets from StartOffset up to but excluding EndOffset.
type Range struct{ StartOffset, EndOffset int64 }

// NoCopyError lists the offsets that no copy has supplied.
type NoCopyError struct {
	Lost []Range
	// Silent says which copies could not be asked, and why; nil if all have answered.
	Silent error
}

func (e *NoCopyError) Error() string {
	return fmt.Sprintf("no copy has offsets %d to %d", e.Lost[0].StartOffset, e.Lost[0].EndOffset-1)
}

// Repair rewrites the segment of a verdict, with the damaged parts from the first copies that have them. It changes nothing and
// returns a *NoCopyError if some offsets are in none, unless they are among the accepted losses. It returns those that it gave up.
func Repair(ctx context.Context, r *replica.Replica, verdict *log.Findings, copies []Copy, accepted []configdef.Loss) (lost []Range, err error) {
	l := r.Log()
	own := Copy{Name: ownName, Read: func(_ context.Context, start, end int64) (Chunk, error) { return ReadChunk(l, start, end) }}
	x := &repair{log: l, copies: append([]Copy{own}, copies...), failures: map[string]error{}, cleanedTo: math.MaxInt64}
	for _, loss := range accepted {
		if loss.Topic == r.Topic() && loss.Partition == r.Key().Partition {
			x.accepted = append(x.accepted, Range{loss.FirstOffset, loss.LastOffset + 1})
		}
	}
	if err := x.survey(ctx, verdict); err != nil {
		return nil, err
	}
	if verdict.Active {
		if err := r.Write(func() error { return l.RollPast(verdict.BaseOffset) }); err != nil {
			return nil, err
		}
	}
	base := verdict.BaseOffset
	through := verdict.BaseOffset
	if l.Config().CleanupCompact && len(copies) > 0 && (len(verdict.Damage) > 0 || verdict.OffsetsInDoubt) {
		// Replicas compact at their own pace. A piece of one in the log of another could bring back a record whose tombstone or abort
		// marker is gone there, so all that either has compacted comes from the same copy, as far as that is intact.
		base = l.Segments()[0].BaseOffset
		through = max(through, l.CleanedTo()-1, x.othersCleanedTo-1)
		inSync := slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return c.Behind })
		behind := slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return !c.Behind })
		x.copies = slices.Concat(inSync, []Copy{own}, behind)
	}
	restore, err := l.BeginRestore(base, through)
	if err != nil {
		return nil, err
	}
	defer restore.Close()
	x.lost = nil
	x.cleanedTo = math.MaxInt64
	if err := x.gather(ctx, Range{base, restore.EndOffset()}, restore.Append, restore.GiveUp); err != nil {
		return nil, err
	}
	if err := x.refusal(); err != nil {
		return nil, err
	}
	if err := restore.Finish(); err != nil {
		return nil, err
	}
	return x.lost, r.Write(func() error { return restore.Commit(x.cleanedTo) })
}

// repair is one attempt.
type repair struct {
	log      *log.Log
	copies   []Copy
	accepted []Range
	// failures has the copies that are not asked again, by name.
	failures map[string]error
	lost     []Range
	// cleanedTo is the lowest among the copies that were used, and othersCleanedTo the highest.
	cleanedTo, othersCleanedTo int64
}

// survey finds out whether the damaged parts are to be had, before a whole segment is written in vain.
func (x *repair) survey(ctx context.Context, verdict *log.Findings) error {
	for _, d := range verdict.Damage {
		if err := x.gather(ctx, Range{d.StartOffset, d.EndOffset}, func([]byte) error { return nil }, func(_, _ int64) error { return nil }); err != nil {
			return err
		}
	}
	return x.refusal()
}

// gather passes on the records of a range, and the parts of it that no copy has.
func (x *repair) gather(ctx context.Context, wanted Range, found func(records []byte) error, missing func(start, end int64) error) error {
	for next := max(wanted.StartOffset, x.log.LocalLogStartOffset()); next < wanted.EndOffset; {
		chunk, err := x.read(ctx, next, wanted.EndOffset)
		switch {
		case err != nil:
		case !chunk.Missing:
			x.cleanedTo = min(x.cleanedTo, chunk.CleanedTo)
			x.othersCleanedTo = max(x.othersCleanedTo, chunk.CleanedTo)
			err = found(chunk.Records)
		case len(x.lost) > 0 && x.lost[len(x.lost)-1].EndOffset == next:
			x.lost[len(x.lost)-1].EndOffset = chunk.NextOffset
			err = missing(next, chunk.NextOffset)
		default:
			x.lost = append(x.lost, Range{next, chunk.NextOffset})
			err = missing(next, chunk.NextOffset)
		}
		if err != nil {
			return err
		}
		next = chunk.NextOffset
	}
	return nil
}

// read returns a chunk from the first copy that has the start offset, or else what they are all missing.
func (x *repair) read(ctx context.Context, start, end int64) (Chunk, error) {
	none := Chunk{Missing: true, NextOffset: end}
	for _, c := range x.copies {
		if x.failures[c.Name] != nil {
			continue
		}
		chunk, err := c.Read(ctx, start, end)
		if err == nil && chunk.NextOffset <= start {
			err = fmt.Errorf("its answer for offset %d ends at %d", start, chunk.NextOffset)
		}
		if err == nil && c.Name != ownName {
			err = x.log.VerifyCopy(chunk.Records)
		}
		switch {
		case ctx.Err() != nil:
			return none, ctx.Err()
		case err != nil && c.Name == ownName:
			return none, err // Intact records must not count as lost because of a passing failure.
		case err != nil:
			x.failures[c.Name] = fmt.Errorf("%s: %w", c.Name, err)
		case chunk.Missing:
			none.NextOffset = min(none.NextOffset, chunk.NextOffset)
		default:
			return chunk, nil
		}
	}
	return none, nil
}

// refusal returns an error if offsets are lost that nobody has given up.
func (x *repair) refusal() error {
	refused := slices.DeleteFunc(slices.Clone(x.lost), func(lost Range) bool {
		return slices.ContainsFunc(x.accepted, func(a Range) bool { return a.StartOffset <= lost.StartOffset && lost.EndOffset <= a.EndOffset })
	})
	if len(refused) == 0 {
		return nil
	}
	var silent []error
	for _, c := range x.copies {
		silent = append(silent, x.failures[c.Name])
	}
	return &NoCopyError{Lost: refused, Silent: errors.Join(silent...)}
}
