package sharewindow

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// AckType is what a consumer says about a record.
type AckType = byte

// The acknowledgement types, with Kafka's numbers. Gap is for an acquired offset that holds no record.
const (
	Gap AckType = iota
	Accept
	Release
	Reject
	Renew
)

// Ack acknowledges a range of offsets, with one type for all of them or one for each.
type Ack struct {
	FirstOffset, LastOffset int64
	Types                   []AckType
}

// AckCounts counts records by AckType.
type AckCounts [Renew + 1]int64

// CheckAcks validates the form of one partition's acknowledgements. Only a request that announces renewals may hold any.
func CheckAcks(acks []Ack, renewing bool) error {
	previous := int64(-1)
	for _, a := range acks {
		if a.FirstOffset <= previous || a.FirstOffset > a.LastOffset {
			return errcode.InvalidRequest.Errorf("Offsets %d to %d: acknowledged ranges must ascend and must not overlap.", a.FirstOffset, a.LastOffset)
		}
		if n := int64(len(a.Types)); n != 1 && n-1 != a.LastOffset-a.FirstOffset {
			return errcode.InvalidRequest.Errorf("Offsets %d to %d have %d acknowledge types; expected one, or one for each.", a.FirstOffset, a.LastOffset, n)
		}
		for _, t := range a.Types {
			if t > Renew || t == Renew && !renewing {
				return errcode.InvalidRequest.Errorf("Invalid acknowledge type %d; expected 0 to 3, or 4 with IsRenewAck.", int8(t))
			}
		}
		previous = a.LastOffset
	}
	return nil
}

// Acknowledge applies all of a member's acknowledgements, which have passed CheckAcks, or none. Offsets below the start are ignored.
func (w *Window) Acknowledge(now time.Duration, member string, acks []Ack) (AckCounts, error) {
	var counts AckCounts
	for _, a := range acks {
		if err := w.checkHeld(member, a); err != nil {
			return counts, err
		}
	}
	for _, a := range acks {
		// Each stretch of equal types is one update. The last offset is counted from the range's end, so that a single type covers the
		// whole range.
		for from, to := 0, 0; from < len(a.Types); from = to {
			t := a.Types[from]
			for to < len(a.Types) && a.Types[to] == t {
				to++
			}
			w.update(a.FirstOffset+int64(from), a.LastOffset-int64(len(a.Types)-to), func(r *run) {
				counts[t] += r.size()
				w.apply(now, r, t)
			})
		}
	}
	w.normalize()
	return counts, nil
}

// checkHeld returns an error unless the member has the lock of each acknowledged offset that is in the window.
func (w *Window) checkHeld(member string, a Ack) error {
	switch {
	case a.LastOffset < w.start:
		return nil
	case len(w.runs) == 0:
		return errcode.InvalidRecordState.Errorf("Batch record not found. The request batch offsets are not found in the cache.")
	case a.FirstOffset >= w.end:
		return errcode.InvalidRequest.Errorf("Batch record not found. The first offset in request is past acquired records.")
	case a.LastOffset >= w.end:
		return errcode.InvalidRequest.Errorf("Batch record not found. The last offset in request is past acquired records.")
	case !w.Limits.Renewable && slices.Contains(a.Types, Renew):
		return errcode.InvalidRecordState.Errorf("Renewing acquisition locks is not enabled for the group.")
	}
	for i := w.find(a.FirstOffset); i < len(w.runs) && w.runs[i].first <= a.LastOffset; i++ {
		switch r := &w.runs[i]; {
		case r.state != sharestate.Acquired:
			return errcode.InvalidRecordState.Errorf("The batch cannot be acknowledged. The batch is not in the acquired state.")
		case r.owner.Member != member:
			return errcode.InvalidRecordState.Errorf("Member is not the owner of batch record")
		}
	}
	return nil
}

// apply changes acquired records as an acknowledgement says. A release of a record that has used up its deliveries ends it like a
// rejection.
func (w *Window) apply(now time.Duration, r *run, t AckType) {
	switch {
	case t == Renew:
		r.deadline = now + w.Limits.LockDuration
	case t == Accept:
		r.become(sharestate.Acknowledged)
	case t == Release && r.count < w.Limits.DeliveryCountLimit:
		r.become(sharestate.Available)
		r.deadline = w.Limits.backoffEnd(now, r.count)
	case t == Gap || !w.Limits.DeadLetters:
		r.become(sharestate.Archived)
	default:
		r.become(sharestate.Archiving)
		r.rejected = t == Reject
	}
}
