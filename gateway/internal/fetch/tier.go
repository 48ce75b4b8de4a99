package fetch

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/trace"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// Partitions whose offset is below the local log are read from the remote tier, in parallel. A fetch waits for them for at most
// remote.fetch.max.wait.ms, and answers the late ones as empty, without an error. Their reads go on (cold_reads.go), and a later
// fetch of the connection delivers the records.
//
// While clients produce, these reads first wait for their turn (package pacer), for up to half of that time, and bring less.
//
// In the names here, "cold" means "from the remote tier".

// maxWaitWithRecords bounds the wait for a turn of a fetch that has records of other partitions already.
const maxWaitWithRecords = 50 * time.Millisecond

// readTier reads from the remote tier the partitions whose results the nodes have marked as Tiered.
func (f *fetching) readTier(ctx context.Context, maxBytes int32) {
	var cold []int
	left := int(maxBytes)
	// comesFirst means that no local records precede the first remote partition. The first remote batch may then exceed the limits, as the
	// first batch of any response may.
	comesFirst := false
	for i := range f.results {
		res := &f.results[i]
		if res.Tiered && res.Error == errcode.None {
			comesFirst = comesFirst || left == int(maxBytes)
			cold = append(cold, i)
		}
		left -= res.Records.Len()
	}
	if len(cold) == 0 {
		return
	}
	room := max(left, 0)
	if comesFirst {
		// The local partitions behind it may have filled the response. If they did so in every fetch, the remote partition would never be
		// read. So n remote partitions get at least n/(n+1) of the limit, and fit cuts the local records afterwards.
		room = max(room, int(maxBytes)-int(maxBytes)/(len(cold)+1))
	}
	longest := f.h.RemoteFetchMaxWait(f.r)
	turn := longest / 2
	if left < int(maxBytes) {
		turn = min(turn, maxWaitWithRecords)
	}
	waiting, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	began := f.h.Now()
	quota := f.r.Quota.AwaitColdRead(waiting, turn)
	plan := f.planCold(cold, room, quota)
	// Reads that end early leave their room to further partitions.
	for more := true; more; more = waiting.Err() == nil && plan.reclaim() {
		for _, p := range plan.next(comesFirst) {
			f.startCold(ctx, p, max(0, turn-f.h.Now().Sub(began)))
		}
		f.awaitCold(waiting, plan.parts, left < int(maxBytes))
	}
	f.deliverCold(ctx, plan.parts, room, comesFirst)
}

// coldPart is a partition of a fetch that is read from the remote tier.
type coldPart struct {
	// index is its place in the fetch.
	index int
	// maxBytes is its share of the fetch, and allowed what the quota leaves of that for a new read.
	maxBytes, allowed int32
	minOne            bool
	// read is nil if it is not the partition's turn.
	read *coldRead
	// resumed means that an earlier fetch started the read; arrived, that this fetch has seen it finish.
	resumed, arrived bool
}

func (f *fetching) coldPosition(i int) (kafka.TopicIDPartition, coldPosition) {
	res := &f.results[i]
	read := &f.reads[i]
	return f.key(i), coldPosition{read.FetchOffset, res.TieredEpoch, res.TieredLeaderEpoch, f.q.isolation == storage.ReadCommitted}
}

