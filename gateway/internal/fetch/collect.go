package fetch

import (
	"context"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A fetch waits only at the gateway's tails (package tail). What they cannot answer is read from the nodes without a wait.

// progress is how far a fetch has come with a partition.
type progress struct {
	// read means that the result is the node's own, and idle that the partition is parked.
	read, idle bool
	// checked means that the node's result was too little. The fetch then waits at its end, and only counts what came before.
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
	for reads := 0; ; {
		f.watch.Changed(f.wake)
		shared, outside := f.look()
		own := f.recordBytes()
		left := time.Until(deadline)
		over := left <= 0 || minBytes <= 0 || ctx.Err() != nil
		switch {
		case len(outside) > 0:
			reads++
			if reads > 2 && !over {
				// The node may answer a read and refuse the poll, while one of us lacks metadata.
				_ = lifecycle.Sleep(ctx, inbound.MinLeaderRetry)
			}
			f.watch.Confirm(over) // in the same round trip
			f.readNodes(ctx, outside, left, int(maxBytes)-own-min(shared, int(maxBytes)/2))
		case !over && !f.enough(int(minBytes), shared):
			if !f.moveToTails(own+shared > 0) {
				f.watch.Await(ctx, int(minBytes)-shared, deadline)
			}
		case f.watch.Confirm(over || own+shared == 0):
			// The confirming poll may have come since this round began, with changes to partitions that are still parked.
			f.watch.Changed(f.wake)
			f.takeTails(ctx, int(maxBytes)-own)
			return
		default:
			<-f.watch.Progress()
		}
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
	p.MaxBytes = p.MaxBytes - int32(at.skippedBytes)
	return p, true
}

// look returns how many bytes are there for the partitions in the tails, and which must be asked of their nodes.
func (f *fetching) look() (bytes int, outside []int) {
	for i := range f.places {
		if at := &f.places[i]; at.node != noNode && !at.read {
			p, _ := f.tailPosition(i)
			if n, ok := f.watch.Look(&p); ok && f.owed == nil {
				bytes += at.skippedBytes + n
			} else {
				outside = append(outside, i)
			}
		}
	}
	return bytes, outside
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
	var outside []int
	first := true
	for i := range f.places {
		at := &f.places[i]
		res := &f.results[i]
		if at.node != noNode && !at.read {
			if !f.takeTail(i, min(left, int(f.reads[i].MaxBytes)), first) {
				outside = append(outside, i)
			}
			left -= res.Records.Len()
		}
		first = first && res.Records.Len() == 0
	}
	if len(outside) > 0 {
		f.readNodes(ctx, outside, 0, left)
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
