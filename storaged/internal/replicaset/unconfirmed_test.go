package replicaset

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

func TestHowFarDueSegmentsMayGo(t *testing.T) {
	type answers = []tieringclient.Confirmation
	var (
		present = tieringclient.Confirmation{Presence: tieringclient.Present, Offset: 300}
		missing = tieringclient.Confirmation{Presence: tieringclient.Missing, Offset: 100}
		unknown = tieringclient.Confirmation{Presence: tieringclient.Unknown}
		partly  = tieringclient.Confirmation{Presence: tieringclient.Unknown, Offset: 200}
		cleaned = func(c tieringclient.Confirmation, offset int64) tieringclient.Confirmation {
			c.LocallyCleaned = offset
			return c
		}
	)
	for _, c := range []struct {
		name              string
		answers           answers
		waited, silence   time.Duration
		atOnce, whenShort int64
	}{
		{"confirmed", answers{present}, 0, 0, 300, 0},
		{"missing", answers{missing}, 0, 0, 100, 0},
		{"an outage", answers{unknown}, 0, 0, 0, 300},
		{"an outage after a loss", answers{missing, unknown}, missingTime, 0, 0, 100},
		{"a long outage after a loss", answers{missing, unknown}, missingTime + 1, 0, 0, 300},
		{"an outage after a repair", answers{missing, partly}, 0, 0, 200, 300},
		{"compacted, and confirmed", answers{cleaned(present, 250)}, 0, 0, 300, 0},
		{"compacted, and partly confirmed", answers{cleaned(partly, 250)}, 0, 0, 0, 300},
		{"compacted, and a loss", answers{cleaned(missing, 250), unknown}, 0, 0, 0, 0},
		{"compacted beyond what is due", answers{cleaned(unknown, 400), unknown}, 0, 0, 0, 0},
		{"just asked", nil, confirmPatience - 1, time.Hour, 0, 0},
		{"behind other replicas", nil, time.Hour, confirmPatience - 1, 0, 0},
		{"calls hang", nil, confirmPatience, confirmPatience, 0, 300},
	} {
		now := time.Unix(1_000_000, 0)
		u := newUnconfirmed()
		u.noteDue(300, now)
		var atOnce, whenShort int64
		for _, answer := range c.answers {
			atOnce = u.take(answer, 0, now)
		}
		now = now.Add(c.waited)
		u.forgetOutdated(0, now)
		if u.waitsInVain(now.Add(-c.silence), now) {
			whenShort = u.withoutProof()
		}
		if atOnce != c.atOnce || whenShort != c.whenShort {
			t.Errorf("%s: got %d at once and %d when room is short, want %d and %d", c.name, atOnce, whenShort, c.atOnce, c.whenShort)
		}
	}
}