// startCold starts the read of one partition. It may outlast the fetch, so it works on copies.
func (f *fetching) startCold(ctx context.Context, p *coldPart, turn time.Duration) {
	partition, at := f.coldPosition(p.index)
	allowed := p.allowed
	h := f.h
	reads := &f.conn.coldReads
	account := f.r.Conn.Memory
	local := f.results[p.index]
	req := &tieringv1.ReadRequest{
		TopicId: partition.TopicID[:], Partition: partition.Partition, FetchOffset: at.offset, Epoch: at.epoch, LeaderEpoch: at.leaderEpoch,
		MaxBytes: p.maxBytes, MinOne: p.minOne, LimitOffset: local.LocalLogStart, ReadCommitted: at.readCommitted, Timed: f.r.Trace != nil,
		MaxFirstBatchBytes: max(p.maxBytes, memory.OrdinaryBatchBytes),
	}
	read := &coldRead{
		partition: partition, position: at, maxBytes: allowed, began: h.Now(), localStart: local.LocalLogStart,
		committedEnd: min(local.LocalLogStart, local.LastStableOffset), localAborted: local.AbortedTransactions,
	}
	p.read = read
	owner := f.r.Conn.Tenant
	reads.start(ctx, read, func(ctx context.Context) (*storagerpc.TierRead, error) {
		// The tenant's turn includes the pacer's wait, because the pacer may be the bottleneck.
		tenantsTurn := h.Turns.Store().Wait(ctx, fairqueue.Request{Tenant: owner, Path: fairqueue.StorePath(), Bytes: int64(allowed)})
		var moved int
		defer func() { tenantsTurn.End(int64(moved)) }()
		req.NoReadAhead = tenantsTurn.Contended
		paced := h.Now()
		granted := h.Pacer.Wait(ctx, int(tenantsTurn.Bytes), turn)
		if granted == 0 {
			return nil, nil
		}
		// If the pacer has granted less than the partition's share, the first batch is returned even if it exceeds the grant.
		// MaxFirstBatchBytes still bounds it.
		req.MaxBytes, req.MinOne = int32(granted), req.GetMinOne() || granted < int(req.GetMaxBytes())
		called := h.Now()
		arrived := h.Load.AwaitTier(owner, called)
		got, err := reads.limiter.Read(ctx, h.tiering, req)
		arrived()
		if err == nil {
			call := load.Call{Tenant: owner, Bytes: got.Records.Len(), Began: called, Ended: h.Now()}
			if called.Sub(paced) < call.Ended.Sub(called) { // Otherwise the backlog is the pacer's, and not the store's.
				call.Began = called.Add(-tenantsTurn.Waited)
			}
			h.Load.ReadFromTier(call)
		}
		// Tiering has withheld a large first batch and named its size. Reserve that much memory, and ask again.
		if err == nil && got.WithheldBytes > 0 {
			read.room = account.ReserveAhead(ctx, got.WithheldBytes)
			if read.room != nil {
				req.MaxFirstBatchBytes = got.WithheldBytes
				got, err = reads.limiter.Read(ctx, h.tiering, req)
			}
		}
		if err != nil {
			h.Pacer.Settle(granted, 0)
			return nil, err
		}
		moved = got.Records.Len()
		h.Pacer.Settle(granted, moved)
		return got, nil
	})
}

// awaitCold waits for the reads that this fetch has started. It waits for a read that an earlier fetch has started only while the response
// has no records, so that one slow read does not delay the other partitions again and again.
func (f *fetching) awaitCold(ctx context.Context, parts []coldPart, hasRecords bool) {
	called := f.r.Trace.Now()
	for {
		progress := f.conn.coldReads.nextProgress()
		var awaitsNew, awaitsResumed bool
		for i := range parts {
			switch p := &parts[i]; {
			case p.read == nil, p.arrived:
			case p.read.finished.Load():
				p.arrived = true
				hasRecords = hasRecords || p.read.bytes > 0
				if got := p.read.result.Load(); got != nil || p.read.err != nil {
					f.traceColdRead(called, p.index, got, p.read.err)
				}
			case ctx.Err() != nil:
				f.traceColdRead(called, p.index, nil, ctx.Err())
			case p.resumed:
				awaitsResumed = true
			default:
				awaitsNew = true
			}
		}
		mustWait := awaitsNew || (awaitsResumed && !hasRecords)
		if !mustWait {
			return
		}
		select {
		case <-progress:
		case <-ctx.Done():
		}
	}
}

