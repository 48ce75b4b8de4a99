package quotashare

import (
	"math"
	"testing"
	"time"
)

func TestWindowFirstDelayIsKafkas(t *testing.T) {
	for _, c := range []struct {
		rate, used float64
		want       time.Duration
	}{{100_000, 1_000_000, 0}, {100_000, 1_800_000, 8 * time.Second}, {10_000, 1_500_000, 140 * time.Second}, {1e-300, 1, time.Hour}} {
		w := Window{Span: 10 * time.Second}
		f := new(Flow)
		now := time.Unix(1e9, 0)
		w.SetRate(now, c.rate)
		w.Charge(now, f, c.used)
		if got := w.Delay(now, f); got != c.want {
			t.Errorf("%v at %v per second: got a delay of %v, want %v", c.used, c.rate, got, c.want)
		}
	}
}

func TestWindowHoldsTheRateFromAPause(t *testing.T) {
	for _, size := range []float64{0.001, 0.016, 1} {
		w := Window{Span: 10 * time.Second}
		f := new(Flow)
		now := time.Unix(1e9, 0)
		w.SetRate(now, 1)
		for _, pause := range []time.Duration{0, 0, time.Minute, 0} {
			now = now.Add(pause)
			sent := 0.0
			for end := now.Add(30 * time.Second); now.Before(end); now = now.Add(w.Delay(now, f) + 100*time.Microsecond) {
				w.Charge(now, f, size)
				sent += size
			}
			if math.Abs(sent/30-1) > 0.04 {
				t.Errorf("requests of %v after a pause of %v: sent %.1f in 30 s, want 30", size, pause, sent)
			}
		}
	}
}

func TestChangedRateNeverLengthensADelay(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, s := range []interface {
		SetRate(time.Time, float64)
		Charge(time.Time, *Flow, float64)
		Delay(time.Time, *Flow) time.Duration
	}{new(Window), NewPace(now, 1000)} {
		f := new(Flow)
		s.SetRate(now, 1000)
		s.Charge(now, f, 100_000)
		for _, step := range []struct{ rate, seconds float64 }{{10, 100}, {1000, 1}} {
			s.SetRate(now, step.rate)
			if got := s.Delay(now, f); math.Round(got.Seconds()) != step.seconds {
				t.Errorf("%T at %v per second: got a delay of %v, want %v s", s, step.rate, got, step.seconds)
			}
		}
	}
}

// An interval that follows the burst lacks just the burst, so a span of one second keeps all of them within 5 %.
func TestWindowOverEveryInterval(t *testing.T) {
	for _, span := range []time.Duration{time.Second, 10 * time.Second} {
		w := Window{Span: span}
		f := new(Flow)
		epoch := time.Unix(1e9, 0)
		w.SetRate(epoch, 1)
		samples := []float64{0}
		sent := 0.0
		for at := time.Duration(0); at < simEnd; at += w.Delay(epoch.Add(at), f) + 100*time.Microsecond {
			if at >= time.Duration(len(samples))*simSample {
				samples = append(samples, sent)
			}
			w.Charge(epoch.Add(at), f, 0.016)
			sent += 0.016
		}
		if got, want := worstError(samples, 1, 0, time.Minute, 30*time.Second), -span.Seconds()/30; math.Abs(got-want) > 0.01 {
			t.Errorf("a span of %v: the worst 30 s are off by %.3f, want %.3f", span, got, want)
		}
	}
}

func TestAWithdrawnRequestCostsNothing(t *testing.T) {
	now := time.Unix(1e9, 0)
	w := new(Window)
	flows := make([]Flow, 4)
	w.SetRate(now, 1)
	for i := range flows[:3] {
		w.Enqueue(now, &flows[i], 10)
	}
	w.Withdraw(now, &flows[1])
	w.Enqueue(now, &flows[3], 10)
	for i, want := range map[int]time.Duration{0: 0, 2: 10 * time.Second, 3: 20 * time.Second} {
		if got := w.Turn(now, &flows[i]); got != want {
			t.Errorf("request %d waits %v, want %v", i, got, want)
		}
	}
}
