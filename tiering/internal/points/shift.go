package points

import "time"

// maxDrift is how far ids may be ahead of the time without a Shift. The time soon catches up with those.
const maxDrift = ID(time.Minute / time.Millisecond)

// Shift says how the ids of a chain relate to the time, after a wrong clock has dated a point in the future.
//
// Ids cannot go back, because sweeps rely on their order. So from the id From on they are Ms ahead of their cuts, and advance with
// the time again. The misdated points before that count as cut when the shift began, so they expire one retention later.
type Shift struct {
	From ID    `json:"from"`
	Ms   int64 `json:"ms"`
}

// idAt returns the id before which all points were cut before a time.
func (s Shift) idAt(at time.Time) ID {
	if shifted := ID(at.UnixMilli() + s.Ms); shifted >= s.From {
		return shifted
	}
	return ID(at.UnixMilli())
}

// cutOf returns the latest time at which the point of an id can have been cut.
func (s Shift) cutOf(id ID) ID {
	if id >= s.From {
		return id - ID(s.Ms)
	}
	return min(id, s.From-ID(s.Ms))
}

// cutOf returns when this point or an earlier one was cut, at the latest. Releases before 0.9 have left ids ahead without a Shift.
func (p *Point) cutOf(id ID) time.Time {
	cut := p.Shift.cutOf(id).Time()
	if p.Time.IsZero() {
		return cut
	}
	return earlier(cut, p.Time)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
