package keeper

import "time"

// Turn bounds each step of a pass that may have a backlog: copying, marking and deleting. A step always does one piece of its work,
// such as one copy, and begins no further piece after this time.
const Turn = 2 * time.Second

// beginTurn starts the turn of a step, and returns a function that reports whether the turn is over.
func (p *Pass) beginTurn() (isOver func() bool) {
	began := p.Env.Now()
	return func() bool { return p.Env.Now().Sub(began) >= Turn }
}

// Unfinished reports whether a step has made progress and run out of time, so that the next pass is due at once.
func (p *Pass) Unfinished() bool { return p.unfinished }
