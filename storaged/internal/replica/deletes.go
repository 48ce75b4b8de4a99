package replica

import (
	"fmt"
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// highWatermark in a DeleteRecords request stands for the high watermark.
const highWatermark = -1

// Deleted is the outcome of a deletion.
type Deleted struct {
	Code         errcode.Code
	LowWatermark int64
}

// waitingDelete waits until every live replica has advanced its log start to the offset.
type waitingDelete struct {
	offset int64
	result chan<- Deleted
}

// DeleteRecords advances the log start offset. Once every live replica has done the same, the outcome is sent on the channel,
// which must have room for it. Deleting from a shard's log requires pruneShard.
func (r *Replica) DeleteRecords(offset int64, pruneShard bool, result chan<- Deleted) {
	r.post(event{do: func() {
		offset, err := r.deleteBelow(offset, pruneShard)
		if err != nil {
			result <- Deleted{Code: errcode.Of(err), LowWatermark: -1}
			return
		}
		if low := r.machine.LowWatermark(); low >= offset {
			result <- Deleted{LowWatermark: low}
			return
		}
		r.deletes.add(waitingDelete{offset, result})
	}})
}

func (r *Replica) deleteBelow(offset int64, pruneShard bool) (int64, error) {
	if r.failed {
		return 0, errcode.KafkaStorageError.Err()
	}
	if !r.View().Leads() {
		return 0, errcode.NotLeaderOrFollower.Err()
	}
	if r.shards != 0 && !pruneShard {
		return 0, errcode.InvalidTopicException.Err()
	}
	if r.config.CleanupCompact && !r.config.CleanupDelete || r.mirror.IsReadOnly() || r.mirror.IsTried() {
		return 0, errcode.PolicyViolation.Err()
	}
	if offset == highWatermark {
		offset = r.machine.HighWatermark()
	}
	if offset < 0 || offset > r.machine.HighWatermark() {
		return 0, errcode.OffsetOutOfRange.Err()
	}
	if offset > r.machine.LogStart() {
		reason := "a client has sent DeleteRecords"
		if pruneShard {
			reason = "later snapshots in the shard's log supersede them"
		}
		r.env.Logger.Info("deleting records", "partition", r.String(), "from", r.machine.LogStart(), "to", offset, "reason", reason)
		r.trimmedTo.Store(offset) // Whoever sees the new start must see this too.
		if err := r.Log().SetLogStartOffset(offset); err != nil {
			r.fail(fmt.Errorf("delete records below %d: %w", offset, err))
			return 0, errcode.KafkaStorageError.Wrap(err)
		}
		r.startMoved()
	}
	return offset, nil
}

// ForgetDelete cancels the wait of a deletion that timed out.
func (r *Replica) ForgetDelete(result chan<- Deleted) {
	r.post(event{do: func() { r.deletes.forget(result) }})
}

// pendingDeletes are the deletions that wait for the low watermark. The loop owns it.
type pendingDeletes struct {
	list []waitingDelete
	// gauge counts the entries of all replicas.
	gauge *atomic.Int64
}

func (p *pendingDeletes) isEmpty() bool { return len(p.list) == 0 }

func (p *pendingDeletes) add(w waitingDelete) {
	p.gauge.Add(1)
	p.list = append(p.list, w)
}

// finish answers the deletions that every live replica has applied.
func (p *pendingDeletes) finish(lowWatermark int64) {
	applied := func(w waitingDelete) bool { return w.offset <= lowWatermark }
	for _, w := range p.list {
		if applied(w) {
			w.result <- Deleted{LowWatermark: lowWatermark}
		}
	}
	p.drop(applied)
}

// end fails the deletions of a replica that no longer leads.
func (p *pendingDeletes) end(code errcode.Code) {
	for _, w := range p.list {
		w.result <- Deleted{Code: code, LowWatermark: -1}
	}
	p.drop(func(waitingDelete) bool { return true })
}

// forget drops a deletion without an answer.
func (p *pendingDeletes) forget(result chan<- Deleted) {
	p.drop(func(w waitingDelete) bool { return w.result == result })
}

func (p *pendingDeletes) drop(over func(waitingDelete) bool) {
	before := len(p.list)
	p.list = slices.DeleteFunc(p.list, over)
	p.gauge.Add(int64(len(p.list) - before))
}
