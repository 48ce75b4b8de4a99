package handler

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/trace"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// maxTimestamp asks ListOffsets for the record with the largest timestamp.
const maxTimestamp = -3

// searchTier looks for records by time in the remote part of logs: what is found there comes before what the leader has found
// in its local part.
func (h *Handlers) searchTier(ctx context.Context, r *Request, req *kmsg.ListOffsetsRequest, calls []offsetCall) {
	var cold []*offsetCall
	for i := range calls {
		res := calls[i].result
		code := calls[i].code
		byTime := res.GetSearchTier() && (code == errcode.None || code == errcode.OffsetNotAvailable)
		largest := calls[i].asked.Timestamp == maxTimestamp && code == errcode.None && res.GetLocalLogStartOffset() > res.GetLogStartOffset()
		if byTime || largest {
			cold = append(cold, &calls[i])
		}
	}
	if len(cold) == 0 {
		return
	}
	timeout := configdef.RemoteListOffsetsRequestTimeoutMs.Duration(h.NodeConfig(h.Image(), r))
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		timeout = time.Duration(req.TimeoutMillis) * time.Millisecond
	}
	turn := h.RemoteFetchMaxWait(r) / 2
	began := h.Now()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	workers.Each(len(cold), maxFanOut, func(k int) {
		c := cold[k]
		res := cold[k].result
		q := &tieringv1.FindOffsetRequest{
			TopicId: res.GetTopicId(), Partition: res.GetPartition(), TimestampMs: c.asked.Timestamp, LeaderEpoch: res.GetCurrentLeaderEpoch(),
			LogStartOffset: res.GetLogStartOffset(), LocalLogStartOffset: res.GetLocalLogStartOffset(),
		}
		if q.TimestampMs == maxTimestamp {
			// Not paced: the segments' metadata answers it, unless the newest record is remote.
			q.TimestampMs = math.MaxInt64
			q.MaxTimestampAtLeastMs = new(res.GetTimestamp())
		} else {
			h.awaitTurn(ctx, turn)
		}
		called := r.Trace.Now()
		found, err := h.Tiering.FindOffset(ctx, q)
		r.Trace.Add(called, trace.Call{Service: trace.Tiering, Topic: c.topic, Partition: q.GetPartition(), Err: err})
		switch {
		case err != nil:
			h.Logger.Debug("cannot search the remote tier", "topic", c.topic, "partition", c.partition, "error", err)
			code := errcode.Of(err)
			if ctx.Err() != nil {
				code = errcode.RequestTimedOut
			}
			c.answer(code)
		case found.GetFound():
			res.Offset = found.GetOffset()
			res.Timestamp = found.GetTimestampMs()
			res.LeaderEpoch = found.GetLeaderEpoch()
			c.answer(errcode.None)
		}
	})
	r.Waited += h.Now().Sub(began)
}

// lookUpBytes is what a lookup by time counts for among cold reads: the records between two entries of an index, which it searches.
// None of them pass the gateway, and the fetch that follows is charged for those that it reads.
const lookUpBytes = 4 << 10

// awaitTurn waits until a lookup in the remote tier may begin while clients produce, or the context ends.
func (h *Handlers) awaitTurn(ctx context.Context, turn time.Duration) {
	for ctx.Err() == nil {
		if granted := h.Pacer.Wait(ctx, lookUpBytes, turn); granted > 0 {
			h.Pacer.Settle(granted, granted)
			return
		}
	}
}
