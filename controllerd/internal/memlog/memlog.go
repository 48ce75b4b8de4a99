// Package memlog is a metadata log in memory, for tests: several controllers share one Store.
//
// It owns the same guarantees as the real log, plus fault injection. It must never be used for a cluster's data: nothing is
// persisted.
package memlog

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Fault is what happens to one append or claim.
type Fault int

// The faults. LostAnswer applies the change and reports an unknown outcome; LostRequest reports the same without applying
// it.
const (
	NoFault Fault = iota
	LostAnswer
	LostRequest
)

// Store is what the quorum holds.
type Store struct {
	mu        sync.Mutex
	clusterID string
	// holder has epoch 0 before the first claim.
	holder metalog.Holder
	// batches holds the log from start on, in offset order.
	batches []*metalog.Batch
	// snapshot is the latest, if there is one.
	snapshot *metalog.Snapshot
	nodes    map[int32]*Node
	// changed is closed and replaced at each change that followers see.
	changed chan struct{}
	// fault decides what happens to the next change; nil means none.
	fault func() Fault
}

// NewStore creates an empty one.
func NewStore() *Store {
	return &Store{nodes: map[int32]*Node{}, changed: make(chan struct{})}
}

// SetFault sets what decides on the fate of each change; nil means that all succeed.
func (s *Store) SetFault(fault func() Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
}

func (s *Store) nextFaultLocked() Fault {
	if s.fault == nil {
		return NoFault
	}
	return s.fault()
}

// Node is the log as controller id sees it; the same one for the same id. A closed node starts over.
func (s *Store) Node(id int32) *Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.nodes[id]
	if n == nil {
		n = &Node{store: s, id: id, leadership: make(chan bool, 1), closed: make(chan struct{})}
		n.leadership <- false
		s.nodes[id] = n
	}
	return n
}

// Elect makes one controller the sole leader; -1 for none.
func (s *Store) Elect(id int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.nodes {
		n.setLeaderLocked(n.id == id)
	}
}

// Batches returns the batches in the log.
func (s *Store) Batches() []*metalog.Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.batches)
}

func (s *Store) endLocked() int64 {
	if len(s.batches) == 0 {
		return 0
	}
	return s.batches[len(s.batches)-1].EndOffset()
}

func (s *Store) signalLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Node is one controller's view; it is a metalog.Log.
type Node struct {
	store      *Store
	id         int32
	leadership chan bool
	closed     chan struct{}
	// leader is guarded by the store's lock.
	leader bool
}

var _ metalog.Log = (*Node)(nil)

func (n *Node) setLeaderLocked(leader bool) {
	n.leader = leader
	select {
	case <-n.leadership:
	default:
	}
	n.leadership <- leader
}

// ClusterID returns the id that was proposed first.
func (n *Node) ClusterID(_ context.Context, proposed string) (string, error) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	n.store.clusterID = cmp.Or(n.store.clusterID, proposed)
	return n.store.clusterID, nil
}

// Leadership reports the results of Elect.
func (n *Node) Leadership() <-chan bool { return n.leadership }

// HandOver elects the node with the next id, or else the first.
func (n *Node) HandOver(ctx context.Context) error {
	voters, err := n.Voters(ctx)
	own := slices.IndexFunc(voters, func(v metalog.Voter) bool { return v.ID == n.id })
	n.store.Elect(voters[(own+1)%len(voters)].ID)
	return err
}

// InContact is always true.
func (n *Node) InContact() bool {
	return true
}

// Failed never reports anything.
func (n *Node) Failed() <-chan error { return nil }

// Close ends all Follows and forgets the node.
func (n *Node) Close(context.Context) error {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	if n.store.nodes[n.id] == n {
		delete(n.store.nodes, n.id)
		close(n.closed)
	}
	return nil
}

// Voters returns the nodes.
func (n *Node) Voters(context.Context) ([]metalog.Voter, error) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	var voters []metalog.Voter
	for _, id := range slices.Sorted(maps.Keys(n.store.nodes)) {
		voters = append(voters, metalog.Voter{ID: id, Leader: n.store.nodes[id].leader})
	}
	return voters, nil
}

// Members returns nothing: a store's nodes are fixed.
func (n *Node) Members(context.Context, int32, uuid.UUID) ([]metalog.Member, error) { return nil, nil }

// AddVoter refuses.
func (n *Node) AddVoter(context.Context, metalog.NewVoter) error { return metalog.ErrStaticVoters }

// RemoveVoter refuses.
func (n *Node) RemoveVoter(context.Context, int32, uuid.UUID) error { return metalog.ErrStaticVoters }

