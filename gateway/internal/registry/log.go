package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/schema"
	rules "chancery.example/chancery.git/services/kafka/schema/registry"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/ratelimit"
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

	state   sync.RWMutex
	current *reading
	// fresh replaces current once it has reached the end. Until then current answers for the ids that it knows.
	fresh      *reading
	skippedLog ratelimit.Log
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
	return &reading{State: rules.New(func(source schema.Source) (s *schema.Schema, err error) {
		stopped := l.parseSlots.Do(l.ctx, string(l.prefix), func() { s, err = schema.Parse(source) })
		return s, cmp.Or(stopped, err)
	}), position: at}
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
		if err := l.read(l.ctx, r != nil); r != nil {
			r.err = err
			close(r.done)
		}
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
	topic := l.deps.Image().TopicByName(l.topic)
	if topic == nil && wanted {
		// Another gateway may just have created it.
		exists, err := l.create(ctx, true)
		if topic = l.deps.Image().TopicByName(l.topic); err != nil || exists && topic == nil {
			return cmp.Or(err, errSlow)
		}
	}
	var at position
	if topic != nil {
		at = position{topicID: topic.ID, epoch: topic.Partitions[0].LeaderEpoch}
	}
	r := l.current
	if r.topicID != at.topicID || r.epoch != at.epoch {
		if l.fresh == nil || l.fresh.topicID != at.topicID || l.fresh.epoch != at.epoch {
			l.fresh = l.newReading(at)
		}
		r = l.fresh
		// Partitions cannot be removed, so those that were added by mistake must do no harm.
		for i := 1; topic != nil && i < len(topic.Partitions); i++ {
			if end, err := l.listOffset(ctx, position{topic.ID, int32(i), topic.Partitions[i].LeaderEpoch, 0}, latest); err != nil || end > 0 {
				return cmp.Or(err, rules.StoreFailed.Errorf("The topic _schemas has records in partition %d; a registry uses only the first.", i))
			}
		}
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
		l.current, l.fresh = r, nil
		l.state.Unlock()
	}
	versions, bytes := r.Size()
	l.versions.Store(versions)
	l.bytes.Store(bytes)
	return nil
}

func (l *log) readOn(ctx context.Context, r *reading) error {
	end, err := l.listOffset(ctx, r.position, latest)
	for err == nil && r.next < end {
		if err := l.checkSize(r); err != nil {
			return err
		}
		var records []rules.Record
		var next int64
		next, err = l.fetch(ctx, r.position, func(_ int64, record rules.Record) { records = append(records, record) })
		lostBelow := r.lostBelow
		if errcode.Of(err) == errcode.OffsetOutOfRange {
			if start, _ := l.listOffset(ctx, r.position, earliest); start > r.next {
				next, lostBelow, err = start, start, nil
			}
		}
		if err == nil {
			l.apply(r, records, next, lostBelow)
		}
	}
	return err
}

func (l *log) apply(r *reading, records []rules.Record, next, lostBelow int64) {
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
	r.next, r.lostBelow = next, lostBelow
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
