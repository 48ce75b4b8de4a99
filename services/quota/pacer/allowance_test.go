package pacer

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// backfill runs a cold reader beside a producer whose p99 is about twice base. It returns the reader's rate as a share of that
// alone, and the producer's p99 alone and beside it.
func backfill(settings map[string]string, seed uint64, perSecond int, base time.Duration, delay func(*rand.Rand, float64) time.Duration) (share float64, alone, beside time.Duration) {
	s := newSimulated()
	s.g = New(configdef.NewNode(settings), time.Now).governor
	s.random = rand.New(rand.NewPCG(seed, 0))
	s.base = base
	s.delay = delay
	s.cold = true
	s.perSecond = 0
	rateAlone := s.run(time.Second)
	s.cold = false
	s.perSecond = perSecond
	s.run(20 * time.Second)
	alone = s.p99()
	s.cold = true
	return s.run(2*time.Minute) / rateAlone, alone, s.p99()
}

// delays makes a share of the requests wait, in proportion to the rate of cold reads: atFullRate of them at 500 MB/s.
func delays(atFullRate float64, by time.Duration) func(*rand.Rand, float64) time.Duration {
	return func(random *rand.Rand, rate float64) time.Duration {
		if random.Float64() < atFullRate*rate/500e6 {
			return by
		}
		return 0
	}
}

// saturates makes every request wait in a queue once cold reads exceed a rate.
func saturates(capacity float64) func(*rand.Rand, float64) time.Duration {
	return func(random *rand.Rand, rate float64) time.Duration {
		return time.Duration(random.ExpFloat64() * max(0, rate/capacity-1) * float64(5*time.Millisecond))
	}
}

// The reader gets what the allowance leaves room for, from the start of the backfill, and the producer's p99 stays within it.
func TestAllowanceNoRace(t *testing.T) {
	const added, ratio = "remote.fetch.pacing.latency.added.ms", "remote.fetch.pacing.latency.ratio"
	const us, ms = time.Microsecond, time.Millisecond
	byDefault := allowance{added: 2 * ms, ratio: 2}
	for _, tt := range []struct {
		name               string
		settings           map[string]string
		base               time.Duration
		delay              func(*rand.Rand, float64) time.Duration
		minShare, maxShare float64
		within             allowance
	}{
		{"many short delays", nil, 200 * us, delays(0.5, ms), 0.75, 1, byDefault},
		{"delays within the ratio", nil, 10 * ms, delays(0.5, 10*ms), 0.75, 1, byDefault},
		{"few long delays", nil, 200 * us, delays(0.005, 10*ms), 0.5, 1, byDefault},
		{"many long delays", nil, 200 * us, delays(0.1, 10*ms), 0.02, 0.1, byDefault},
		{"a saturated link", nil, 200 * us, saturates(200e6), 0.15, 0.4, byDefault},
		{"more milliseconds", map[string]string{added: "20"}, 200 * us, delays(0.1, 10*ms), 0.75, 1, allowance{added: 20 * ms, ratio: 2}},
		{"a higher ratio", map[string]string{ratio: "30"}, 200 * us, delays(0.1, 10*ms), 0.75, 1, allowance{added: 2 * ms, ratio: 30}},
		{"no allowance", map[string]string{added: "0", ratio: "1"}, 200 * us, delays(0.5, ms), 0.005, 0.02, allowance{added: 0, ratio: 3}},
	} {
		for _, perSecond := range []int{200, 1000} {
			for seed := range uint64(2) {
				share, alone, beside := backfill(tt.settings, seed, perSecond, tt.base, tt.delay)
				if limit := max(alone+tt.within.added, time.Duration(float64(alone)*tt.within.ratio)); share < tt.minShare || share > tt.maxShare || beside > limit {
					t.Errorf("%s, %d requests a second, seed %d: got %.3f of the rate alone and a p99 of %s, want %.3f to %.3f and at most %s",
						tt.name, perSecond, seed, share, beside, tt.minShare, tt.maxShare, limit)
				}
			}
		}
	}
}

// startColdReads lets a governor with an allowance of 2 ms learn the baseline first.
func startColdReads() *simulated {
	s := newSimulated()
	s.g.allowance = allowance{added: 2 * time.Millisecond}
	s.run(5 * time.Second)
	s.cold = true
	return s
}

// With an allowance, the rate takes seconds to get from the floor to hundreds of MB/s.
func TestStartsQuickly(t *testing.T) {
	s := startColdReads()
	s.delay = delays(0.5, time.Millisecond)
	s.run(3100 * time.Millisecond)
	if limit := s.g.Limit(s.now); limit != 64*floor {
		t.Errorf("after six rounds: got a limit of %.0f, want %d", limit, 64*floor)
	}
}

// A limit far above the reader's rate comes down at once when the reads begin to do harm.
func TestCutsFromTheUsedRate(t *testing.T) {
	s := startColdReads()
	s.run(5 * time.Second)
	s.g.bytesPerSecond = maxBytesPerSecond
	s.delay = saturates(100e6)
	s.run(1500 * time.Millisecond)
	if limit := s.g.Limit(s.now); limit > 300e6 {
		t.Errorf("after three rounds: got a limit of %.0f MB/s, want at most 300", limit/1e6)
	}
}

// After a time in which producers were slow for another reason, the rate returns as quickly as it started.
func TestRecoversFromOtherDelays(t *testing.T) {
	s := startColdReads()
	s.run(12 * time.Second)
	s.base *= 10
	s.run(6 * time.Second)
	if limit := s.g.Limit(s.now); limit != floor {
		t.Fatalf("while producers are slow: got a limit of %.0f, want the floor", limit)
	}
	s.base /= 10
	s.run(6 * time.Second)
	if rate := s.run(time.Second); rate < 400e6 {
		t.Errorf("6 s later: got %.0f MB/s, want at least 400", rate/1e6)
	}
}

func TestLargestAllowance(t *testing.T) {
	var slowest baseline
	slowest.add(math.MaxInt64)
	p99 := slowest.quantile(verySlowQuantile)
	if got := (&allowance{added: math.MaxInt32 * time.Millisecond, ratio: 1000}).limit(p99); got <= p99 {
		t.Errorf("got a limit of %s, want more than the baseline's %s", got, p99)
	}
}
