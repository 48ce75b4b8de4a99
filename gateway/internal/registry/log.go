package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/schema"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// All state of a schema registry is in the topic _schemas, of which each tenant has its own. Any gateway may append to it, so each gateway
// reads the topic, and keeps the resulting state in memory. A log is that copy of one topic, with the goroutine that keeps it up to date.
//
// The goroutine reads in rounds: it asks the leader for the topic's end, and reads up to there. A round runs every followInterval, and
// whenever a request that needs the latest state calls catchUp. After a change of leader the topic may have been truncated, so it is read
// again from its start.

const (
	// followInterval is the time between rounds that no request has asked for. It bounds how long a deleted schema is still seen by those
	// who do not call catchUp first: the validation of records, and reads by id.
	followInterval = time.Second
	// dropAfter is how long an unused log stays in memory. It is far longer than any request, so none still uses a log that is dropped.
	dropAfter = 15 * time.Minute
)

// position is a place in a topic, under one leader epoch. The zero value stands for a topic that does not exist.
type position struct {
	topicID          uuid.UUID
	partition, epoch int32
	next             int64
}

// continues reports whether p is in the same topic and leader epoch as start, so that reading can go on from p.
func (p position) continues(start position) bool {
	return p.topicID == start.topicID && p.epoch == start.epoch
}

// reading is the registry's state that results from the topic's records up to a position.
type reading struct {
	*rules.State
	position
	// lostBelow is the log's start, if records were deleted before they were read.
	lostBelow int64
}

// log follows one tenant's topic. Only its goroutine, which runs follow, reads new records into the state.
type log struct {
	*Registry
	prefix tenant.Prefix
	topic  string
	// usedAt is guarded by the Registry's mutex.
	usedAt time.Time
	// wake makes the goroutine begin a round. writer is a lock, held by the one request of this gateway that may append to the topic.
	wake, writer chan struct{}
	// versions and bytes are the size of current, for metrics and for the tenant's limits.
	versions, bytes atomic.Int64

	// rounds guards waiting.
	rounds sync.Mutex
	// waiting is the next round, which has not begun; nil if no request waits for one. All requests that arrive meanwhile share it.
	waiting *round

	// state guards current. Only the log's goroutine changes current, so it alone may read current without the lock.
	state sync.RWMutex
	// current is the reading from which requests are answered.
	current *reading
	// fresh is a new reading from the topic's start, or nil. It replaces current once it has reached the end. Until then current answers
	// for the ids that it knows.
	fresh *reading
	// skippedLog limits the warnings about records that cannot be applied.
	skippedLog ratelimit.Log
	// strays tracks the warnings about records in other partitions than 0, which a registry ignores (strays.go).
	strays strays
}

// round is the outcome of one read up to the topic's end. err is set before done is closed.
type round struct {
	done chan struct{}
	err  error
}

// logOf returns a tenant's log, which it starts at the first use. The empty prefix stands for the registry outside all tenants.
func (r *Registry) logOf(p tenant.Prefix) *log {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.logs[p]
	if l == nil {
		l = &log{Registry: r, prefix: p, topic: p.Add(configdef.SchemaTopic), wake: make(chan struct{}, 1), writer: make(chan struct{}, 1)}
		l.current = l.newReading(position{})
		if r.ctx.Err() == nil {
			r.logs[p] = l
			r.running.Go(l.follow)
		}
	}
	l.usedAt = r.deps.Now()
	return l
}

func (l *log) newReading(at position) *reading {
	parse := func(source schema.Source) (s *schema.Schema, err error) {
		stopped := l.parseSlots.Do(l.ctx, string(l.prefix), func() { s, err = schema.Parse(source) })
		return s, cmp.Or(stopped, err)
	}
	return &reading{State: rules.New(parse), position: at}
}

// use calls a function with the current state, which does not change meanwhile.
func (l *log) use(f func(*reading)) {
	l.state.RLock()
	defer l.state.RUnlock()
	f(l.current)
}

func (l *log) position() (at position) {
	l.use(func(r *reading) { at = r.position })
	return at
}

var errSlow = errors.New("it has not been read to its end yet")

// catchUp returns nil once the state has all records that were acknowledged before the call. It waits at most for patience.
func (l *log) catchUp(ctx context.Context, patience time.Duration) error {
	// A round that is under way does not do: it may have asked for the log's end just before the caller's record was acknowledged.
	// follow takes waiting away before it asks, so whoever finds a round here has come before that question.
	l.rounds.Lock()
	if l.waiting == nil {
		l.waiting = &round{done: make(chan struct{})}
		lifecycle.Wake(l.wake)
	}
	next := l.waiting
	l.rounds.Unlock()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-next.done:
		return next.err
	case <-timer.C:
	case <-ctx.Done():
	}
	return errSlow
}

// follow is the log's goroutine. It runs rounds until the registry stops, or the log is dropped for lack of use.
func (l *log) follow() {
	for {
		select {
		case <-l.wake:
		case <-time.After(lifecycle.UntilTick(time.Now(), followInterval)):
			if l.dropIfIdle() {
				return
			}
		case <-l.ctx.Done():
			return
		}
		l.rounds.Lock()
		r := l.waiting
		l.waiting = nil
		l.rounds.Unlock()
		err := l.read(l.ctx, r != nil)
		if r != nil {
			r.err = err
			close(r.done)
		}
		l.lookForStrays()
	}
}

