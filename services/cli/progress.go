package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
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
	p.drawn = now
	p.visible = true
}

func (p *progress) clear() {
	if p.visible {
		fmt.Fprint(p.out, "\r\x1b[K")
		p.visible = false
	}
}

// poll asks until something that the cluster does by itself is over. It outlasts other errors for --timeout, such as a controller's
// failover, or metadata that lags behind the controller. The texts are for when it gives up, and for when it is interrupted.
func (s *session) poll(ctx context.Context, advice, goesOn string, poll func(context.Context, *progress) (over bool, _ error)) error {
	bar := s.progress()
	began := time.Now()
	lastGood := time.Now()
	defer bar.clear()
	for {
		step, cancel := s.step(ctx)
		over, err := poll(step, bar)
		cancel()
		switch {
		case over:
			return err
		case err == nil:
			lastGood = time.Now()
		case time.Since(lastGood) > s.timeout:
			return explained{err, advice}
		}
		if kafkaadmin.Pause(ctx, min(time.Second, 20*time.Millisecond+time.Since(began)/2)) != nil {
			return errors.New("interrupted, but " + goesOn)
		}
	}
}
