package clustertime

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

const (
	// readingLife is how long a silent process counts.
	readingLife = 5 * Interval
	// votersPatience is how long a controller waits for voters, which may be down.
	votersPatience = 15 * time.Second
)

// Report is what a process's clock has just shown.
type Report struct {
	Member metadata.Member
	Host   string
	Time   time.Time
}

type heardClock struct {
	reading
	host string
}

// Tally is the active controller's view of all clocks. Each process reports its system's clock at every Interval. The Tally finds the
// median of those, judges how many clocks support it, and lets Clock.Weigh decide whether the cluster's time follows it. It is safe for
// concurrent use.
type Tally struct {
	// Clock is the controller's.
	Clock *Clock
	// SingleProcess means that the cluster has only one clock.
	SingleProcess bool

	mu    sync.Mutex
	heard map[metadata.Member]heardClock
	// aloneAt is when no two processes had last been heard.
	aloneAt time.Time
}

// Voters returns the controllers and storage nodes. They stay registered while a cluster is down, so they show whether the
// processes that have started are only those of one machine.
func Voters(image metadata.Reader) (voters []metadata.Member) {
	for _, c := range image.Controllers() {
		voters = append(voters, metadata.Member{Kind: metadata.Voter, ID: c.ID})
	}
	for _, b := range image.Brokers() {
		voters = append(voters, metadata.StorageNode(b.ID))
	}
	return voters
}

// Compare notes at least one report, and returns the cluster's time.
func (t *Tally) Compare(voters []metadata.Member, reports ...Report) Answer {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if t.heard == nil {
		t.heard = map[metadata.Member]heardClock{}
	}
	maps.DeleteFunc(t.heard, func(_ metadata.Member, h heardClock) bool { return now.Sub(h.taken) > readingLife })
	if len(t.heard) < 2 {
		t.aloneAt = now
	}
	for _, r := range reports {
		t.heard[r.Member] = heardClock{reading{r.Time, now}, r.Host}
	}
	a := t.Clock.Weigh(t.median(now, voters))
	a.Disagreements = t.disagreements(now, a)
	return a
}

// medianOf returns the median of some dates. Of two in the middle it takes the earlier, by which less expires. The median is decided if
// it does not rest on one clock alone: there are three or more, or two that agree.
func medianOf(shown []time.Time) (median time.Time, decided bool) {
	slices.SortFunc(shown, time.Time.Compare)
	return shown[(len(shown)-1)/2], len(shown) > 2 || len(shown) == 2 && within(Tolerance, shown[0], shown[1])
}

// median returns the median of the clocks, and how well it is supported. Each host has one vote, because its processes share a clock. If
// there is only one host, its processes vote.
func (t *Tally) median(now time.Time, voters []metadata.Member) (median time.Time, support Support) {
	byHost := map[string][]time.Time{}
	for _, h := range t.heard {
		byHost[h.host] = append(byHost[h.host], h.at(now))
	}
	var ofHosts []time.Time
	var decided bool
	for _, shown := range byHost {
		median, decided = medianOf(shown)
		ofHosts = append(ofHosts, median)
	}
	if len(ofHosts) > 1 {
		median, decided = medianOf(ofHosts)
	}
	mostVoters := t.mostShow(voters, reading{median, now})
	switch {
	case t.SingleProcess:
		return median, OnlyClock
	case !decided:
		return median, TooFewClocks
	case mostVoters && t.allShow(reading{median, now}):
		return median, AllClocks
	case mostVoters, now.Sub(t.aloneAt) >= votersPatience:
		return median, MostClocks
	}
	return median, TooFewClocks
}

// mostShow reports whether a majority of the voters has been heard, and agrees with the median.
func (t *Tally) mostShow(voters []metadata.Member, median reading) bool {
	agreeing := 0
	for _, voter := range voters {
		if h, ok := t.heard[voter]; ok && h.aheadOf(median).Abs() <= Tolerance {
			agreeing++
		}
	}
	return 2*agreeing > len(voters)
}

func (t *Tally) allShow(median reading) bool {
	for _, h := range t.heard {
		if h.aheadOf(median).Abs() > precision {
			return false
		}
	}
	return true
}

func (t *Tally) disagreements(now time.Time, a Answer) (all []report.Disagreement) {
	stamp := func(at time.Time) string { return at.UTC().Format(time.RFC3339) }
	for member, h := range t.heard {
		if !within(Tolerance, h.at(now), a.Time) {
			all = append(all, report.Disagreement{
				Kind: report.WrongClock, Key: "clock", Process: member.String() + " on " + h.host, Value: stamp(h.at(now)),
				Other: "the cluster", OtherValue: stamp(a.Time),
			})
		}
	}
	slices.SortFunc(all, func(a, b report.Disagreement) int { return cmp.Compare(a.Process, b.Process) })
	if a.Pause > Tolerance {
		all = append(all, report.Disagreement{
			Kind: report.TimeJumped, Key: "clock", Process: "the cluster", Value: stamp(a.Time), OtherValue: stamp(a.Time.Add(a.Pause)),
		})
	}
	return all
}
