package output

import (
	"fmt"
	"io"
	"time"
)

const (
	ProgressInterval = 500 * time.Millisecond
	// estimateWindow is how far back the rate of an estimate looks.
	estimateWindow = 30 * time.Second
)

// Progress keeps one line up to date on a terminal, and is silent elsewhere.
type Progress struct {
	out     io.Writer
	drawn   time.Time
	visible bool
	samples []sample
}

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
	p.samples = append(p.samples, sample{now, left})
	for len(p.samples) > 1 && (p.samples[0].left < 0 || now.Sub(p.samples[1].at) >= estimateWindow) {
		p.samples = p.samples[1:]
	}
	switch first := p.samples[0]; {
	case left <= 0:
	case first.left > left:
		text += ", about " + Age(1+now.Sub(first.at).Seconds()*float64(left)/float64(first.left-left)) + " to go"
	case now.Sub(first.at) >= estimateWindow:
		text += ", not catching up"
	}
	fmt.Fprintf(p.out, "\r%s\x1b[K", text)
	p.drawn = now
	p.visible = true
}

// Clear removes the line, so that other output can follow.
func (p *Progress) Clear() {
	if p.visible {
		fmt.Fprint(p.out, "\r\x1b[K")
		p.visible = false
	}
}
