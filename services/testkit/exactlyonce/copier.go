package exactlyonce

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrAborted means that a result could not be written, and that its transaction was aborted. The session can go on.
var ErrAborted = errors.New("the transaction was aborted")

// Copier is one member of the group that copies the input.
type Copier struct {
	// Session needs kgo.ManualPartitioner.
	Session *kgo.GroupTransactSession
	Output  string
	// FanOut, if set, is the number of the output's partitions that each get every result. Otherwise a result goes to the partition
	// that has its input's number.
	FanOut int32
	// AbortEvery, if set, makes the copier abort one transaction in so many. The session then reads those inputs again.
	AbortEvery int

	transactions int
}

// Copy writes the results of the records that the session has just polled, in one transaction.
func (c *Copier) Copy(ctx context.Context, records []*kgo.Record) (isCommitted bool, err error) {
	var results []*kgo.Record
	for _, r := range records {
		value := fmt.Appendf(nil, "%d %d %-100s", r.Partition, r.Offset, r.Value) // The blanks make it worth compressing.
		if c.FanOut == 0 {
			results = append(results, &kgo.Record{Topic: c.Output, Partition: r.Partition, Value: value})
		}
		for partition := range c.FanOut {
			results = append(results, &kgo.Record{Topic: c.Output, Partition: partition, Value: value})
		}
	}
	c.transactions++
	isAbortDue := c.AbortEvery > 0 && c.transactions%c.AbortEvery == 0
	return Transact(ctx, c.Session, kgo.TransactionEndTry(!isAbortDue), results...)
}

// Transact writes records in one transaction with the session's offsets. A session whose group has rebalanced meanwhile aborts
// instead of committing, which is no error.
func Transact(ctx context.Context, session *kgo.GroupTransactSession, end kgo.TransactionEndTry, records ...*kgo.Record) (isCommitted bool, err error) {
	if err := session.Begin(); err != nil {
		return false, fmt.Errorf("begin a transaction: %w", err)
	}
	writeErr := session.ProduceSync(ctx, records...).FirstErr()
	if writeErr != nil {
		end = kgo.TryAbort
	}
	isCommitted, err = session.End(ctx, end)
	switch {
	case err != nil:
		return false, errors.Join(writeErr, fmt.Errorf("end a transaction: %w", err))
	case writeErr != nil:
		return false, fmt.Errorf("%w: %w", ErrAborted, writeErr)
	}
	return isCommitted, nil
}
