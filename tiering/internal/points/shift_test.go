package points

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAChainInTheFutureIsUsableAndExpires(t *testing.T) {
	const year, retention = 365 * 24 * 60 * minute, 10 * minute
	s := newSite(t, retention)
	s.now = ID(time.Now().UnixMilli()) - 60*minute
	written := map[ID]ID{}
	write := func() {
		p := s.finish(s.draft(nil))
		succeed(t, s.commit(p))
		written[s.now] = p.ID
	}
	expectAll := func() {
		t.Helper()
		for at, want := range written {
			if at < s.now-retention {
				continue
			}
			p, err := s.bucket.Choose(t.Context(), (at + minute/2).Time())
			if err != nil || p.ID != want || !p.cutOf(p.ID).Equal(at.Time()) {
				t.Fatalf("got %+v and %v, want point %d, cut at %v", p, err, want, at.Time())
			}
		}
	}
	write()
	// Release 0.8 writes one point while its clock is ahead, and then counts on from that id.
	last := &Point{ID: s.now + year, Parent: s.now, Time: (s.now + year).Time()}
	succeed(t, s.bucket.putPoint(t.Context(), last))
	for range 3 {
		s.now += minute
		last = &Point{ID: last.ID + 1, Parent: last.ID, Time: s.now.Time()}
		succeed(t, s.bucket.putPoint(t.Context(), last))
		written[s.now] = last.ID
	}
	expectAll()

	for range 15 {
		s.restart()
		write()
		_, err := newSweep(s.bucket, s.chain.last, s.chain.last.Shift.idAt((s.now-retention).Time())).run(t.Context(), func(inspection) {})
		succeed(t, err)
		expectAll()
	}
	if cuts, err := s.bucket.Cuts(t.Context()); err != nil || len(cuts) != 11 || !cuts[0].Equal((s.now - retention).Time()) {
		t.Errorf("got the points %v and %v, want those of the last ten minutes", cuts, err)
	}
}

func TestASleepEndsWhenItsSettingShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		succeed(t, sleep(t.Context(), func() time.Duration {
			if time.Since(began) < time.Minute {
				return time.Hour
			}
			return time.Second
		}))
		if got := time.Since(began); got != time.Minute {
			t.Errorf("slept for %v, want a minute", got)
		}
	})
}
