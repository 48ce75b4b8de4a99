package rehearsal

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// progress counts an application's results, and measures the longest pause between two of them.
type progress struct {
	mu      sync.Mutex
	results int
	last    time.Time
	timing  bool
	longest time.Duration
}

func (p *progress) add(results int) {
	if results == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endPause()
	p.results += results
}

// endPause leaves out the time before the first result, in which the application starts.
func (p *progress) endPause() {
	if p.timing && p.results > 0 {
		p.longest = max(p.longest, time.Since(p.last))
	}
	p.last = time.Now()
}

// setTiming says whether pauses count from now on.
func (p *progress) setTiming(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endPause()
	p.timing = on
}

func (p *progress) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.results
}

func (p *progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.results == 0 {
		return "no results"
	}
	if p.longest == 0 {
		return "not measured"
	}
	return fmt.Sprintf("%.1f s", p.longest.Seconds())
}

// awaitMore waits for another result. It fails at once if broken returns an error.
func (p *progress) awaitMore(t testing.TB, broken func() error) {
	before := p.count()
	await(t, "a result", func() error {
		testkit.Must(t, broken())
		if p.count() == before {
			return errors.New("got none")
		}
		return nil
	})
}

// awaitExact waits until compare returns nil. It gives up when results have stopped coming, and at once if broken returns an error.
func (p *progress) awaitExact(t testing.TB, broken, compare func() error) {
	const silence = 2 * time.Minute
	seen := p.count()
	seenAt := time.Now()
	await(t, "exact results", func() error {
		testkit.Must(t, broken())
		if p.count() > seen {
			seen = p.count()
			seenAt = time.Now()
		}
		err := compare()
		if time.Since(seenAt) > silence {
			testkit.Must(t, err)
		}
		return err
	})
}
