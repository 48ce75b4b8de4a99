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

const (
	// followInterval is how soon a deletion reaches what does not catch up first: validation, and reads by id.
	followInterval = time.Second
	// dropAfter is far longer than any request, so none still uses a log that is dropped.
	dropAfter = 15 * time.Minute
)

// position is a place in a topic, under one leader epoch. The zero value stands for a topic that does not exist.
type position struct {
	topicID          uuid.UUID
	partition, epoch int32
	next             int64
}

func (p position) continues(start position) bool {
	return p.topicID == start.topicID && p.epoch == start.epoch
}

// reading is the state that the topic gives up to a position.
type reading struct {
	*rules.State
	position
	// lostBelow is the log's start, if records were deleted before they were read.
	lostBelow int64
}

// log follows one tenant's topic. Its goroutine alone reads, in rounds that all who wait share.
type log struct {
	*Registry
	prefix tenant.Prefix
	topic  string
	// usedAt is guarded by the Registry's mutex.
	usedAt time.Time
	// writer is held by the one request of this gateway that may append.
	wake, writer    chan struct{}
	versions, bytes atomic.Int64

	// waiting is the round that has not begun, if anybody waits for it.
	rounds  sync.Mutex
	waiting *round

	// Only the log's goroutine changes current, with state locked. So it alone may read current without the lock.
	state   sync.RWMutex
	current *reading
	// fresh replaces current once it has reached the end. Until then current answers for the ids that it knows.
	fresh      *reading
	skippedLog ratelimit.Log
	strays     strays
}

type round struct {
	done chan struct{}
	err  error
}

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

// catchUp returns nil once the state has all that was acknowledged before the call.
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

// dropIfIdle keeps a log whose topic has no leader, since it could not be loaded again.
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

// read reads up to the leader's high watermark. Under a new leader epoch it starts over, because the log may have been cut.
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

// findTopic returns nil if there is no topic. To be sure of that it asks the controller: another gateway may just have created the
// topic and issued an id, while this one's image is behind.
func (l *log) findTopic(ctx context.Context, sure bool) (*metadata.Topic, error) {
	topic := l.deps.Image().TopicByName(l.topic)
	if topic != nil || !sure {
		return topic, nil
	}
	exists, err := l.create(ctx, true)
	if err != nil {
		return nil, err
	}
	topic = l.deps.Image().TopicByName(l.topic)
	if exists && topic == nil {
		return nil, errSlow
	}
	return topic, nil
}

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

// checkSize keeps a tenant who writes to the topic directly from filling the gateway's memory. One above a lowered limit is still served.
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
