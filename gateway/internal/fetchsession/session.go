// Package fetchsession keeps the fetch sessions of clients (KIP-227): a client names its partitions once and then only
// what changes, and the gateway answers only with what changed.
//
// It decides which partitions a fetch reads and which of them the response includes. It must never read partitions or know where
// they are. Sessions belong to the gateway, not to a connection.
package fetchsession

import (
	"math"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Session epochs with a special meaning.
const (
	// InitialEpoch opens a session.
	InitialEpoch int32 = 0
	// FinalEpoch asks for everything without opening a session, and closes the one that it names.
	FinalEpoch int32 = -1
)

// NoSession is the session id of a fetch without a session.
const NoSession int32 = 0

// Key names a partition: by topic id from version 13 of Fetch on, by name before. The other of the two is zero.
type Key struct {
	TopicID   uuid.UUID
	Topic     string
	Partition int32
}

// Read is the request for one partition.
type Read struct {
	Key
	FetchOffset      int64
	LogStartOffset   int64
	LeaderEpoch      int32
	LastFetchedEpoch int32
	MaxBytes         int32
	// KnownAs is the name that TopicID last resolved to. The reader sets it, and a session remembers it.
	KnownAs string
}

// Outcome is the part of a Read's result that decides whether the response includes the partition.
type Outcome struct {
	HighWatermark  int64
	LogStartOffset int64
	Bytes          int
	// An error, a preferred read replica and a diverging epoch are repeated in every response while they last.
	Failed    bool
	Preferred bool
	Diverging bool
	// Idle parks the partition: later fetches leave it out until the client names it or the reader wakes it.
	Idle bool
}

// entry is a partition of a session. The entries of a session form a ring in the order in which they are read: those that had
// data go last, so that each has its turn when the response's size is limited.
type entry struct {
	read           Read
	highWatermark  int64
	logStartOffset int64
	previous, next *entry
	parked         bool
}

// Session is the state of one session. The mutex guards everything below it.
type session struct {
	id       int32
	owner    string
	tenant   tenant.Prefix
	usesIDs  bool
	created  time.Time
	lastUsed time.Time
	// older and newer link the sessions by their last use; size is what the cache knows of the number of partitions. The
	// cache guards these and lastUsed.
	older, newer              *session
	size, weight, longestName int

	mu      sync.Mutex
	epoch   int32
	entries map[Key]*entry
	// ring is the sentinel of the entries that each fetch reads, and awake their number; parked is that of the others.
	ring, parked entry
	awake        int
	// watch is nil while a fetch has it.
	watch any
}

func newSession(id int32, usesIDs bool, now time.Time, size int) *session {
	s := &session{id: id, usesIDs: usesIDs, created: now, epoch: 1, entries: make(map[Key]*entry, size)}
	s.ring.next, s.ring.previous = &s.ring, &s.ring
	s.parked.next, s.parked.previous = &s.parked, &s.parked
	return s
}

func (s *session) add(e *entry) {
	s.entries[e.read.Key] = e
	s.pushBack(e)
}

func (s *session) pushBack(e *entry) {
	ring := &s.parked
	if !e.parked {
		ring = &s.ring
		s.awake++
	}
	e.previous = ring.previous
	e.next = ring
	e.previous.next, ring.previous = e, e
}

// moveBack makes an entry the last of the parked ones, or of those that are read.
func (s *session) moveBack(e *entry, parked bool) {
	s.unlink(e)
	e.parked = parked
	s.pushBack(e)
}

func (s *session) unlink(e *entry) {
	if !e.parked {
		s.awake--
	}
	e.previous.next, e.next.previous = e.next, e.previous
	e.previous = nil
	e.next = nil
}

// update takes over what a request says about the session's partitions.
func (s *session) update(wanted []Read, forgotten []Key) {
	for _, w := range wanted {
		if e := s.entries[w.Key]; e != nil {
			w.KnownAs = e.read.KnownAs
			e.read = w
			if e.parked {
				s.moveBack(e, false)
			}
			continue
		}
		s.add(&entry{read: w, highWatermark: -1, logStartOffset: -1})
	}
	for _, k := range forgotten {
		if e := s.entries[k]; e != nil {
			delete(s.entries, k)
			s.unlink(e)
		}
	}
}

// mustInclude reports whether the response must include the partition, and records what the client then knows.
func (e *entry) mustInclude(o Outcome) bool {
	include := o.Bytes > 0 || o.Failed || o.Preferred || o.Diverging ||
		e.highWatermark != o.HighWatermark || e.logStartOffset != o.LogStartOffset
	e.highWatermark = o.HighWatermark
	e.logStartOffset = o.LogStartOffset
	if o.Failed {
		// Forces the partition into the response once the error clears.
		e.highWatermark = -1
	}
	return include
}

// Fetch is a fetch in progress.
type Fetch struct {
	// Reads are the partitions to read, in order, each once.
	Reads []Read
	// Size is the number of partitions in the session, including parked ones; 0 unless the fetch is incremental.
	Size int
	// Watch is the reader's means of knowing when to wake parked partitions. Finish passes it on to the session's next fetch. A
	// fetch that inherits none, for example because its predecessor is still running, starts with no partition parked.
	Watch any

	cache   *Cache
	owner   string
	opens   bool
	usesIDs bool
	// session and entries are set for an incremental fetch; entries are those of Reads.
	session *session
	entries []*entry
	epoch   int32
}

func (f *Fetch) include(e *entry) {
	f.Reads = append(f.Reads, e.read)
	f.entries = append(f.entries, e)
}

// Wake appends a parked partition of an incremental fetch to Reads, and reports whether it did.
func (f *Fetch) Wake(k Key) bool {
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[k]
	if s.epoch != f.epoch || e == nil || !e.parked {
		return false
	}
	s.moveBack(e, false)
	f.include(e)
	return true
}

// WakeAll appends all parked partitions to Reads.
func (f *Fetch) WakeAll() {
	if len(f.Reads) >= f.Size {
		return
	}
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	if f.session.epoch == f.epoch {
		f.wakeAll()
	}
}

func (f *Fetch) wakeAll() {
	s := f.session
	for e := s.parked.next; e != &s.parked; e = s.parked.next {
		s.moveBack(e, false)
		f.include(e)
	}
}

// Answer is what the response says about the session.
type Answer struct {
	SessionID int32
	Error     errcode.Code
	// Include says which partitions go into the response, by the index of Reads; nil means all.
	Include []bool
}

// Finish decides which partitions the response includes; outcomes are in the order of Reads.
func (f *Fetch) Finish(now time.Time, outcomes []Outcome) Answer {
	switch {
	case f.opens:
		return Answer{SessionID: f.cache.open(now, f.owner, f.usesIDs, f.Reads, outcomes)}
	case f.session == nil:
		return Answer{SessionID: NoSession}
	}
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != f.epoch {
		// Another request of the session, a repeated one most likely, has overtaken this one.
		return Answer{SessionID: s.id, Error: errcode.InvalidFetchSessionEpoch, Include: make([]bool, len(f.Reads))}
	}
	include := make([]bool, len(f.Reads))
	for i, e := range f.entries {
		e.read.KnownAs = f.Reads[i].KnownAs
		include[i] = e.mustInclude(outcomes[i])
		switch o := &outcomes[i]; {
		case e.next == nil: // forgotten by a request that closed the session
		case o.Bytes > 0:
			s.moveBack(e, false)
		case o.Idle && !o.Failed && !o.Preferred && !o.Diverging:
			s.moveBack(e, true)
		}
	}
	s.watch = f.Watch
	return Answer{SessionID: s.id, Include: include}
}

// nextEpoch returns the next epoch, skipping the special ones.
func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}
