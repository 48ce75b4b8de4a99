package procs

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestPolicy(t *testing.T) {
	// load lasts for some checks.
	type load struct {
		checks               int
		usedCores, freeCores float64
	}
	stretch := strings.Repeat("1", maxSingleChecks)
	for name, c := range map[string]struct {
		loads []load
		// want has a 1 for each check that decides on one thread.
		want string
	}{
		"a core to spare":              {[]load{{3, 0.5, 1.2}}, "..."},
		"idle on a full machine":       {[]load{{3, 0.02, 0}}, "..."},
		"more than a core of a full":   {[]load{{3, 1.4, 0}}, "..."},
		"half a core of a full":        {[]load{{3, 0.5, 0.2}}, "111"},
		"the load grows":               {[]load{{2, 0.5, 0.2}, {2, 1, 0.1}}, "11.."},
		"the others finish":            {[]load{{2, 0.5, 0.2}, {2, 0.5, 1.4}}, "11.."},
		"noise on all threads":         {[]load{{1, 0.7, 0.4}, {2, 0.7, 0.25}}, "..."},
		"noise on one thread":          {[]load{{1, 0.5, 0.2}, {2, 0.7, 0.25}}, "111"},
		"more threads get no more":     {[]load{{maxSingleChecks + 3, 0.5, 0}}, stretch + ".11"},
		"more threads get more shares": {[]load{{maxSingleChecks + 1, 0.5, 0}, {2, 3, 0}}, stretch + "..."},
	} {
		var p policy
		got, now := "", clocks{idle: time.Hour}
		for _, l := range c.loads {
			for range l.checks {
				before := now
				now.at = now.at.Add(checkInterval)
				now.used += time.Duration(l.usedCores * float64(checkInterval))
				now.idle += time.Duration(l.freeCores * float64(checkInterval))
				p.observe(before, now)
				got += map[bool]string{false: ".", true: "1"}[p.single()]
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestUnknownIdleTimeMeansAllThreads(t *testing.T) {
	for _, idle := range [][2]time.Duration{{0, 0}, {time.Hour, 0}, {0, time.Millisecond}} {
		p := policy{checksLeft: maxSingleChecks}
		before := clocks{idle: idle[0]}
		p.observe(before, clocks{at: before.at.Add(time.Second), used: time.Second / 2, idle: idle[1]})
		if p.single() {
			t.Errorf("idle times %v: got one thread, want all", idle)
		}
	}
}

func TestIdleTime(t *testing.T) {
	for stat, want := range map[string]time.Duration{
		"cpu  101 2 303 4000 50 0 6 7 0 0\ncpu0 1 2 3 4 5 0 6 7 0 0\n": 40500 * time.Millisecond,
		"cpu  0 0 0 0 0 0 0 0 0 0\n":                                   0, // a sandbox that hides the machine
		"cpu  101 2 303\n":                                             0,
		"":                                                             0,
	} {
		if got := idleTime(strings.NewReader(stat)); got != want {
			t.Errorf("%q: got %v, want %v", stat, got, want)
		}
	}
}

func TestTheProcessClockAdvances(t *testing.T) {
	before := readClocks()
	for deadline := before.at.Add(time.Minute); readClocks().used <= before.used; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatalf("still %v of CPU time after a minute of work, want more", before.used)
		}
	}
}
