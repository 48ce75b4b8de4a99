package handler

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/throttle"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/storagerpc"
)

// Partitions whose offset is below the local log are read from the remote tier, all in parallel, for at most
// remote.fetch.max.wait.ms. What has not come by then is answered as empty, without an error: what was asked for is still
// being read into the cache, where the client's next fetch finds it.
//
// While clients produce these reads wait for their turn first (package pacer), for up to half of that time, and bring less.

// maxWaitWithRecords bounds the wait for a turn of a fetch that has records of other partitions already.
const maxWaitWithRecords = 50 * time.Millisecond

// readTier reads the partitions that the nodes have marked.
func (f *fetching) readTier(ctx context.Context, maxBytes int32) {
	var cold []int
	left, leads := int(maxBytes), false
	for i := range f.results {
		res := &f.results[i]
		if res.Tiered && res.Error == errcode.None {
			leads = leads || left == int(maxBytes)
			cold = append(cold, i)
		}
		left -= res.Records.Len()
	}
	if len(cold) == 0 {
		return
	}
	share := int32(max(left, 0) / len(cold))
	if leads {
		// Partitions take turns to be the first: if the local ones behind it took everything each time, it would never be read.
		share = max(share, maxBytes/int32(len(cold)+1))
	}
	longest := f.h.remoteFetchMaxWait(f.r)
	turn := longest / 2
	if left < int(maxBytes) {
		turn = min(turn, maxWaitWithRecords)
	}
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	var wg sync.WaitGroup
	began := f.h.Now()
	quota, first := f.r.Quota.AwaitColdRead(ctx, turn), 0
	if quota < math.MaxInt32 {
		// The quota may not reach to the last partition, and none must starve.
		first, turn = rand.IntN(len(cold)), max(0, turn-f.h.Now().Sub(began))
	}
	for k := 0; k < len(cold) && quota > 0; k++ {
		n := (first + k) % len(cold)
		if share <= 0 && n > 0 {
			continue
		}
		i := cold[n]
		size := max(1, min(share, f.reads[i].MaxBytes))
		allowed := min(size, quota)
		quota -= allowed
		// As for local reads, the first partition gives something even if it is more than was asked for.
		read := func() { f.readCold(ctx, i, size, allowed, leads && n == 0, turn) }
		if len(cold) == 1 {
			read()
			return
		}
		wg.Go(read)
	}
	wg.Wait()
}

// remoteFetchMaxWait bounds how long a fetch waits for the remote tier; it may be altered while the gateway runs.
func (h *Handlers) remoteFetchMaxWait(r *Request) time.Duration {
	return h.nodeConfig(h.Image(), r).Duration("remote.fetch.max.wait.ms")
}

// readCold reads one partition, when it is its turn.
func (f *fetching) readCold(ctx context.Context, i int, maxBytes, allowed int32, minOne bool, turn time.Duration) {
	res, read := &f.results[i], &f.reads[i]
	id := f.places[i].topic.ID
	local := res.AbortedTransactions
	res.AbortedTransactions = nil
	granted := f.h.Pacer.Wait(ctx, int(allowed), turn)
	if granted == 0 {
		return
	}
	less := granted < int(maxBytes)
	called := f.r.Trace.Now()
	got, err := f.h.Tiering.Read(ctx, &tieringv1.ReadRequest{
		TopicId: id[:], Partition: read.Partition, FetchOffset: read.FetchOffset, Epoch: res.TieredEpoch, LeaderEpoch: res.TieredLeaderEpoch,
		MaxBytes: int32(granted), LimitOffset: res.LocalLogStart, Timed: f.r.Trace != nil,
		// What is larger than a turn, but not than what was asked for, comes all the same.
		MinOne: minOne || less, ReadCommitted: f.q.isolation == storage.ReadCommitted,
	})
	f.traceColdRead(called, i, got, err)
	if err != nil {
		f.h.Pacer.Settle(granted, 0)
		f.coldFailed(ctx, i, err)
		return
	}
	f.h.Pacer.Settle(granted, got.Records.Len())
	if got.Records.Len() == recordbatch.HeaderSize && got.EndOffset == res.LocalLogStart && f.readAfterGap(ctx, i, maxBytes, minOne) {
		got.Records.Release()
		return
	}
	if got.Records.Len() > int(maxBytes) && !minOne {
		got.Records.Release()
		return
	}
	if f.q.isolation == storage.ReadCommitted {
		// The replica has named the aborted transactions only up to here. A lagging follower may not have a marker yet, and an
		// older tiering instance ignores LimitOffset.
		got.Truncate(min(res.LocalLogStart, res.LastStableOffset))
		res.AbortedTransactions = mergeAborted(got, local)
	}
	res.Records = got.Records
	f.r.Quota.Charge(f.h.Now(), throttle.ColdRead, int64(res.Records.Len()))
}

