package compare

import (
	"context"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

const (
	// verifyBytes is how much is read from each side at a time.
	verifyBytes = 1 << 20
	// copyPatience is how long the source's last records may take to arrive.
	copyPatience = 1200 * time.Millisecond
)

// Verify compares a range until it is done, the logs differ, or the context ends. An end of the context is no error: the
// position says what is left.
func (p *Pair) Verify(ctx context.Context, at report.Position) report.Check {
	check := report.Check{Position: at}
	err := p.retryAfterDeletions(ctx, func() error { return p.verify(ctx, &check) })
	if err != nil && ctx.Err() == nil {
		check.Error = err.Error()
	}
	return check
}

func isDone(c *report.Check) bool { return c.Offset == c.EndOffset && c.Difference+c.Error == "" }

func (p *Pair) verify(ctx context.Context, c *report.Check) (err error) {
	// The local start is read before the source's. A mirror's start follows the source's, so in the other order it could seem to be ahead.
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return err
	}
	start, end, err := p.Source.Bounds(ctx)
	if err != nil {
		return err
	}
	copied := log.GetHighWatermark()
	if c.EndOffset < 0 {
		c.EndOffset = max(copied, end)
	}
	before := *c
	c.Offset = min(max(c.Offset, min(start, log.GetStartOffset())), c.EndOffset)
	skippedTo := c.Offset
	skipTo := func(offset int64) {
		offset = min(offset, c.EndOffset)
		if offset > c.Offset {
			c.Uncompared += offset - c.Offset
			c.Offset = offset
			skippedTo = offset
		}
	}
	// A try that fails after it has only skipped deleted offsets is undone. Otherwise a command would chase a moving log start until nothing is
	// left to compare. Nor does a try skip beyond the start to get ahead, since the deletions may stop before they reach the skipped offsets.
	defer func() {
		if err != nil && c.Offset == skippedTo {
			*c = before
		}
	}()
	skipTo(max(start, min(p.SkippedBelow, log.GetStartOffset())))
	if first := min(log.GetStartOffset(), c.EndOffset); c.Offset < min(first, end) {
		_, there := p.cursors(1)
		b, err := there.from(ctx, c.Offset)
		if err != nil {
			return err
		}
		if b != nil && recordbatch.Header(b).BaseOffset() < first {
			c.Difference = fmt.Sprintf("the source has older records, and this log starts at offset %d", log.GetStartOffset())
			return nil
		}
	}
	skipTo(log.GetStartOffset())
	if err := p.verifyTo(ctx, c, min(copied, c.EndOffset), end); err != nil || c.Difference != "" || c.Offset == c.EndOffset {
		return err
	}
	patience, cancel := context.WithTimeout(ctx, copyPatience)
	defer cancel()
	reached, err := p.awaitCopy(patience, c.EndOffset)
	switch {
	case err == nil:
		return p.verifyTo(ctx, c, c.EndOffset, end)
	case ctx.Err() != nil || patience.Err() == nil:
		return err
	case reached <= copied: // Otherwise the next report goes on.
		c.Difference = fmt.Sprintf("the source goes on to offset %d, and this log ends at %d", c.EndOffset, copied)
	}
	return nil
}

// verifyTo compares the batches below an offset that the local log has reached.
func (p *Pair) verifyTo(ctx context.Context, c *report.Check, to, sourceEnd int64) error {
	here, there := p.cursors(verifyBytes)
	for counted := int64(-1); c.Offset < to; {
		if c.Offset >= sourceEnd {
			c.Difference = fmt.Sprintf("the source ends at offset %d, and this log goes on to %d", sourceEnd, to)
			return nil
		}
		a, b, err := both(ctx, here, there, c.Offset)
		if err != nil {
			return err
		}
		s, err := p.compareSpan(a, b, c.Offset, min(to, sourceEnd))
		if err != nil {
			return err
		}
		c.Offset = s.end
		c.Uncompared += s.uncompared
		c.Difference = s.difference
		c.KeysLeft = c.KeysLeft || (s.uncompared > 0 && (p.LocalCompacts || p.SourceCompacts))
		if s.difference != "" {
			return nil
		}
		// A local batch can take several spans. Its checksum is checked, and it is counted, only once.
		if !s.equal || recordbatch.Header(a).BaseOffset() == counted {
			continue
		}
		counted = recordbatch.Header(a).BaseOffset()
		if !recordbatch.CheckCRC(a) {
			c.Offset = counted
			c.Difference = "the batch does not match its checksum"
			return nil
		}
		c.Batches++
		c.Bytes += int64(len(a))
	}
	return nil
}
