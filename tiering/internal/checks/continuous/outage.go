package continuous

import "time"

// followStore repeats the checks that got no answer as soon as the store is back. Their pauses grow to an hour during an outage, and
// the operator would be told for that long that objects are unchecked.
func (s *Checker) followStore(wasAway, isAway bool) {
	if isAway || !wasAway {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, t := range s.tasks {
		if t.checking || t.objects.Report(now).Unchecked != "" { // One that runs may yet fail for the outage.
			t.objects.CheckBy(now)
		}
	}
}
