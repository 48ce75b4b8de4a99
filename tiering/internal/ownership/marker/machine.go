// Package marker is the pure state of an instance's knowledge of whether its store is the cluster's.
// A store that refuses to answer must never clear a store that was found to be wrong.
package marker

import (
	"time"
)

// An instance with a wrong bucket or a missing mount would upload segments that no other instance finds. So the cluster keeps a marker
// object in its store, and records the marker's id in its metadata. Each instance searches for that marker before it writes.

// Retry is how long a search without success counts.
const Retry = 5 * time.Second

// State is what a search has shown. It looks for the marker, or for the objects of a cluster that has none.
type State int

const (
	// Unknown means that the store has not answered yet, or that the cluster has nothing to look for.
	Unknown State = iota
	// Found means that the store is the cluster's.
	Found
	// FoundElsewhere means the same, but the marker is only under another prefix than this instance's.
	FoundElsewhere
	// Unmarked means that the marker is gone, but that the claims in the store show it to be the cluster's.
	Unmarked
	// Untold means that the store refuses to tell. It is used, since credentials need no access to the claims' folder for copying.
	Untold
	// Wrong means that the store lacks what the cluster's has. Nothing is written into it.
	Wrong
)

// Search is the outcome of a search.
type Search struct {
	State State
	// Problem says why the state is Wrong.
	Problem error
}

// Machine is a value: each change returns the next one. The zero Machine is Unknown.
type Machine struct {
	Search
	// ID is the marker that was searched for; empty for the objects.
	ID         string
	searchedAt time.Time
	// nextMark is when to try again after the store has refused a marker, or the controller has ignored it.
	nextMark time.Time
}

func (m Machine) isFound() bool { return m.State == Found || m.LacksMarker() }

// LacksMarker reports whether the store is the cluster's, and should get the marker under this instance's prefix.
func (m Machine) LacksMarker() bool { return m.State == FoundElsewhere || m.State == Unmarked }

// IsRecheckDue reports whether to look if a marker that was found is still there.
func (m Machine) IsRecheckDue(now time.Time, pause time.Duration) bool {
	return m.State == Found && now.Sub(m.searchedAt) >= max(Retry, pause)
}

// Rechecked takes the outcome of that look. It never makes the store wrong, because the instance's settings are those that led to
// the marker: what an emptied store has lost, the replicas must upload while they have it.
func (m Machine) Rechecked(s Search, now time.Time) Machine {
	if s.State == FoundElsewhere || s.State == Unmarked {
		m.Search = s
	}
	m.searchedAt = now
	return m
}

// MustSearch reports whether the state is outdated, given the marker that the cluster has recorded.
func (m Machine) MustSearch(id string, now time.Time) bool {
	switch {
	case m.State == Unknown, m.ID != id:
		return true
	case m.isFound():
		return false
	}
	return now.Sub(m.searchedAt) >= Retry
}

// Searched takes the outcome of a search for a marker, or of writing it.
func (m Machine) Searched(id string, s Search, now time.Time) Machine {
	if s.State == Unknown {
		return m
	}
	if s.State == Untold && m.State == Wrong {
		s = m.Search
	}
	m.Search = s
	m.ID = id
	m.searchedAt = now
	return m
}

// Doubted asks for a new search, because the store may have been emptied. A wrong store stays wrong meanwhile.
func (m Machine) Doubted() Machine {
	if m.State != Wrong {
		m.Search = Search{}
	}
	return m
}

// MayMarkFirst reports, after a search, whether this store may get the first marker. If the cluster has objects, it must show them.
func (m Machine) MayMarkFirst() bool { return m.State == Unknown || m.isFound() }

// IsMarkDue reports whether the last attempt to write the first marker was long enough ago.
func (m Machine) IsMarkDue(now time.Time) bool { return !now.Before(m.nextMark) }

// TriedToMark postpones the next attempt.
func (m Machine) TriedToMark(now time.Time, pause time.Duration) Machine {
	m.nextMark = now.Add(max(Retry, pause))
	return m
}
