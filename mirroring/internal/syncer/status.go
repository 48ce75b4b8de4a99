package syncer

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
)

// maxSkipped bounds the rows of one kind in a report.
const maxSkipped = 1000

// reasons says, by name, why things are left out.
type reasons map[string]string

// status is what a worker last saw, for reports and metrics. It is safe for concurrent use.
type status struct {
	mu sync.Mutex
	// row has the fields that need no assembly.
	row report.MirrorLink
	// tried is false until the first attempt to reach the source has ended.
	tried, reachable bool
	skipped          map[string]reasons
}

func (s *status) update(change func(row *report.MirrorLink)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.row)
}

func (s *status) setReachable(reachable bool) {
	s.update(func(row *report.MirrorLink) {
		if s.tried, s.reachable = true, reachable; reachable {
			row.ContactMs = time.Now().UnixMilli()
		}
	})
}

// setError reports whether failing has begun or ended.
func (s *status) setError(err error) (changed bool) {
	s.update(func(row *report.MirrorLink) {
		changed = (row.Error == "") != (err == nil)
		if row.Error = ""; err != nil {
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

func (s *status) report() report.MirrorLink {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.row
	for _, kind := range sortedKeys(s.skipped) {
		names := sortedKeys(s.skipped[kind])
		for _, name := range names[:min(len(names), maxSkipped)] {
			row.Skipped = append(row.Skipped, report.Skipped{Kind: kind, Name: name, Reason: s.skipped[kind][name]})
		}
		if more := len(names) - maxSkipped; more > 0 {
			row.Skipped = append(row.Skipped, report.Skipped{Kind: kind, Name: fmt.Sprintf("(%d more)", more), Reason: "not listed"})
		}
	}
	return row
}