// readAfterGap answers a partition with the first local records, if there are any, when the remote tier has only an empty batch up
// to the local log. kafka-go does not advance past a response without a record.
func (f *fetching) readAfterGap(ctx context.Context, i int, maxBytes int32, minOne bool) bool {
	q := *f.q
	q.rack = "" // the replica has been chosen
	one := fetching{h: f.h, r: f.r, q: &q, imageOffset: f.imageOffset, reads: slices.Clone(f.reads[i : i+1]), places: f.places[i : i+1]}
	one.reads[0].FetchOffset, one.reads[0].LastFetchedEpoch = f.results[i].LocalLogStart, -1
	got, err := one.fetchFrom(ctx, f.places[i].node, 0, 0, maxBytes)
	defer got.Release()
	if err != nil || len(got.Partitions) != 1 || got.Partitions[0].Records.Len() == 0 {
		return false
	}
	if local := &got.Partitions[0]; minOne || local.Records.Len() <= int(maxBytes) {
		f.results[i] = *local
		local.Records = storage.Records{}
	}
	return true
}

// mergeAborted puts the transactions that ended in the remote part, and those that ended in the local one, together, as far as
// they began before the records' end.
func mergeAborted(got *storagerpc.TierRead, local []storage.AbortedTransaction) []storage.AbortedTransaction {
	out := got.AbortedTransactions
	for _, a := range local {
		if a.FirstOffset < got.EndOffset && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// coldFailed answers a partition that could not be read. A timeout or a missing owner is not an error.
func (f *fetching) coldFailed(ctx context.Context, i int, err error) {
	res := &f.results[i]
	switch code := errcode.Of(err); {
	case code == errcode.OffsetOutOfRange:
		*res = failedResult(code)
	case ctx.Err() != nil, code == errcode.RequestTimedOut:
		f.h.Logger.Debug("a read from the remote tier takes longer", "partition", f.reads[i].Partition, "error", err)
	default:
		// The tiering instance logs the cause, once for each segment.
		if code != errcode.UnknownServerError {
			code = errcode.KafkaStorageError
		}
		*res = failedResult(code)
		res.Tiered = true
	}
}

// holdFailedColdReads delays a response that has nothing but failed remote reads until the fetch's deadline, because clients
// retry at once. Healthy partitions in the same fetch wait for remote.fetch.max.wait.ms at most.
func (f *fetching) holdFailedColdReads(ctx context.Context, deadline time.Time) {
	failed := 0
	for i := range f.results {
		switch res := &f.results[i]; {
		case res.Tiered && res.Error != errcode.None:
			failed++
		case res.Error != errcode.None, res.Records.Len() > 0:
			return
		}
	}
	if failed == 0 {
		return
	}
	delay := deadline.Sub(f.h.Now())
	if failed < len(f.results) || f.watch != nil && failed < f.session.Size {
		delay = min(delay, f.h.remoteFetchMaxWait(f.r))
	}
	_ = lifecycle.Sleep(ctx, delay) // the response is the same if the wait is cut short
}
