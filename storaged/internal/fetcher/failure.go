package fetcher

import "chancery.example/chancery.git/services/kafka"

// Failure returns why the last fetch for a replica failed, or "" if it did not.
func (s *Set) Failure(k kafka.TopicIDPartition) string {
	s.mu.Lock()
	w := s.placed[k]
	s.mu.Unlock()
	if w == nil {
		return ""
	}
	if text := w.lastFailure.Load(); text != nil {
		return *text
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.parts[k]; p != nil && p.failures > 0 {
		return p.lastFailure.Name()
	}
	return ""
}
