package fairqueue

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestALedgerDividesTimeAndSavesNothingUp(t *testing.T) {
	var l WorkerTime
	jobs := map[tenant.Prefix]time.Duration{"long": 10 * time.Second, "short": time.Second, "late": time.Second}
	for _, waiting := range [][]tenant.Prefix{{"long", "short"}, {"long", "short", "late"}} {
		got := map[tenant.Prefix]time.Duration{}
		for range 500 {
			next := slices.MinFunc(waiting, func(a, b tenant.Prefix) int { return cmp.Compare(l.Usage(a), l.Usage(b)) })
			l.Begin(next)
			l.Charge(next, jobs[next])
			got[next] += jobs[next]
		}
		for _, who := range waiting {
			if (got[who] - got["short"]).Abs() > jobs["long"] {
				t.Errorf("got the times %v, want them equal within one long job", got)
			}
		}
	}
}
