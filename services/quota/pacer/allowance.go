package pacer

import (
	"time"

	"chancery.example/chancery.git/services/base/saturate"
)

const (
	// lateShare is the share of produce requests that may take longer than the allowance. It is less than 1 %, so that their 99th
	// percentile stays within the allowance although the rate swings.
	lateShare = 0.007
	// Late requests come in bursts, so their share is kept over several rounds. What earlier rounds have left over saves a cut, and after
	// a cut the rate stays down until the excess is made up for. Both are bounded, in what a round allows.
	maxSpareRounds, maxDebtRounds = 4, 40
)

// allowance is how far the 99th percentile of produce latency may rise: by added, or to ratio times its value, whichever is more.
// The zero value allows no rise.
type allowance struct {
	added time.Duration
	ratio float64
	// spare is how many more requests could have been late; negative if too many were.
	spare float64
}

func (a *allowance) isZero() bool { return a.added == 0 && a.ratio <= 1 }

// limit returns the highest allowed percentile, given that of the baseline.
func (a *allowance) limit(baseline time.Duration) time.Duration {
	return max(saturate.Add(baseline, a.added), time.Duration(float64(baseline)*a.ratio))
}

// charge accounts for a round, and returns the ratio of its late requests to the number allowed. As with round.excess, 0 lets the
// rate grow and 1 keeps it.
func (a *allowance) charge(r *round) float64 {
	allowed := lateShare * float64(r.requests)
	a.spare = min(max(a.spare+allowed-float64(r.late), -maxDebtRounds*allowed), maxSpareRounds*allowed)
	switch ratio := float64(r.late) / allowed; {
	case ratio > 1 && a.spare < 0:
		return ratio
	case ratio > 1 || a.spare < 0:
		return 1
	}
	return 0
}

// adjustToAllowance ends a round of a governor that has an allowance. overBaseline is the round's excess without one.
func (g *Governor) adjustToAllowance(now time.Time, overBaseline float64) {
	r := &g.round
	switch excess := g.allowance.charge(r); {
	case excess <= 1:
		g.adjustBy(excess)
	case g.bytesPerSecond <= g.floor || overBaseline == 0:
		// Slower reads would not have helped, so nothing has to be made up for.
		g.allowance.spare = 0
		g.starting = g.bytesPerSecond <= g.floor
	default:
		// The limit may be far above what readers use, and a cut from there would change nothing.
		used := float64(r.readBytes) / now.Sub(r.began).Seconds()
		g.bytesPerSecond = min(g.bytesPerSecond, used/minCutFactor)
		g.adjustBy(excess)
	}
}
