package log

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/clustertime"
)

// The records have no timestamps, and the clock that dates their file is a year behind.
func TestRetentionGoesByTheClustersTime(t *testing.T) {
	clock := clustertime.NewClock()
	written := time.Now().AddDate(1, 0, 0)
	clock.Take(clustertime.Answer{Time: written})
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Clock = clock
		o.Config.RetentionMs = time.Hour.Milliseconds()
	})
	f.clock = written
	f.append(1, spec{bytes: 100, timestamp: -1})
	f.SetHighWatermark(f.LogEndOffset())
	for _, step := range []struct {
		age, pause time.Duration
		deleted    bool
	}{{time.Minute, 0, false}, {2 * time.Hour, time.Hour, false}, {2 * time.Hour, 0, true}} {
		clock.Take(clustertime.Answer{Time: written.Add(step.age), Confirmed: true, Pause: step.pause})
		if deleted, err := f.ApplyRetention(clock.Now()); err != nil || deleted != step.deleted {
			t.Fatalf("got deleted=%v and %v, want %+v", deleted, err, step)
		}
	}
}
