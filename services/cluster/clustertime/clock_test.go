package clustertime

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

func TestWithDate(t *testing.T) {
	for _, ahead := range []time.Duration{-60 * year, -time.Minute, time.Minute, 60 * year} {
		now := time.Now()
		date := now.Round(0).Add(ahead)
		if got := withDate(now, date); got.UnixNano() != date.UnixNano() || got.Sub(now) != 0 {
			t.Errorf("got %v, want the date %v with the monotonic reading of %v", got, date, now)
		}
	}
}

// cluster has a controller's tally, and the clock of another process. The first three processes are the voters.
type cluster struct {
	t      *testing.T
	tally  *Tally
	member *Clock
	hosts  map[int]string
}

func inCluster(t *testing.T, name string, test func(*cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(&cluster{t: t, tally: &Tally{Clock: NewClock()}, member: NewClock()}) })
	})
}

// run lets processes report for some time, each with a clock that is so far ahead.
func (c *cluster) run(length time.Duration, ahead ...time.Duration) {
	voters := []metadata.Member{metadata.StorageNode(0), metadata.StorageNode(1), metadata.StorageNode(2)}
	for range length / Interval {
		for i, a := range ahead {
			c.member.Take(c.tally.Compare(voters, Report{metadata.StorageNode(int32(i)), c.hosts[i], time.Now().Add(a)}))
		}
		time.Sleep(Interval)
	}
}

func (c *cluster) expect(ahead time.Duration, inDoubt bool, kinds ...report.DisagreementKind) {
	c.t.Helper()
	var reported []report.DisagreementKind
	for _, d := range c.member.Disagreements() {
		reported = append(reported, d.Kind)
	}
	got := fmt.Sprint(time.Until(c.member.Now()), c.member.InDoubt(), reported)
	want := fmt.Sprint(ahead, inDoubt, kinds)
	if got != want {
		c.t.Errorf("the time's lead, the doubt and the reports: got %s, want %s", got, want)
	}
}

func TestOneWrongClock(t *testing.T) {
	for _, off := range []time.Duration{-year, -2 * time.Minute, 2 * time.Minute, year} {
		inCluster(t, fmt.Sprint("in a cluster that starts, ", off), func(c *cluster) {
			c.run(time.Hour, off)
			c.expect(off, true)
			c.run(time.Hour, off, 0)
			c.expect(min(off, 0), true, report.WrongClock)
			c.run(Interval, off, 0, 0)
			c.expect(0, false, report.WrongClock)
			c.run(Interval, 0, 0, 0)
			c.expect(0, false)
		})
		inCluster(t, fmt.Sprint("in a controller that has just started, ", off), func(c *cluster) {
			c.run(Interval, 0, 0, 0)
			c.tally = &Tally{Clock: NewClock()}
			c.run(time.Hour, off)
			c.expect(0, false)
		})
		inCluster(t, fmt.Sprint("in a standby that takes over, ", off), func(c *cluster) {
			c.run(Interval, off, 0, 0)
			c.tally = &Tally{Clock: c.member}
			c.run(time.Hour, off)
			c.expect(0, false, report.WrongClock)
		})
	}
}

func TestAllClocks(t *testing.T) {
	inCluster(t, "are later after a restart", func(c *cluster) {
		c.run(Interval, 10*day, 10*day)
		c.expect(10*day, false)
	})
	inCluster(t, "differ", func(c *cluster) {
		c.run(Interval, -time.Hour, 0, time.Hour)
		c.expect(0, true, report.WrongClock, report.WrongClock)
		c.run(votersPatience+Interval, -time.Hour, 0, time.Hour)
		c.expect(0, false, report.WrongClock, report.WrongClock)
	})
	inCluster(t, "jump ahead and come back, again and again", func(c *cluster) {
		c.run(Interval, 0, 0, 0)
		for _, length := range []time.Duration{0, time.Minute, 2 * maxPause} {
			c.run(Interval, year, year, year)
			c.expect(year, true, report.TimeJumped)
			c.run(length, year, year, year)
			c.run(Interval, 0, 0, 0)
			c.expect(0, true)
			c.run(jumpPatience, 0, 0, 0)
			c.expect(0, false)
		}
	})
	inCluster(t, "jump ahead and stay, in containers with their own names", func(c *cluster) {
		c.hosts = map[int]string{0: "a", 1: "b", 2: "c"}
		c.run(Interval, 0, 0, 0)
		c.run(Interval, day, day, day)
		c.expect(day, true, report.TimeJumped)
		c.run(maxPause, day, day, day)
		c.expect(day, false)
	})
	inCluster(t, "jump ahead twice, and come back once", func(c *cluster) {
		for _, ahead := range []time.Duration{0, day, year, day} {
			c.run(Interval, ahead, ahead, ahead)
		}
		c.expect(day, true, report.TimeJumped)
	})
	inCluster(t, "go back, long after a jump ahead", func(c *cluster) {
		c.run(Interval, 0, 0, 0)
		c.run(2*maxPause, day, day, day)
		c.run(jumpPatience/2, time.Hour, time.Hour, time.Hour)
		c.expect(day, false, report.WrongClock, report.WrongClock, report.WrongClock)
		c.run(jumpPatience, time.Hour, time.Hour, time.Hour)
		c.expect(time.Hour, false)
	})
	inCluster(t, "but one jump and come back, again and again", func(c *cluster) {
		for range 5 {
			c.run(Interval, 0, 0, 0)
			c.run(jumpPatience/2, year, year, 0)
			c.expect(0, false, report.WrongClock, report.WrongClock)
		}
		c.run(jumpPatience, year, year, 0)
		c.expect(year, true, report.WrongClock, report.TimeJumped)
	})
	inCluster(t, "are corrected at the end of the pause", func(c *cluster) {
		c.tally.SingleProcess = true
		c.run(Interval, 0)
		c.run(maxPause-time.Minute, year)
		c.run(3*time.Minute, 0)
		c.expect(0, false)
	})
}

func TestOneProcessThatResumesWaitsForNoComparison(t *testing.T) {
	inCluster(t, "after a day", func(c *cluster) {
		c.tally.SingleProcess = true
		c.member = c.tally.Clock
		c.run(Interval, -day) // The system's clock is a day ahead of this last reading.
		c.expect(0, true)
		c.run(Interval, 0)
		c.expect(0, true, report.TimeJumped)
		c.run(maxPause, 0)
		c.expect(0, false)
	})
}

func TestAStartWithTheWrongTimeIsDoubtedOnceTheClockIsCorrected(t *testing.T) {
	inCluster(t, "of one process", func(c *cluster) {
		c.tally.SingleProcess = true
		c.member = c.tally.Clock
		c.run(Interval, year)
		c.run(Interval, 0)
		c.expect(year, true, report.WrongClock)
		c.run(jumpPatience+readingLife, 0)
		c.expect(0, false)
	})
}

func TestAHostHasOneVote(t *testing.T) {
	inCluster(t, "although it runs most processes", func(c *cluster) {
		wrong := slices.Repeat([]report.DisagreementKind{report.WrongClock}, 3)
		c.hosts = map[int]string{0: "a", 1: "b", 2: "b", 3: "a", 4: "a", 5: "c"}
		c.run(time.Hour, year, 0, 0, year, year)
		c.expect(0, true, wrong...)
		c.run(Interval, year, 0, 0, year, year, 0)
		c.expect(0, false, wrong...)
	})
}
