// Package refill completes the replicas of a topic that has ceased to be tiered: it fetches the records that they had skipped.
//
// It owns the choice of where such a log starts. It must never give up a record that any replica has locally, or that is
// within local retention.
package refill

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
	"chancery.example/chancery.git/storaged/internal/space"
)

// ErrNoCopy means that all copies have answered, and none has the next record. For a follower, the leader is not complete yet.
var ErrNoCopy = errors.New("no copy has it")

// Fill copies a replica's history from the first copies that have it.
func Fill(ctx context.Context, r *replica.Replica, copies []scrub.Copy) error {
	l := r.Log()
	refill, err := l.BeginRefill()
	if err != nil {
		return err
	}
	defer refill.Close()
	start := l.LogStartOffset()
	if start >= refill.EndOffset() {
		return nil
	}
	err = each(ctx, l, copies, start, refill.EndOffset(), func(_ int64, records []byte) error {
		if r.SpaceLevel() != space.Normal {
			return errors.New("the log directory is short of space")
		}
		return refill.Append(records)
	})
	if err != nil {
		return err
	}
	if err := refill.Finish(); err != nil {
		return err
	}
	return r.AddHistory(refill)
}

// each passes on the checked records of a range in chunks, with the offset at which each was asked for.
func each(ctx context.Context, l *log.Log, copies []scrub.Copy, start, end int64, take func(offset int64, records []byte) error) error {
	for start < end {
		chunk, from, err := read(ctx, l, copies, start, end)
		if err != nil {
			return fmt.Errorf("read offset %d: %w", start, err)
		}
		if err := take(start, chunk.Records); err != nil {
			return err
		}
		// The same copy is asked first next time, so that one that does not answer costs its timeout only once.
		copies = append(append([]scrub.Copy{}, copies[from:]...), copies[:from]...)
		start = chunk.NextOffset
	}
	return nil
}

func read(ctx context.Context, l *log.Log, copies []scrub.Copy, start, end int64) (chunk scrub.Chunk, from int, err error) {
	var failures []error
	for i, c := range copies {
		chunk, err := c.Read(ctx, start, end)
		if err == nil && (chunk.Missing || chunk.NextOffset <= start) {
			continue
		}
		if err == nil {
			err = l.VerifyCopy(chunk.Records)
		}
		if err == nil {
			return chunk, i, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", c.Name, err))
	}
	if len(failures) == 0 {
		return chunk, 0, ErrNoCopy
	}
	return chunk, 0, errors.Join(failures...)
}
