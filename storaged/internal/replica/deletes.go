package replica

import (
	"fmt"
	"slices"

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
		r.env.Metrics.WaitingDeletes.Add(1)
		r.deletes = append(r.deletes, waitingDelete{offset, result})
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
	if r.config.CleanupCompact && !r.config.CleanupDelete || r.mirror.IsReadOnly() {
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
	r.post(event{do: func() {
		r.dropDeletes(func(w waitingDelete) bool { return w.result == result })
	}})
}

// finishDeletes answers the deletions that every live replica has applied.
func (r *Replica) finishDeletes() {
	if len(r.deletes) == 0 {
		return
	}
	low := r.machine.LowWatermark()
	r.dropDeletes(func(w waitingDelete) bool {
		if w.offset <= low {
			w.result <- Deleted{LowWatermark: low}
		}
		return w.offset <= low
	})
}

func (r *Replica) failDeletes(code errcode.Code) {
	r.dropDeletes(func(w waitingDelete) bool {
		w.result <- Deleted{Code: code, LowWatermark: -1}
		return true
	})
}

func (r *Replica) dropDeletes(over func(waitingDelete) bool) {
	before := len(r.deletes)
	r.deletes = slices.DeleteFunc(r.deletes, over)
	r.env.Metrics.WaitingDeletes.Add(int64(len(r.deletes) - before))
}
