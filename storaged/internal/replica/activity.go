package replica

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// Activity is what reports need to know of one replica.
type Activity struct {
	// The counters hold what happened since the sampler last reset them.
	BytesIn, RecordsIn, BytesOut, RecordsCopied atomic.Int64
	LastRefusal                                 atomic.Pointer[Refusal]
	LastTruncation                              atomic.Pointer[Truncation]
}

// Refusal is a refused append; immutable.
type Refusal struct {
	Err error
	At  time.Time
	// Count includes the recent ones with the same code.
	Count  int64
	LogEnd int64
}

// noteRefusal ignores the errors that are a normal part of leader changes and transactions.
func (r *Replica) noteRefusal(code errcode.Code, err error) {
	switch code {
	case errcode.NotLeaderOrFollower, errcode.FencedLeaderEpoch, errcode.DuplicateSequenceNumber, errcode.OutOfOrderSequenceNumber,
		errcode.UnknownProducerId, errcode.ConcurrentTransactions, errcode.NotCoordinator, errcode.OffsetOutOfRange:
		return
	}
	next := &Refusal{Err: err, At: r.env.now(), Count: 1, LogEnd: r.machine.LogEnd()}
	if last := r.Activity.LastRefusal.Load(); last != nil && errcode.Of(last.Err) == code && next.At.Sub(last.At) < report.RateWindow {
		next.Count += last.Count
	}
	r.Activity.LastRefusal.Store(next)
}

// AckWaits counts the appends with acks=all that one follower was the last to confirm, and how long they waited.
type AckWaits struct {
	Appends, Microseconds atomic.Int64
	// Quickest is the shortest wait in nanoseconds since its reader has set it to 0. Of two racing ones either may stay.
	Quickest atomic.Int64
}

// chargeWaits attributes the appends that a follower's fetch is about to release.
func (r *Replica) chargeWaits(now time.Time, follower int32) {
	released := r.acks.upTo(r.machine.HighWatermark())
	if len(released) == 0 {
		return
	}
	var waited time.Duration
	for _, w := range released {
		waited += now.Sub(w.since)
	}
	entry, ok := r.env.Metrics.AckWaits.Load(follower)
	if !ok {
		entry, _ = r.env.Metrics.AckWaits.LoadOrStore(follower, new(AckWaits))
	}
	waits, _ := entry.(*AckWaits)
	waits.Appends.Add(int64(len(released)))
	waits.Microseconds.Add(waited.Microseconds())
	newest := int64(now.Sub(released[len(released)-1].since))
	if quickest := waits.Quickest.Load(); quickest == 0 || newest < quickest {
		waits.Quickest.Store(newest)
	}
}

// Straggler is a follower that lacks records or is outside the ISR.
type Straggler struct {
	partition.Progress
	Of        *Replica
	LeaderEnd int64
	// AwaitedSince is when the oldest append that waits for it was written; zero for none.
	AwaitedSince time.Time
}

// Stragglers sends a leader's stragglers to a channel, which must have room. It does not wait, because the disk may hang.
func (r *Replica) Stragglers(to chan<- []Straggler) {
	r.post(event{do: func() {
		var out []Straggler
		for p := range r.machine.Progress {
			s := Straggler{Progress: p, Of: r, LeaderEnd: r.machine.LogEnd()}
			if p.InSync {
				s.AwaitedSince = r.acks.waitingSince(p.LogEnd)
			}
			if !p.InSync || p.LogEnd < s.LeaderEnd {
				out = append(out, s)
			}
		}
		to <- out
	}})
}
