package flows

import (
	"sync"
	"sync/atomic"
)

// Loads has the bytes that calls have on their way on each connection of a group. The first connection is the shared one. It is safe
// for concurrent use.
type Loads struct {
	rule  Rule
	mu    sync.Mutex
	bytes []int
}

// NewLoads creates the loads of a shared connection and those for bulk.
func NewLoads(rule Rule) *Loads { return &Loads{rule: rule, bytes: make([]int, 1+rule.Count())} }

// Begin chooses the connection for a call that is expected to move so many bytes. End must follow.
func (l *Loads) Begin(bytes int) (connection int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rule.Busy(sum(l.bytes)) {
		connection = 1 + least(l.bytes[1:])
	}
	if l.rule.Stays(bytes, l.bytes[0], l.bytes[connection]) {
		connection = 0
	}
	l.bytes[connection] += bytes
	return connection
}

// BeginBulk is Begin for a call that must not delay those on the shared connection.
func (l *Loads) BeginBulk(bytes int) (connection int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	connection = 1
	if l.rule.Busy(sum(l.bytes)) {
		connection += least(l.bytes[1:])
	}
	l.bytes[connection] += bytes
	return connection
}

// End takes a call off its connection.
func (l *Loads) End(connection, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes[connection] -= bytes
}

// Estimate is the size to expect of the next answer: that of the last, but at least half of the estimate before. The zero value
// expects nothing. It is safe for concurrent use, and of two answers at once it may note only one.
type Estimate struct{ bytes atomic.Int64 }

// Note adds an answer.
func (e *Estimate) Note(bytes int) { e.bytes.Store(max(int64(bytes), e.bytes.Load()/2)) }

// Bytes returns the estimate.
func (e *Estimate) Bytes() int { return int(e.bytes.Load()) }
