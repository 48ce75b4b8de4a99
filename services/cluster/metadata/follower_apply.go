package metadata

import (
	"context"
	"fmt"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A Follower keeps a process's image up with the controller's metadata log, in two goroutines. The pulling goroutine reads a stream from
// the controller, called a session, and decodes its messages into events. This file is mostly the applying goroutine: it turns the events
// into images, passes each image to the publishers (the parts of the process that have subscribed), and acknowledges its offset to the
// controller.

// position is where a stream resumes.
type position struct {
	offset      int64
	epoch       int32
	timestampMs int64
}

// event is a decoded message of a stream, or a query from the pulling goroutine.
type event struct {
	session *session
	message *controllerv1.FollowMetadataResponse
	// records holds a batch or a snapshot chunk.
	records []metarecord.Record
	// position, if not nil, receives the resume position. The query is queued behind the previous stream's events, so it accounts for
	// them.
	position chan<- position
}

// decode does the stateless work, off the applying goroutine.
func decode(s *session, m *controllerv1.FollowMetadataResponse) (event, error) {
	e := event{session: s, message: m}
	var err error
	switch {
	case m.GetBatch() != nil:
		e.records, err = metarecord.DecodeAll(m.GetBatch().GetRecords())
	case m.GetSnapshotChunk() != nil:
		e.records, err = metarecord.DecodeAll(m.GetSnapshotChunk().GetRecords())
	}
	if err != nil {
		return e, fmt.Errorf("decode metadata: %w", err)
	}
	return e, nil
}

// position asks the applying goroutine where the next stream must continue.
func (f *Follower) position(ctx context.Context) (position, bool) {
	answer := make(chan position, 1)
	select {
	case f.events <- event{position: answer}:
	case <-ctx.Done():
		return position{}, false
	}
	select {
	case p := <-answer:
		return p, true
	case <-ctx.Done():
		return position{}, false
	}
}

// applier is what the applying goroutine owns.
type applier struct {
	*Follower
	loader *Loader
	// timestampMs is that of the last batch; 0 after a snapshot.
	timestampMs int64
	// loaded is set after the first image. unusable means that the image has diverged from the log and needs a snapshot.
	loaded, unusable bool
	// caughtUp is set from the heartbeat that says so until the follower is ready.
	caughtUp   bool
	publishers []Publisher
	session    *session
	// acked is the last offset acknowledged on the session, lastAck when.
	acked   int64
	lastAck time.Time
}

// apply turns events into images and publishes them until the context is done.
func (f *Follower) apply(ctx context.Context) {
	a := &applier{Follower: f, loader: NewLoader(f.Image())}
	a.addSubscribers(ctx)
	for {
		select {
		case e := <-f.events:
			a.handle(ctx, e)
			for range len(f.events) {
				a.handle(ctx, <-f.events)
			}
			a.publish(ctx, a.loader.Take())
			a.becomeReady()
		case <-f.wake:
		case <-ctx.Done():
			return
		}
		a.addSubscribers(ctx)
		a.acknowledge()
	}
}

// handle applies one event. If that fails, it ends the event's session, and the session's remaining events are ignored.
func (a *applier) handle(ctx context.Context, e event) {
	if e.position != nil {
		p := position{a.loader.NextOffset(), a.loader.Epoch(), a.timestampMs}
		if a.unusable || !a.loaded {
			// Starting from scratch always requires a snapshot.
			p = position{epoch: -1}
		}
		e.position <- p
		return
	}
	if e.session.over {
		return
	}
	if a.session != e.session {
		a.session = e.session
		a.acked = -1
	}
	var err error
	switch m := e.message.GetEvent().(type) {
	case *controllerv1.FollowMetadataResponse_SnapshotBegin:
		err = a.beginSnapshot(m.SnapshotBegin)
	case *controllerv1.FollowMetadataResponse_SnapshotChunk:
		err = a.session.snapshot.add(e.records)
	case *controllerv1.FollowMetadataResponse_SnapshotEnd:
		err = a.endSnapshot(ctx)
	case *controllerv1.FollowMetadataResponse_Batch:
		err = a.addBatch(m.Batch, e.records)
	case *controllerv1.FollowMetadataResponse_Heartbeat:
		a.heartbeat(ctx, m.Heartbeat)
	}
	if err != nil {
		a.logger.Error("cannot apply the controller's metadata", "error", err)
		a.session.fail(err)
	}
}

func (a *applier) addBatch(b *controllerv1.Batch, records []metarecord.Record) error {
	if a.session.snapshot != nil {
		return fmt.Errorf("batch at offset %d within a snapshot", b.GetBaseOffset())
	}
	if err := a.loader.Add(b.GetBaseOffset(), b.GetEpoch(), records); err != nil {
		// A partially applied batch must not become visible, so reset the loader.
		a.loader = NewLoader(a.loader.Image())
		a.unusable = true
		return err
	}
	a.timestampMs = b.GetTimestampMs()
	return nil
}

// snapshotBuilder builds an image from snapshot chunks.
type snapshotBuilder struct {
	offset int64
	epoch  int32
	delta  *Delta
}

func (b *snapshotBuilder) add(records []metarecord.Record) error {
	if b == nil {
		return fmt.Errorf("part of a snapshot that has not begun")
	}
	return b.delta.Apply(b.offset, b.epoch, records...)
}

// beginSnapshot starts to build an image from a snapshot. It refuses one of another cluster, and one that would take the image back.
func (a *applier) beginSnapshot(m *controllerv1.SnapshotBegin) error {
	if want := a.loader.Image().ClusterID(); want != "" && want != m.GetClusterId() {
		err := fmt.Errorf("the controllers belong to cluster %s, this member belongs to cluster %s", m.GetClusterId(), want)
		a.fail(err)
		return err
	}
	image := a.loader.Image()
	if m.GetOffset() < image.Offset() {
		a.ready.Store(false)
		return fmt.Errorf("snapshot at offset %d of controller epoch %d is older than the image at offset %d of epoch %d",
			m.GetOffset(), m.GetEpoch(), image.Offset(), image.Epoch())
	}
	a.session.snapshot = &snapshotBuilder{m.GetOffset(), m.GetEpoch(), NewDelta(Empty(m.GetClusterId()))}
	return nil
}

func (a *applier) endSnapshot(ctx context.Context) error {
	b := a.session.snapshot
	// An empty snapshot still has an offset.
	if err := b.add(nil); err != nil {
		return err
	}
	a.session.snapshot = nil
	a.logger.Info("metadata snapshot loaded", "offset", b.offset, "controller_epoch", b.epoch)
	a.unusable = false
	a.timestampMs = 0
	// The snapshot includes everything added before it.
	a.loader.Take()
	a.publishSnapshot(ctx, b.delta.Image())
	return nil
}

// publishSnapshot replaces the image with a snapshot's. The delta is relative to the last published image.
func (a *applier) publishSnapshot(ctx context.Context, snapshot *Image) {
	a.loader = NewLoader(a.Image())
	a.publish(ctx, a.loader.Reset(snapshot))
}

// publish passes a new image to the publishers, then makes it visible.
func (a *applier) publish(ctx context.Context, delta *Delta) {
	if delta == nil {
		return
	}
	a.loaded = true
	image := delta.Image()
	for _, p := range a.publishers {
		p.Publish(ctx, delta, image)
	}
	if ctx.Err() != nil {
		return
	}
	a.image.Store(image)
	a.broadcast()
}

// addSubscribers adopts new publishers and sends them the whole image.
func (a *applier) addSubscribers(ctx context.Context) {
	a.mu.Lock()
	added := a.subscribers
	a.subscribers = nil
	a.mu.Unlock()
	for _, p := range added {
		if a.loaded {
			image := a.loader.Image()
			p.Publish(ctx, Diff(Empty(image.ClusterID()), image), image)
		}
		a.publishers = append(a.publishers, p)
	}
}

// heartbeat notes who the active controller is, and whether a follower that is not ready yet has reached the end of the log.
func (a *applier) heartbeat(ctx context.Context, h *controllerv1.Heartbeat) {
	active := ActiveController{ID: h.GetActiveControllerId(), Address: h.GetActiveControllerAddress(), Epoch: h.GetEpoch()}
	if active != a.ActiveController() {
		a.active.Store(&active)
	}
	if a.ready.Load() {
		return
	}
	// Ready means that publishers are up to date, so publish pending changes first.
	a.publish(ctx, a.loader.Take())
	a.caughtUp = a.loaded && a.loader.NextOffset() > h.GetHighWatermark()
}

// becomeReady also waits for the first records of a new cluster, which say whether it is being restored.
func (a *applier) becomeReady() {
	if a.caughtUp && len(a.Image().Features()) > 0 {
		a.caughtUp = false
		a.ready.Store(true)
		a.broadcast()
	}
}

// acknowledge reports the applied offset: immediately when idle, otherwise at most every ackInterval.
func (a *applier) acknowledge() {
	s := a.session
	if s == nil || s.over || !a.loaded {
		return
	}
	applied := a.Image().Offset()
	requested := a.ackRequested.Swap(false)
	busy := len(a.events) > 0 && time.Since(a.lastAck) < ackInterval
	// An idle follower still acknowledges periodically.
	silent := time.Since(a.lastAck) >= idleAckInterval
	if !requested && (applied == a.acked && !silent || busy) {
		return
	}
	s.acknowledge(applied)
	a.acked = applied
	a.lastAck = time.Now()
}
