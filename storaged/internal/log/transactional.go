package log

import "slices"

// HasTransactionalProducers reports whether a producer that has not expired has ended a transaction in this log. It is safe for
// concurrent use.
func (l *Log) HasTransactionalProducers() bool {
	l.producers.mu.Lock()
	defer l.producers.mu.Unlock()
	return slices.ContainsFunc(l.producers.all, func(p *producer) bool { return p.coordinatorEpoch >= 0 })
}
