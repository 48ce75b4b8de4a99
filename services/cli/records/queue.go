package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cli/session"
)

// This file has 'chancery consume --queue', which reads as a member of a share group. Unlike other reads, that changes something: each
// record that is fetched is locked for this member, and uses up one of its delivery attempts.

// The values of --ack.
const (
	ackAccept  = "accept"
	ackRelease = "release"
	ackReject  = "reject"
)

// queueFetchRecords is the most that one fetch from a queue takes.
const queueFetchRecords = 500

// To take no more than its limit, the client asks one node at a time. A node without jobs thus delays those that have some, so a
// fetch waits as briefly as the client allows. A queue that has had nothing for queueBusyPoll is asked with pauses instead.
const (
	queueFetchWait = 10 * time.Millisecond
	queueBusyPoll  = time.Second
	queueIdlePoll  = 50 * time.Millisecond
	queueIdlePause = 200 * time.Millisecond
)

// pollQueue waits for records or an error. The client fetches only while poll runs.
func pollQueue(ctx context.Context, poll func(context.Context) kgo.Fetches) kgo.Fetches {
	for patience := queueBusyPoll; ; patience = queueIdlePoll {
		step, cancel := context.WithTimeout(ctx, patience)
		fetches := poll(step)
		cancel()
		isEmpty := fetches.NumRecords() == 0 && errors.Is(fetches.Err(), context.DeadlineExceeded)
		if !isEmpty || lifecycle.Sleep(ctx, queueIdlePause) != nil {
			return fetches
		}
	}
}

// consumeQueue prints records as a member of a share group, and acknowledges each once it has been printed.
func consumeQueue(ctx context.Context, s *session.Session, group, ack string, topics []string, q browse.Query, out *Writer) error {
	status := map[string]kgo.AckStatus{ackAccept: kgo.AckAccept, ackRelease: kgo.AckRelease, ackReject: kgo.AckReject}[ack]
	// A record that is taken and not printed loses one of its delivery attempts, so a fetch must not go beyond the limit.
	perFetch := cmp.Or(min(q.MaxRecords, queueFetchRecords), queueFetchRecords)
	// With release there is only one fetch, which takes the whole limit, or one record. With any other limit, records are taken one by
	// one.
	if ack == ackRelease {
		perFetch = min(cmp.Or(q.MaxRecords, 1), queueFetchRecords)
	} else if q.MaxRecords > 0 {
		perFetch = 1
	}
	var refused atomic.Pointer[error]
	member, err := kgo.NewClient(append(s.Client.Opts(), kgo.ShareGroup(group), kgo.ConsumeTopics(topics...),
		kgo.ShareMaxRecords(int32(perFetch)), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(queueFetchWait),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				refused.Store(&err)
			}
		}))...)
	if err != nil {
		return err
	}
	defer member.Close()
	for printed := int64(0); q.MaxRecords == 0 || printed < q.MaxRecords; {
		fetches := pollQueue(ctx, member.PollFetches)
		err := context.Cause(ctx)
		if err == nil {
			err = fetches.Err()
		}
		if err == nil {
			err = out.writeAll(ctx, fetches, q)
		}
		if err != nil {
			status = kgo.AckRelease
		}
		member.MarkAcks(status)
		flush, cancel := s.Step(context.WithoutCancel(ctx))
		ackErr := member.FlushAcks(flush)
		cancel()
		if refused.Load() != nil {
			ackErr = *refused.Load()
		}
		if ackErr != nil {
			return errors.Join(err, fmt.Errorf("%s: the last records will be delivered again: %w", status, ackErr))
		}
		// Released records would come back at once, until they have used up their attempts.
		printed += int64(fetches.NumRecords())
		if err != nil || ack == ackRelease && printed > 0 {
			return err
		}
	}
	return nil
}
