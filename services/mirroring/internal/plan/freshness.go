package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// Freshness knows how old each group's offsets here are.
type Freshness struct {
	// first, last and lastComplete are times of readings of the source's groups. A complete reading has all groups.
	first, last, lastComplete time.Time
	groups                    map[Group]freshness
}

type freshness struct {
	// asOf is a time at which the source had nothing newer than is here; zero if none is known.
	asOf     time.Time
	followed bool
}

// List takes in the groups that have offsets to follow, or may have. A complete list has all of them.
func (f *Freshness) List(at time.Time, groups []Group, complete bool) {
	earlier := f.groups
	if complete || f.groups == nil {
		f.groups = make(map[Group]freshness, len(groups))
	}
	for _, g := range groups {
		f.groups[g] = cmp.Or(earlier[g], freshness{asOf: f.lastComplete})
	}
	f.first = cmp.Or(f.first, at)
	f.last = at
	if complete {
		f.lastComplete = at
	}
}

// Reach notes that a group's offsets here are those that the source had at a time.
func (f *Freshness) Reach(g Group, at time.Time) {
	if state, listed := f.groups[g]; listed && !at.Before(state.asOf) {
		f.groups[g] = freshness{at, true}
	}
}

// Oldest returns a time at which the source had no newer offsets than are here, in any group; zero if none is known.
func (f *Freshness) Oldest() time.Time {
	oldest := f.lastComplete
	for _, state := range f.groups {
		if state.asOf.Before(oldest) {
			oldest = state.asOf
		}
	}
	return oldest
}

// Stale returns the groups that have never followed, or were further behind than a limit at the last reading. The oldest come first.
func (f *Freshness) Stale(limit time.Duration) (stale []report.StaleGroup) {
	for g, state := range f.groups {
		if behind := max(f.last.Sub(cmp.Or(state.asOf, f.first)), 0); behind > limit || !state.followed {
			stale = append(stale, report.StaleGroup{Group: g.Name, BehindMs: behind.Milliseconds(), Never: !state.followed})
		}
	}
	slices.SortFunc(stale, func(a, b report.StaleGroup) int {
		return cmp.Or(cmp.Compare(b.BehindMs, a.BehindMs), strings.Compare(a.Group, b.Group))
	})
	return stale
}
