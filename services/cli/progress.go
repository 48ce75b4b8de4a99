package cli

import (
	"fmt"
	"io"
	"time"
)

const (
	progressInterval = 500 * time.Millisecond
	// estimateWindow is how far back the rate of an estimate looks.
	estimateWindow = 30 * time.Second
)

// progress keeps one line up to date on a terminal, and is silent elsewhere.
type progress struct {
	out     io.Writer
	drawn   time.Time
	visible bool
	samples []sample
}

type sample struct {
	at   time.Time
	left int64
}

func (s *session) progress() *progress {
	p := &progress{out: io.Discard, drawn: time.Now()}
	if isTerminal(s.cmd.ErrOrStderr()) {
		p.out = s.cmd.ErrOrStderr()
	}
	return p
}

// update shows text, and an estimate from how fast left has been falling; a negative left means that there is none.
func (p *progress) update(now time.Time, left int64, text string) {
	if now.Sub(p.drawn) < progressInterval {
		return
	}
	p.samples = append(p.samples, sample{now, left})
	for len(p.samples) > 1 && (p.samples[0].left < 0 || now.Sub(p.samples[1].at) >= estimateWindow) {
		p.samples = p.samples[1:]
	}
	switch first := p.samples[0]; {
	case left <= 0:
	case first.left > left:
		text += ", about " + age(1+now.Sub(first.at).Seconds()*float64(left)/float64(first.left-left)) + " to go"
	case now.Sub(first.at) >= estimateWindow:
		text += ", not catching up"
	}
	fmt.Fprintf(p.out, "\r%s\x1b[K", text)
	p.drawn, p.visible = now, true
}

func (p *progress) clear() {
	if p.visible {
		fmt.Fprint(p.out, "\r\x1b[K")
		p.visible = false
	}
}