// deliverCold puts the finished reads into the response, within room bytes, and leaves the others for a later fetch. If no local
// records come before them, the first records are delivered whatever their size.
func (f *fetching) deliverCold(ctx context.Context, parts []coldPart, room int, comesFirst bool) {
	var later []*coldRead
	for i := range parts {
		p := &parts[i]
		if p.read == nil {
			continue
		}
		f.noteLateTier(p)
		f.results[p.index].AbortedTransactions = nil // The read has its own copy of those of the local log.
		// The size may be read only after the read has arrived.
		if !p.arrived || (!comesFirst && p.read.bytes > max(0, min(room, int(f.reads[p.index].MaxBytes)))) {
			later = append(later, p.read)
			continue
		}
		size := p.read.bytes
		room -= size
		comesFirst = comesFirst && size == 0
		res := &f.results[p.index]
		got := p.read.result.Swap(nil)
		if got != nil || p.read.err != nil { // Otherwise the pacer has refused the read, and the partition keeps its turn.
			f.conn.coldReads.served(p.read.partition)
		}
		if p.read.room != nil {
			f.r.Records.TakeOver(p.read.room)
		}
		p.read.drop()
		switch {
		case p.read.fault != "":
			panic(p.read.fault) //nolint:forbidigo // the read has panicked, and here that costs one connection
		case p.read.err != nil:
			f.coldFailed(p.index, p.read.err)
		case got == nil: // The pacer has refused the read.
		case size == recordbatch.HeaderSize && got.EndOffset == res.LocalLogStart && f.readAfterGap(ctx, p.index, p.maxBytes, p.minOne):
			got.Records.Release()
		default:
			if p.read.position.readCommitted {
				got.Truncate(p.read.committedEnd)
				res.AbortedTransactions = mergeAborted(got, p.read.localAborted)
			}
			res.Records = got.Records
			f.h.Load.DeliveredFromTier(f.image.Topic(f.places[p.index].topic.ID), f.reads[p.index].Partition, res.Records.Len())
			f.r.Quota.Charge(f.h.Now(), throttle.ColdRead, int64(res.Records.Len()))
		}
	}
	f.conn.coldReads.keep(later, f.h.maxBytes, f.r.Conn.Memory)
}

// readAfterGap answers a partition with the first local records, if there are any, when the remote tier has only an empty batch up
// to the local log. kafka-go does not advance past a response without a record.
func (f *fetching) readAfterGap(ctx context.Context, i int, maxBytes int32, minOne bool) bool {
	p := f.position(i)
	p.FetchOffset = f.results[i].LocalLogStart
	p.LastFetchedEpoch = -1
	if !f.readsInZone() {
		p.Rack = "" // the replica has been chosen
	}
	got, err := f.fetchFrom(ctx, p.Source, []storage.FetchPartition{p.FetchPartition}, 0, maxBytes)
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

// mergeAborted returns the aborted transactions of a remote read, together with those whose markers are in the local log and that began
// before the end of the records read.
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
func (f *fetching) coldFailed(i int, err error) {
	res := &f.results[i]
	switch code := errcode.Of(err); code {
	case errcode.OffsetOutOfRange:
		*res = failedResult(code)
	case errcode.RequestTimedOut:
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
	hasHealthy := failed < len(f.results) || (f.watch != nil && failed < f.session.Size) // A session may have parked partitions.
	if hasHealthy {
		delay = min(delay, f.h.RemoteFetchMaxWait(f.r))
	}
	_ = lifecycle.Sleep(ctx, delay) // the response is the same if the wait is cut short
}

// traceColdRead notes the read of a partition from the remote tier. Such a fetch has records, so it is no long poll.
func (f *fetching) traceColdRead(began time.Time, i int, got *storagerpc.TierRead, err error) {
	if f.r.Trace == nil {
		return
	}
	call := trace.Call{Service: trace.Tiering, Topic: f.places[i].topic.Name, Partition: f.reads[i].Partition, Err: err}
	if err == nil {
		call.Timing = got.Timing
	}
	f.r.Trace.Add(began, call)
	f.r.Trace.ExpectWait(0)
}
