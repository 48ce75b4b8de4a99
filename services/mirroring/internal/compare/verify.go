package compare

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/report"
)

// verifyBytes is how much is read from each side at a time.
const verifyBytes = 1 << 20

// Verify compares a range until it is done, the logs differ, or the context ends. An end of the context is no error once the
// position has moved.
func (p *Pair) Verify(ctx context.Context, at report.Position) report.Check {
	check := report.Check{Position: at}
	err := p.verify(ctx, &check)
	if errors.Is(err, errcode.OffsetOutOfRange.Err()) { // Retention has moved a start meanwhile.
		err = p.verify(ctx, &check)
	}
	if err != nil && (ctx.Err() == nil || check.Offset == at.Offset) {
		check.Error = err.Error()
	}
	return check
}

func (p *Pair) verify(ctx context.Context, c *report.Check) error {
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return err
	}
	if c.EndOffset < 0 {
		c.EndOffset = log.GetHighWatermark()
	}
	if c.EndOffset > log.GetHighWatermark() {
		return fmt.Errorf("the local log ends at offset %d, before %d", log.GetHighWatermark(), c.EndOffset)
	}
	start, end, err := p.Source.Bounds(ctx)
	if err != nil {
		return err
	}
	c.Offset = min(max(c.Offset, min(start, log.GetStartOffset())), c.EndOffset)
	if both := min(max(start, log.GetStartOffset()), c.EndOffset); both > c.Offset {
		c.Uncompared, c.Offset = c.Uncompared+both-c.Offset, both
	}
	here, there := p.cursors(verifyBytes)
	for c.Offset < c.EndOffset {
		if c.Offset >= end {
			c.Difference = fmt.Sprintf("the source ends at offset %d, and this log goes on to %d", end, c.EndOffset)
			return nil
		}
		a, err := here.from(ctx, c.Offset)
		if err != nil {
			return err
		}
		b, err := there.from(ctx, c.Offset)
		if err != nil {
			return err
		}
		s, err := p.compareSpan(a, b, c.Offset, min(c.EndOffset, end))
		if err != nil {
			return err
		}
		c.Offset, c.Uncompared, c.Difference = s.end, c.Uncompared+s.uncompared, s.difference
		if s.difference != "" {
			return nil
		}
		if s.equal && !recordbatch.CheckCRC(a) {
			c.Offset, c.Difference = recordbatch.Header(a).BaseOffset(), "the batch does not match its checksum"
			return nil
		}
		if s.equal {
			c.Batches, c.Bytes = c.Batches+1, c.Bytes+int64(len(a))
		}
	}
	return nil
}