// dropIfIdle removes a log that nobody has used for dropAfter, and reports whether it has. It keeps a log whose topic has no leader, since
// that could not be loaded again.
func (l *log) dropIfIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.deps.Image().Partition(l.current.topicID, 0)
	idle := l.deps.Now().Sub(l.usedAt) > dropAfter && (p == nil || p.Leader >= 0)
	if idle {
		delete(l.logs, l.prefix)
	}
	return idle
}

// read is one round: it reads up to the leader's high watermark. Under a new leader epoch it starts over in l.fresh, because the topic may
// have been truncated. wanted means that a request waits for this round, so that "there is no topic" must be certain; see findTopic.
func (l *log) read(ctx context.Context, wanted bool) error {
	topic, err := l.findTopic(ctx, wanted)
	if err != nil {
		return err
	}
	var start position
	if topic != nil {
		start = position{topicID: topic.ID, epoch: topic.Partitions[0].LeaderEpoch}
	}
	r := l.current
	if !r.continues(start) {
		if l.fresh == nil || !l.fresh.continues(start) {
			l.fresh = l.newReading(start)
		}
		r = l.fresh
	}
	if topic != nil {
		if err := l.readOn(ctx, r); err != nil {
			return err
		}
	}
	if r != l.current {
		l.state.Lock()
		if r.topicID == l.current.topicID {
			// If the topic has lost records, the ids in them must still not be issued again.
			r.Succeed(l.current.State)
		}
		l.current = r
		l.fresh = nil
		l.state.Unlock()
	}
	versions, bytes := r.Size()
	l.versions.Store(versions)
	l.bytes.Store(bytes)
	return nil
}

// findTopic returns the log's topic, or nil if there is none. With sure, it does not take the image's word that there is none, and asks the
// controller: another gateway may just have created the topic and issued an id, while this gateway's image is behind.
func (l *log) findTopic(ctx context.Context, sure bool) (*metadata.Topic, error) {
	topic := l.deps.Image().TopicByName(l.topic)
	if topic != nil || !sure {
		return topic, nil
	}
	exists, err := l.create(ctx, true) // With true, it only asks whether the topic exists.
	if err != nil {
		return nil, err
	}
	topic = l.deps.Image().TopicByName(l.topic)
	if exists && topic == nil {
		return nil, errSlow
	}
	return topic, nil
}

// readOn applies the records from a reading's position up to the topic's current end.
func (l *log) readOn(ctx context.Context, r *reading) error {
	end, err := l.listOffset(ctx, r.position, latest)
	if err != nil {
		return err
	}
	for r.next < end {
		if err := l.checkSize(r); err != nil {
			return err
		}
		var records []rules.Record
		next, err := l.fetch(ctx, r.position, func(_ int64, record rules.Record) { records = append(records, record) })
		// If the next records were deleted, reading goes on at the topic's start, and lostBelow notes the loss.
		if errcode.Of(err) == errcode.OffsetOutOfRange {
			start, _ := l.listOffset(ctx, r.position, earliest) // Without it, the fetch's error stands.
			if start > r.next {
				l.apply(r, nil, start, start)
				continue
			}
		}
		if err != nil {
			return err
		}
		l.apply(r, records, next, r.lostBelow)
	}
	return nil
}

// apply adds records to a reading, and sets its next offset and its lostBelow. A record that the registry cannot use is skipped with a
// warning.
func (l *log) apply(r *reading, records []rules.Record, next, lostBelow int64) {
	// No request sees a fresh reading before it replaces the current one, so a long replay blocks none.
	if r == l.current {
		l.state.Lock()
		defer l.state.Unlock()
	}
	for _, record := range records {
		if err := r.Apply(record); err != nil {
			if suppressed, ok := l.skippedLog.Allow(l.deps.Now(), time.Minute, 3); ok {
				l.deps.Logger.Warn("the schema registry skips a record", "topic", l.topic, "key", fmt.Sprintf("%.200s", record.Key),
					"reason", err, "suppressed", suppressed)
			}
		}
	}
	r.next = next
	r.lostBelow = lostBelow
}

// checkSize keeps a tenant who writes to the topic directly from filling the gateway's memory. It stops the reading only at twice the
// tenant's limit, or twice the default limit if that is more, so a tenant whose limit was lowered below its size is still served.
func (l *log) checkSize(r *reading) error {
	t := l.deps.Image().Tenants().Get(l.prefix)
	if t == nil || t.Limits[tenant.SchemaBytes] == 0 {
		return nil
	}
	if _, bytes := r.Size(); bytes/2 > max(t.Limits[tenant.SchemaBytes], tenant.SchemaBytes.Definition().Default) {
		return rules.StoreFailed.Errorf("The topic _schemas holds more than twice the tenant's %s. Have the limit raised.", tenant.SchemaBytes.Key())
	}
	return nil
}
