package syncer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// maxSkipped bounds the rows of one kind in a report.
const maxSkipped = 1000

// reasons says, by name, why things are left out.
type reasons map[string]string

// all gives one reason to several names.
func (r reasons) all(names []string, reason string) reasons {
	for _, name := range names {
		r[name] = reason
	}
	return r
}

// status is what a worker last saw, for reports and metrics. It is safe for concurrent use.
type status struct {
	mu sync.Mutex
	// row has the fields that need no assembly.
	row report.MirrorLink
	// tried is false until the first attempt to reach the source has ended.
	tried, reachable bool
	started          time.Time
	skipped          map[string]reasons
	// selected has the topics that the link selected at the source at selectedAt. It is never changed in place.
	selected   []report.SourceTopic
	selectedAt time.Time
	// waits has what the topics in each state wait for.
	waits map[mirror.State]reasons
	// leftBehind has how far the source has grown since each promotion, and growth the same for recent promotions.
	growth, leftBehind map[string]int64
	// tenants are those that the link selects or copies. It is never changed in place.
	tenants []report.SelectedTenant
	// states are those that the tenants had here when the source listed them.
	states plan.Tenants
	shared []report.SharedTopic
	// tenantWaits has what the tenants' promotions wait for, and fenceProblems why the source has refused their fences.
	tenantWaits, fenceProblems map[tenant.Prefix]string
	// trialWaits has what the trials that begin or end wait for.
	trialWaits map[tenant.Prefix]string
}

func (s *status) setTenants(tenants []report.SelectedTenant, states plan.Tenants) {
	s.update(func(*report.MirrorLink) {
		s.tenants = tenants
		s.states = states
	})
}

// currentRound is round without the tenants that this cluster has taken over since. What kept one from being copied then no longer
// matters, and the source may never answer again.
func (s *status) currentRound(link string, now *metadata.Mirrors) report.Round {
	r := s.round(link)
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Tenants = lists.Filter(r.Tenants, func(t report.SelectedTenant) bool {
		return !s.states[t.Prefix].IsCopied() || !now.Tenant(t.Prefix).HasEnded()
	})
	return r
}

func (s *status) setShared(shared []report.SharedTopic) {
	s.update(func(*report.MirrorLink) { s.shared = shared })
}

func (s *status) setTenantWaits(waitsFor map[tenant.Prefix]string) {
	s.update(func(*report.MirrorLink) { s.tenantWaits = waitsFor })
}

func (s *status) setTrialWaits(waitsFor map[tenant.Prefix]string) {
	s.update(func(*report.MirrorLink) { s.trialWaits = waitsFor })
}

func (s *status) setFenceProblem(p tenant.Prefix, problem error) {
	s.update(func(*report.MirrorLink) {
		if s.fenceProblems == nil {
			s.fenceProblems = map[tenant.Prefix]string{}
		}
		delete(s.fenceProblems, p)
		if problem != nil {
			s.fenceProblems[p] = problem.Error()
		}
	})
}

// tenantWaitsFor says what a tenant's promotion or trial waits for.
func (s *status) tenantWaitsFor(p tenant.Prefix, state *mirror.Tenant) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch problem := cmp.Or(s.fenceProblems[p], s.row.Error); {
	case state.Trial != "":
		return s.trialWaits[p]
	case state.Hold:
		return heldBy
	case !state.SourceFenced && problem != "":
		return "the source to be fenced, or a failover: " + problem
	case !state.SourceFenced:
		return "the source to be fenced"
	}
	return cmp.Or(s.tenantWaits[p], "the source to answer")
}

const heldBy = "the operator, who holds the promotion"

func (s *status) setWaits(state mirror.State, waitsFor reasons) {
	s.update(func(*report.MirrorLink) {
		if s.waits == nil {
			s.waits = map[mirror.State]reasons{}
		}
		s.waits[state] = waitsFor
	})
}

func (s *status) setGrowth(growth, leftBehind map[string]int64) {
	s.update(func(*report.MirrorLink) {
		s.growth = growth
		s.leftBehind = leftBehind
	})
}

func (s *status) setSelected(at time.Time, topics []report.SourceTopic) {
	s.update(func(*report.MirrorLink) {
		s.selectedAt = at
		s.selected = topics
	})
}

// round returns what the last round has selected.
func (s *status) round(link string) report.Round {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := report.Round{Link: link, AgeMs: -1, Error: s.row.Error, Topics: s.selected, Tenants: s.tenants, Shared: s.shared}
	if !s.selectedAt.IsZero() {
		r.AgeMs = time.Since(s.selectedAt).Milliseconds() + 1 // It must not seem newer than it is.
	}
	return r
}

func (s *status) update(change func(row *report.MirrorLink)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.row)
}

func (s *status) setContact(failure error) {
	s.update(func(row *report.MirrorLink) {
		s.tried = true
		s.reachable = failure == nil
		row.OtherClusterID = ""
		if other, isOther := errors.AsType[*source.OtherClusterError](failure); isOther {
			row.OtherClusterID = other.ID
		}
		if s.reachable {
			row.ContactMs = time.Now().UnixMilli()
		}
	})
}

// setError reports whether failing has begun or ended.
func (s *status) setError(err error) (changed bool) {
	s.update(func(row *report.MirrorLink) {
		changed = (row.Error == "") != (err == nil)
		row.Error = ""
		if err != nil {
			row.Error = err.Error()
		}
	})
	return changed
}

// skip replaces what is left out of one kind, and takes ownership of the map.
func (s *status) skip(kind string, skipped reasons) {
	s.update(func(*report.MirrorLink) {
		if s.skipped == nil {
			s.skipped = map[string]reasons{}
		}
		s.skipped[kind] = skipped
	})
}

// skipMore adds to what skip has set.
func (s *status) skipMore(kind string, skipped reasons) {
	s.update(func(*report.MirrorLink) {
		if s.skipped[kind] != nil {
			maps.Copy(s.skipped[kind], skipped)
		}
	})
}

// report returns the link's row. Its endings have the local names of the topics.
func (s *status) report(mirrors plan.Mirrors) report.MirrorLink {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.row
	row.FailsInPart = row.Error != "" && s.reachable
	for _, kind := range sortedKeys(s.skipped) {
		names := sortedKeys(s.skipped[kind])
		for _, name := range names[:min(len(names), maxSkipped)] {
			row.Skipped = append(row.Skipped, report.Skipped{Kind: kind, Name: name, Reason: s.skipped[kind][name]})
		}
		if more := len(names) - maxSkipped; more > 0 {
			row.Skipped = append(row.Skipped, report.Skipped{Kind: kind, Name: fmt.Sprintf("(%d more)", more), Reason: "not listed"})
		}
	}
	for _, name := range mirrors.Names() {
		m := mirrors[name]
		ending := report.Ending{Topic: m.Local.Name}
		switch m.State {
		case mirror.Promoting:
			ending.WaitsFor = cmp.Or(s.waits[m.State][name], "the source to answer")
			if m.Hold {
				ending.WaitsFor = heldBy
			} else if m.WithTenant {
				ending.WaitsFor = "the promotion of its tenant"
			}
		case mirror.Sealed:
			ending.WaitsFor = cmp.Or(s.waits[m.State][name], "its leaders to end the open transactions and replicate the log")
		case mirror.Promoted:
			ending.SourceGrewBy = s.growth[name]
			ending.LeftBehind = s.leftBehind[name]
		default:
		}
		if ending.WaitsFor != "" || ending.LeftBehind > 0 {
			row.Endings = append(row.Endings, ending)
		}
	}
	return row
}
