package output

import (
	"fmt"
	"io"
	"time"
)

const (
	// ProgressInterval is the least time between two updates of the line.
	ProgressInterval = 500 * time.Millisecond
	// estimateWindow is how far back the rate of an estimate looks.
	estimateWindow = 30 * time.Second
)

// What a terminal takes as commands.
const (
	toLineStart = "\r"
	eraseRest   = "\x1b[K"
)

// Progress keeps one line up to date on a terminal, and is silent elsewhere.
type Progress struct {
	out     io.Writer
	drawn   time.Time
	visible bool
	samples []sample
}

// sample is the work that was left at one time.
type sample struct {
	at   time.Time
	left int64
}

// NewProgress returns a line that is drawn only if out is a terminal.
func NewProgress(out io.Writer) *Progress {
	if !IsTerminal(out) {
		out = io.Discard
	}
	return &Progress{out: out, drawn: time.Now()}
}

// Update shows text, and an estimate from how fast left has been falling; a negative left means that there is none.
func (p *Progress) Update(now time.Time, left int64, text string) {
	if now.Sub(p.drawn) < ProgressInterval {
		return
	}
	latest := sample{now, left}
	p.remember(latest)
	fmt.Fprint(p.out, toLineStart+text+outlook(p.samples[0], latest)+eraseRest)
	p.drawn = now
	p.visible = true
}

// remember adds a sample, and drops the oldest ones while they are unknown, or while the others span the window without them.
func (p *Progress) remember(latest sample) {
	p.samples = append(p.samples, latest)
	for len(p.samples) > 1 {
		isUnknown := p.samples[0].left < 0
		isSpare := latest.at.Sub(p.samples[1].at) >= estimateWindow
		if !isUnknown && !isSpare {
			return
		}
		p.samples = p.samples[1:]
	}
}

// outlook says how long the rest takes at the rate between two samples. It is empty while that cannot be told.
func outlook(oldest, latest sample) string {
	if latest.left <= 0 {
		return ""
	}
	elapsed := latest.at.Sub(oldest.at)
	done := oldest.left - latest.left
	if done > 0 {
		seconds := elapsed.Seconds() * float64(latest.left) / float64(done)
		return ", about " + Age(seconds+1) + " to go" // Age rounds down, and work that is left never takes 0s.
	}
	if elapsed >= estimateWindow {
		return ", not catching up"
	}
	return ""
}

// Clear removes the line, so that other output can follow.
func (p *Progress) Clear() {
	if p.visible {
		fmt.Fprint(p.out, toLineStart+eraseRest)
		p.visible = false
	}
}
