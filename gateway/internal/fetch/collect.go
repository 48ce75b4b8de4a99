package fetch

import (
	"context"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A fetch waits only at the gateway's tails (package tail): its copies of the logs' ends, which all readers share. What they cannot
// answer is read from the nodes, without a wait. So a thousand waiting consumers cost a node one poll, and hold no records.

// progress is how far a fetch has come with a partition.
type progress struct {
	// read means that the result is from a read of the node, and not from a tail.
	read bool
	// idle means that the partition is parked: it has been read to its end, and later fetches of the session skip it (watch.go).
	idle bool
	// checked means that the node's result was too little. The fetch then waits at end, and only counts the skippedBytes before it.
	checked      bool
	end          int64
	skippedBytes int
}

// collect finds the results of all partitions that have a node.
func (f *fetching) collect(ctx context.Context, wait time.Duration, minBytes, maxBytes int32) {
	for i := range f.places {
		f.places[i].progress = progress{}
		if f.places[i].node != noNode {
			f.results[i] = failedResult(errcode.None)
		}
	}
	deadline := time.Now().Add(wait)
	reads := 0
	for {
		f.watch.Changed(f.wake)
		tailBytes, notInTails := f.look()
		readBytes := f.recordBytes()
		left := time.Until(deadline)
		waitIsOver := left <= 0 || minBytes <= 0 || ctx.Err() != nil

		// 1. Read from the nodes what the tails lack.
		if len(notInTails) > 0 {
			reads++
			if reads > 2 && !waitIsOver {
				// The node may answer a read and refuse the poll, while one of us lacks metadata.
				_ = lifecycle.Sleep(ctx, inbound.MinLeaderRetry)
			}
			f.watch.Confirm(waitIsOver) // Step 3 then needs no round trip of its own.
			keptForTails := min(tailBytes, int(maxBytes)/2)
			f.readNodes(ctx, notInTails, left, int(maxBytes)-readBytes-keptForTails)
			continue
		}

		// 2. Wait for the client's minimum.
		if !waitIsOver && !f.enough(int(minBytes), tailBytes) {
			if moved := f.moveToTails(readBytes+tailBytes > 0); !moved {
				f.watch.Await(ctx, int(minBytes)-tailBytes, deadline)
			}
			continue
		}

		// 3. A tail may be behind its log, so its node confirms it before the answer. Without records, or at the end of the wait, that
		// holds for all tails: the answer then says that there is nothing more.
		if !f.watch.Confirm(waitIsOver || readBytes+tailBytes == 0) {
			<-f.watch.Progress()
			continue
		}
		// The confirming poll may have come since this round began, with changes to partitions that are still parked.
		f.watch.Changed(f.wake)
		f.takeTails(ctx, int(maxBytes)-readBytes)
		return
	}
}

// tailPosition returns where a partition is looked at, and whether the fetch also wants records before that.
func (f *fetching) tailPosition(i int) (p tail.Position, skips bool) {
	at := &f.places[i]
	p = f.position(i)
	p.Checked = at.checked
	if !at.checked || at.end <= p.FetchOffset {
		return p, false
	}
	p.FetchOffset = at.end
	p.LastFetchedEpoch = -1
	p.MaxBytes -= int32(at.skippedBytes)
	return p, true
}

// look returns how many bytes are there for the partitions in the tails, and which must be asked of their nodes.
func (f *fetching) look() (bytes int, notInTails []int) {
	for i := range f.places {
		at := &f.places[i]
		if at.node == noNode || at.read {
			continue
		}
		p, _ := f.tailPosition(i)
		n, inTail := f.watch.Look(&p)
		if inTail && f.reservedFor == nil {
			bytes += at.skippedBytes + n
		} else {
			notInTails = append(notInTails, i)
		}
	}
	return bytes, notInTails
}

// moveToTails gives up the nodes' own results, because a fetch that waits must hold no records. It reports whether there were any.
func (f *fetching) moveToTails(hasRecords bool) (moved bool) {
	for i := range f.places {
		if at, res := &f.places[i], &f.results[i]; at.read {
			moved = true
			at.progress = progress{checked: true, end: f.readableEnd(res)}
			if hasRecords {
				at.skippedBytes = f.availableBytes(i)
			}
		}
	}
	if moved {
		f.release()
		f.r.Records.Settle(0)
	}
	return moved
}

// takeTails adds the remaining results, with up to left bytes. Only the first partition with records may exceed that.
func (f *fetching) takeTails(ctx context.Context, left int) {
	var notInTails []int
	first := true
	for i := range f.places {
		at := &f.places[i]
		res := &f.results[i]
		if at.node != noNode && !at.read {
			if !f.takeTail(i, min(left, int(f.reads[i].MaxBytes)), first) {
				notInTails = append(notInTails, i)
			}
			left -= res.Records.Len()
		}
		first = first && res.Records.Len() == 0
	}
	if len(notInTails) > 0 {
		f.readNodes(ctx, notInTails, 0, left)
	}
}

// takeTail reports false if the node must be asked after all.
func (f *fetching) takeTail(i, maxBytes int, minOne bool) bool {
	p, skips := f.tailPosition(i)
	if skips {
		return false
	}
	res, ok := f.watch.Take(&p, maxBytes, minOne)
	if !ok {
		return false
	}
	// Each response is charged in full, because it keeps the records after the tail has let go of them.
	if n := res.Records.Buffers.Len(); n > 0 && !f.r.Records.Grow(0, n) {
		f.noteUnsent(i, n)
		res.Records.Release()
		res.WithheldBytes = int32(n)
	}
	f.takeResult(i, &res)
	if at := &f.places[i]; f.parks() && f.watch.Park(&p) {
		at.idle = true
		f.watch.topics[at.topic.ID] = at.topic
	}
	return true
}
