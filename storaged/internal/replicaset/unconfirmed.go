package replicaset

import (
	"cmp"
	"math"
	"time"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// This file decides which local segments of a tiered replica may go. A segment is due when it is past local retention and tiering has
// reported its upload. Its object may have been lost since, so a due segment is deleted in only two cases:
//
//  1. The store confirms its records. They then exist elsewhere.
//  2. The store gives no answer, and room is short. Waiting would stop producers for certain, while a loss is only possible.
//
// Case 2 has no proof, so it stops before an offset that is known to be missing. Tiering repairs the store from that copy.
// For example, offsets 0 to 299 are due, and the store lacks 100. Then 0 to 99 go, and the rest stays even if the disk fills.
//
// A log that was compacted before it was tiered differs from the replica that was uploaded. Its rest must not follow that one's
// beginning, so in both cases all below the locally cleaned offset goes at once, or nothing.

const (
	// confirmPatience is how long a replica that is short of room waits while the store answers no replica of the node.
	confirmPatience = 2 * time.Second
	// missingTime is how long an object counts as missing after the last such answer. It bridges a restart of tiering or a short outage.
	// It must end, because tiering also answers "unknown" once it has found that this copy cannot repair the object.
	missingTime = 15 * time.Minute

	nothingDue  = 0
	noneMissing = math.MaxInt64
)

// unconfirmed is what one replica waits for.
type unconfirmed struct {
	// dueEnd is the end of the segments that are due, or nothingDue. dueSince is when the first of them became so.
	dueEnd   int64
	dueSince time.Time
	// missing is an offset that the store lacked at missingAt, or noneMissing.
	missing   int64
	missingAt time.Time
	// doubt is the reason of the last answer, if that was neither a loss nor a proof.
	doubt string
	// locallyCleaned is what tiering has last said, and 0 once the log starts behind that.
	locallyCleaned int64
	// asking is set while the replica has a goroutine, and hasQuestion until that has taken up the last check of retention.
	asking, hasQuestion bool

	// These only feed the report: the reason of the last answer, the highest confirmed offset, and when that has last risen.
	reason     string
	confirmed  int64
	advancedAt time.Time
}

func newUnconfirmed() *unconfirmed { return &unconfirmed{missing: noneMissing} }

// noteDue takes the result of a check of retention, and reports whether a goroutine must start to ask.
// Each check leads to one question at most, which paces the retries.
func (u *unconfirmed) noteDue(end int64, now time.Time) (start bool) {
	if u.dueEnd == nothingDue {
		// A new wait begins. A doubt about earlier segments must not let these go unasked.
		u.dueSince = now
		u.doubt = ""
	}
	u.dueEnd = end
	u.hasQuestion = end != nothingDue
	if !u.hasQuestion || u.asking {
		return false
	}
	u.asking = true
	return true
}

// nextQuestion returns the end of the offsets to ask for. With nothingDue, the replica's goroutine must end.
func (u *unconfirmed) nextQuestion() int64 {
	u.asking = u.hasQuestion && u.dueEnd != nothingDue
	u.hasQuestion = false
	if !u.asking {
		return nothingDue
	}
	return u.dueEnd
}

// take records the answer for the offsets from localStart on, and returns the offset below which segments may go.
// Whatever else an answer says, it confirms the records below its offset (case 1). Only a whole answer ends with a segment.
func (u *unconfirmed) take(answer tieringclient.Confirmation, localStart int64, now time.Time) int64 {
	u.reason = answer.Reason
	if answer.Offset > max(u.confirmed, localStart) {
		u.confirmed = answer.Offset
		u.advancedAt = now
	}
	if answer.Offset > u.missing { // The object has been repaired.
		u.missing = noneMissing
	}
	switch answer.Presence {
	case tieringclient.Present:
		u.doubt = ""
	case tieringclient.Missing:
		u.doubt = ""
		u.missing = answer.Offset
		u.missingAt = now
	case tieringclient.Unknown:
		u.doubt = cmp.Or(answer.Reason, "unknown")
	}
	u.locallyCleaned = max(u.locallyCleaned, answer.LocallyCleaned)
	if answer.Presence == tieringclient.Present {
		u.locallyCleaned = answer.LocallyCleaned
	} else if localStart < u.locallyCleaned {
		return localStart
	}
	return answer.Offset
}

// withoutProof returns how far the segments that are due may go on tiering's report alone.
func (u *unconfirmed) withoutProof() int64 {
	if u.awaitsRest() || u.locallyCleaned > 0 && u.missing < u.dueEnd {
		return nothingDue
	}
	return min(u.dueEnd, u.missing)
}

// awaitsRest reports whether the segments that are due stay until later ones are due too.
func (u *unconfirmed) awaitsRest() bool { return u.dueEnd < u.locallyCleaned }

// forgetOutdated drops what concerns segments that have gone, and a loss that the store has stopped reporting.
func (u *unconfirmed) forgetOutdated(localStart int64, now time.Time) {
	if u.missing < localStart || now.Sub(u.missingAt) > missingTime {
		u.missing = noneMissing
	}
	if u.locallyCleaned <= localStart {
		u.locallyCleaned = 0
	}
	if u.dueEnd <= localStart {
		u.dueEnd = nothingDue
	}
}

// isSettled reports whether there is nothing left to remember.
func (u *unconfirmed) isSettled() bool {
	return u.dueEnd == nothingDue && u.missing == noneMissing && !u.asking
}

// waitsInVain reports whether the store gives no answer (case 2). answeredAt is when it has last answered any replica of the node.
func (u *unconfirmed) waitsInVain(answeredAt, now time.Time) bool {
	switch {
	case u.dueEnd == nothingDue:
		return false
	case u.doubt != "": // The question has failed.
		return true
	case !u.asking: // It was answered, and the next check of retention asks again.
		return false
	case now.Sub(answeredAt) < confirmPatience: // The store works, and this replica's turn will come.
		return false
	}
	return now.Sub(u.dueSince) >= confirmPatience // The calls hang.
}

// stuckFor is how long the replica has got no further.
func (u *unconfirmed) stuckFor(now time.Time) time.Duration {
	return min(now.Sub(u.dueSince), now.Sub(u.advancedAt))
}