// Claim fences all earlier claims.
func (n *Node) Claim(_ context.Context, address string) (metalog.Term, error) {
	s := n.store
	s.mu.Lock()
	defer s.mu.Unlock()
	fault := s.nextFaultLocked()
	if fault == LostRequest {
		return nil, metalog.ErrUnknown
	}
	s.holder = metalog.Holder{Epoch: s.holder.Epoch + 1, ID: n.id, Address: address}
	s.signalLocked()
	if fault == LostAnswer {
		return nil, metalog.ErrUnknown
	}
	return &term{store: s, epoch: s.holder.Epoch, start: s.endLocked(), next: s.endLocked()}, nil
}

type term struct {
	store *Store
	epoch int32
	start int64
	// next is where the next append goes; -1 after an error.
	next int64
}

func (t *term) Epoch() int32     { return t.epoch }
func (t *term) EndOffset() int64 { return t.start }

func (t *term) Append(_ context.Context, b metalog.Batch) error {
	s := t.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.next < 0 {
		return fmt.Errorf("append after an error: %w", metalog.ErrFenced)
	}
	if b.BaseOffset != t.next || b.Epoch != t.epoch || len(b.Records) == 0 {
		return fmt.Errorf("batch at offset %d of epoch %d with %d records does not fit offset %d of epoch %d",
			b.BaseOffset, b.Epoch, len(b.Records), t.next, t.epoch)
	}
	t.next = -1
	fault := s.nextFaultLocked()
	if fault == LostRequest {
		return metalog.ErrUnknown
	}
	if s.holder.Epoch != t.epoch || s.endLocked() != b.BaseOffset {
		return metalog.ErrFenced
	}
	s.batches = append(s.batches, &b)
	s.signalLocked()
	if fault == LostAnswer {
		return metalog.ErrUnknown
	}
	t.next = b.EndOffset()
	return nil
}

func (t *term) PutSnapshot(_ context.Context, info metalog.SnapshotInfo, records iter.Seq[[]byte]) error {
	copied := slices.Collect(records)
	s := t.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holder.Epoch != t.epoch {
		return metalog.ErrFenced
	}
	// The log reaches back to the snapshot before this one. The newest batch stays, so that the end of the log is known.
	for s.snapshot != nil && len(s.batches) > 1 && s.batches[0].EndOffset() <= s.snapshot.EndOffset {
		s.batches = s.batches[1:]
	}
	s.snapshot = &metalog.Snapshot{SnapshotInfo: info, Records: func(yield func([]byte, error) bool) {
		slices.Values(copied)(func(r []byte) bool { return yield(r, nil) })
	}}
	return nil
}

// Snapshot opens the latest snapshot.
func (n *Node) Snapshot(context.Context) (metalog.Snapshot, error) {
	s := n.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.snapshot == nil {
		return metalog.Snapshot{}, metalog.ErrNoSnapshot
	}
	return *s.snapshot, nil
}

// Follow yields the current claim and the batches from an offset on, and then each later claim and batch.
func (n *Node) Follow(ctx context.Context, from int64) iter.Seq2[metalog.Event, error] {
	return func(yield func(metalog.Event, error) bool) {
		var epoch int32
		for {
			events, changed, err := n.after(from, epoch)
			if err != nil {
				yield(metalog.Event{}, err)
				return
			}
			for _, e := range events {
				if e.Holder != nil {
					epoch = e.Holder.Epoch
				} else {
					from = e.Batch.EndOffset()
				}
				if !yield(e, nil) {
					return
				}
			}
			select {
			case <-changed:
			case <-ctx.Done():
				yield(metalog.Event{}, ctx.Err())
				return
			case <-n.closed:
				yield(metalog.Event{}, metalog.ErrClosed)
				return
			}
		}
	}
}

// after returns the batches from an offset on, preceded by the claim if it is newer than epoch. The channel is closed at the next change.
func (n *Node) after(from int64, epoch int32) ([]metalog.Event, <-chan struct{}, error) {
	s := n.store
	s.mu.Lock()
	defer s.mu.Unlock()
	var events []metalog.Event
	if s.holder.Epoch > epoch {
		events = append(events, metalog.Event{Holder: new(s.holder)})
	}
	if len(s.batches) > 0 && from < s.batches[0].BaseOffset {
		return nil, nil, &metalog.TruncatedError{Start: s.batches[0].BaseOffset}
	}
	if from > s.endLocked() {
		return nil, nil, fmt.Errorf("follow from offset %d, but the log ends at %d", from, s.endLocked())
	}
	for _, b := range s.batches {
		if b.BaseOffset >= from {
			events = append(events, metalog.Event{Batch: b})
		}
	}
	return events, s.changed, nil
}

// EndOffset implements metalog.Reader.
func (n *Node) EndOffset(context.Context) (int64, error) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	return n.store.endLocked(), nil
}
