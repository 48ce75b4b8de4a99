package segmentstore

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// A read that trickles never hits the stall timeout, but may hold its readers for minutes. So it is raced: a second request asks
// for the next few bytes, and if it is clearly faster the first is given up. The second request is small because the whole link
// may be slow, and then its bytes are wasted.
const (
	// A request trickles if it brings less than trickleBytes in trickleInterval.
	trickleBytes    = 256 << 10
	trickleInterval = time.Second
	// raceBytes is the size of the second request, which has lost if it takes longer than raceTimeout.
	raceBytes   = 32 << 10
	raceTimeout = 2 * time.Second

	// Lost races draw on a budget of maxRaces. One is earned for each bytesPerRace that were read, and one every raceRefill.
	maxRaces     = 8
	bytesPerRace = 50 * raceBytes
	raceRefill   = 10 * time.Second
)

var errOvertaken = errors.New("a second request was faster")

// raceBudget bounds the bytes that races waste. The zero value is a full budget.
type raceBudget struct {
	mu      sync.Mutex
	spent   float64
	updated time.Time
}

func (b *raceBudget) take(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = max(0, b.spent-float64(now.Sub(b.updated))/float64(raceRefill))
	b.updated = now
	if b.spent+1 > maxRaces {
		return false
	}
	b.spent++
	return true
}

func (b *raceBudget) earn(races float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = max(0, b.spent-races)
}

// progress is what a request shares with the goroutine that watches it.
type progress struct {
	// at is the position of the next byte; waiting is set while the reader waits for the store, and not the other way round.
	at      atomic.Int64
	waiting atomic.Bool
	// winner is set before the request is cancelled with errOvertaken.
	winner atomic.Pointer[piece]
}

// piece is some bytes of an object.
type piece struct {
	start int64
	data  []byte
}

// watch races a request whenever it trickles, until it ends. It uses only the fields of r that never change.
func (r *rangeReader) watch(ctx context.Context, cancel context.CancelCauseFunc, p *progress) {
	for pause := trickleInterval; ; {
		before := p.at.Load()
		if lifecycle.Sleep(ctx, pause) != nil {
			return
		}
		start := p.at.Load()
		// There is no race if the reader is the slow side, the request is fast enough or complete, or the budget is used up.
		if !p.waiting.Load() || start-before >= trickleBytes*int64(pause/trickleInterval) || start == r.end || !r.m.races.take(time.Now()) {
			continue
		}
		data := make([]byte, min(raceBytes, r.end-start))
		// The second request wins if the first has brought less than half of the same bytes meanwhile.
		if r.race(ctx, start, data) == nil && p.at.Load()-start < int64(len(data)+1)/2 {
			r.m.races.earn(1)
			r.m.metrics.racesWon.Add(1)
			p.winner.Store(&piece{start, data})
			cancel(errOvertaken)
			return
		}
		r.m.metrics.racesLost.Add(1)
		pause = min(2*pause, raceRefill)
	}
}

// race makes the second request.
func (r *rangeReader) race(ctx context.Context, start int64, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, raceTimeout)
	defer cancel()
	if err := r.m.enter(ctx, "get", r.key); err != nil {
		return err
	}
	got := 0
	body, size, err := r.m.store.Get(ctx, r.key, start, start+int64(len(data)))
	if err == nil {
		err = r.checkSize(size)
		if err == nil {
			got, err = io.ReadFull(body, data)
		}
		body.Close()
	}
	r.m.metrics.ops.Of("get").bytes.Add(int64(got))
	r.m.metrics.chargeTopic(r.topic, "get", int64(got), 1)
	cancel() // A failed race does not count against the store: the first request is still being answered.
	r.m.leave(ctx, "get", r.key, err)
	return err
}
