// Package shards runs the shards of one kind that are assigned to a coordinator or tiering instance.
//
// It owns their lifecycle: it starts and stops them as assignments and epochs change, and restarts one that has failed. It must
// never run a shard that is assigned to another instance, or know what commands mean.
package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// stopTimeout limits how long a reassigned shard waits for its pending appends, which are about to be fenced.
	stopTimeout = 2 * time.Second
	// restartDelay is the backoff before a failed shard is restarted.
	restartDelay = time.Second
)

// Config is what a Set needs.
type Config[C, R, A any] struct {
	NodeID int32
	Kind   metadata.ShardKind
	// Build creates a shard that does not run yet. It is called with the set's mutex held.
	Build func(s Spec) *statemachine.Shard[C, R, A]
	// Image is the newest image that has been published here.
	Image func() *metadata.Image
}

// Set holds the shards of one kind that are assigned to this instance. It is safe for concurrent use.
type Set[C, R, A any] struct {
	config Config[C, R, A]

	mu sync.Mutex
	// topicID is that of the topic when the shards were last looked at.
	topicID uuid.UUID
	owned   map[int32]*Owned[C, R, A]
	// changed is closed and replaced when owned changes.
	changed  chan struct{}
	draining bool
	// ending tracks the goroutines that stop or restart shards.
	ending sync.WaitGroup
}

// Spec identifies a shard to build.
type Spec struct {
	Number, Epoch int32
	TopicID       uuid.UUID
	// Image is the one that gave the shard to this instance, or a newer one.
	Image *metadata.Image
}

// Owned is a shard that is assigned to this instance.
type Owned[C, R, A any] struct {
	Number, Epoch int32
	TopicID       uuid.UUID
	Shard         *statemachine.Shard[C, R, A]
	ctx           context.Context // the life of the shard here
	cancel        context.CancelFunc
}

// Context is canceled when the shard is unassigned or replaced.
func (o *Owned[C, R, A]) Context() context.Context { return o.ctx }

// New creates a set without shards.
func New[C, R, A any](c Config[C, R, A]) *Set[C, R, A] {
	return &Set[C, R, A]{config: c, owned: map[int32]*Owned[C, R, A]{}, changed: make(chan struct{})}
}

// Follow starts and stops shards if the delta changes their assignment.
func (s *Set[C, R, A]) Follow(ctx context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.draining && s.assignmentChanged(delta, image) {
		s.assign(ctx, image)
	}
}

// assignmentChanged reports whether the shards have to be looked at.
func (s *Set[C, R, A]) assignmentChanged(delta *metadata.Delta, image *metadata.Image) bool {
	topic := image.TopicByName(s.config.Kind.Topic())
	wasDeleted := topic == nil && !s.topicID.IsZero()
	isNew := topic != nil && topic.ID != s.topicID
	if wasDeleted || isNew {
		return true
	}
	for id := range delta.Shards() {
		if id.Kind == s.config.Kind {
			return true
		}
	}
	return false
}

// assign starts the shards that are ours and stops the others. The topic may have been recreated.
func (s *Set[C, R, A]) assign(ctx context.Context, image *metadata.Image) {
	wanted := map[int32]int32{} // epoch by shard
	topic := image.TopicByName(s.config.Kind.Topic())
	remade := topic == nil || topic.ID != s.topicID
	s.topicID = uuid.Zero
	if topic != nil {
		s.topicID = topic.ID
		for id, a := range image.Shards() {
			if id.Kind == s.config.Kind && a.Owner == s.config.NodeID && int(id.Shard) < len(topic.Partitions) {
				wanted[id.Shard] = a.Epoch
			}
		}
	}
	for number, o := range s.owned {
		if epoch, ok := wanted[number]; ok && epoch == o.Epoch && !remade {
			delete(wanted, number)
			continue
		}
		delete(s.owned, number)
		// A shard that stays here with another epoch or topic is replaced. Its successor starts only once it has stopped.
		var next *Owned[C, R, A]
		if epoch, ok := wanted[number]; ok {
			next = s.own(number, epoch, image)
			delete(wanted, number)
		}
		stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		s.releaseLocked(stopCtx, o, func() {
			cancel()
			if next != nil {
				s.run(next)
			}
		})
	}
	for number, epoch := range wanted {
		s.run(s.own(number, epoch, image))
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// own builds a shard and adds it to the set. The shard refuses commands with CoordinatorLoadInProgress until run has started it.
func (s *Set[C, R, A]) own(number, epoch int32, image *metadata.Image) *Owned[C, R, A] {
	o := &Owned[C, R, A]{
		Number: number, Epoch: epoch, TopicID: s.topicID,
		Shard: s.config.Build(Spec{Number: number, Epoch: epoch, TopicID: s.topicID, Image: image}),
	}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	s.owned[number] = o
	return o
}

// run starts a shard and watches over it.
func (s *Set[C, R, A]) run(o *Owned[C, R, A]) {
	o.Shard.Start()
	s.ending.Go(func() { s.watch(o) })
}

// watch restarts a shard that stopped while still assigned here: it was fenced before this instance saw the reassignment, or
// its log could not be read.
func (s *Set[C, R, A]) watch(o *Owned[C, R, A]) {
	select {
	case <-o.ctx.Done():
		return
	case <-o.Shard.Done():
	}
	select {
	case <-o.ctx.Done():
		return
	case <-time.After(restartDelay):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owned[o.Number] == o {
		o.cancel()
		s.run(s.own(o.Number, o.Epoch, s.config.Image()))
	}
}

// releaseLocked stops a shard in the background, then calls after.
func (s *Set[C, R, A]) releaseLocked(ctx context.Context, o *Owned[C, R, A], after func()) {
	o.cancel()
	s.ending.Go(func() {
		o.Shard.Stop(ctx)
		if after != nil {
			after()
		}
	})
}

// AwaitEmpty waits until no shard is assigned to this instance.
func (s *Set[C, R, A]) AwaitEmpty(ctx context.Context) {
	for {
		s.mu.Lock()
		n := len(s.owned)
		changed := s.changed
		s.mu.Unlock()
		if n == 0 {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Drain stops the remaining shards.
func (s *Set[C, R, A]) Drain(ctx context.Context) {
	s.mu.Lock()
	s.draining = true
	for number, o := range s.owned {
		s.releaseLocked(ctx, o, nil)
		delete(s.owned, number)
	}
	s.mu.Unlock()
	s.ending.Wait()
}

// Find returns the shard of a number, nil when it is not ours.
func (s *Set[C, R, A]) Find(number int32) *Owned[C, R, A] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.owned[number]
}

// Do executes a command on a shard.
func (s *Set[C, R, A]) Do(ctx context.Context, number int32, command C) (A, error) {
	o := s.Find(number)
	if o == nil {
		var none A
		return none, notHere(number)
	}
	return o.Shard.Do(ctx, command)
}

// DoEach executes commands that follow one another on a shard.
func (s *Set[C, R, A]) DoEach(ctx context.Context, number int32, commands []C) ([]A, []error) {
	if o := s.Find(number); o != nil {
		return o.Shard.DoEach(ctx, commands)
	}
	errs := make([]error, len(commands))
	for i := range errs {
		errs[i] = notHere(number)
	}
	return make([]A, len(commands)), errs
}

// DoAcross executes commands[i] on the shard numbers[i]. The shards work at the same time, and each gets its commands in order and together.
func (s *Set[C, R, A]) DoAcross(ctx context.Context, numbers []int32, commands []C) ([]A, []error) {
	order := make([]int, len(commands))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(numbers[a], numbers[b]), cmp.Compare(a, b)) })
	replies := make([]A, len(commands))
	errs := make([]error, len(commands))
	calls := make([]statemachine.Call[A], len(commands))
	// order has the commands' indexes, sorted by shard. Each pass of the loop takes the leading ones, which are for one shard, and submits
	// their commands together.
	var own []C
	for len(order) > 0 {
		number := numbers[order[0]]
		for own = own[:0]; len(own) < len(order) && numbers[order[len(own)]] == number; {
			own = append(own, commands[order[len(own)]])
		}
		if o := s.Find(number); o != nil {
			for k, call := range o.Shard.Begin(own, nil) {
				calls[order[k]] = call
			}
		} else {
			for _, i := range order[:len(own)] {
				errs[i] = notHere(number)
			}
		}
		order = order[len(own):]
	}
	for i, call := range calls {
		if errs[i] == nil {
			replies[i], errs[i] = call.Wait(ctx)
		}
	}
	return replies, errs
}

// notHere is the answer to a command for a shard that is not ours.
func notHere(number int32) error {
	return errcode.NotCoordinator.Wrap(fmt.Errorf("shard %d is not assigned to this instance: %w", number, statemachine.ErrNotDecided))
}

// DoAll executes a command on all shards that are ours.
func (s *Set[C, R, A]) DoAll(ctx context.Context, command C) ([]A, error) {
	all := s.All()
	replies := make([]A, 0, len(all))
	var mu sync.Mutex
	var first error
	var wg sync.WaitGroup
	for _, o := range all {
		wg.Go(func() {
			reply, err := o.Shard.Do(ctx, command)
			if errcode.Of(err) == errcode.NotCoordinator {
				return // it has moved, and its new owner answers for it
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil && !errors.Is(err, context.Canceled) {
				first = errors.Join(first, err)
			}
			replies = append(replies, reply)
		})
	}
	wg.Wait()
	if first != nil {
		return nil, first
	}
	return replies, ctx.Err()
}

// All are the shards that are ours, by number.
func (s *Set[C, R, A]) All() map[int32]*Owned[C, R, A] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.owned)
}

// ServesAll reports whether every shard of the kind is here and loaded.
func (s *Set[C, R, A]) ServesAll(image *metadata.Image) bool {
	topic := image.TopicByName(s.config.Kind.Topic())
	for number := 0; topic != nil && number < len(topic.Partitions); number++ {
		if o := s.Find(int32(number)); o == nil || !o.Shard.Serving() {
			return false
		}
	}
	return true
}

// Tell submits a command to all shards without waiting for replies.
func (s *Set[C, R, A]) Tell(command C) {
	for _, o := range s.All() {
		o.Shard.Tell(command)
	}
}
