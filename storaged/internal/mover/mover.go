package mover

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Config configures a Set.
type Config struct {
	// Open opens a replica's log under the given name in a log directory.
	Open func(r *replica.Replica, dir *logdir.Dir, name string, as OpenAs) (*log.Log, error)
	// Assign asks the controller to assign a replica to a directory, retries until it does, and then calls done.
	Assign func(k kafka.TopicIDPartition, dir uuid.UUID, done func())
	// Quota enforces replica.alter.log.dirs.io.max.bytes.per.second.
	Quota *ratelimit.Quota
	// Copies paces the moves that the balancer asks for.
	Copies *catchup.Set
	// Threads is how many replicas are copied at a time (num.replica.alter.log.dirs.threads).
	Threads int
	// DirFailed is called when a log directory has failed.
	DirFailed func(d *logdir.Dir, err error)
	// Moved is called after a replica has moved.
	Moved  func(r *replica.Replica, from, to *logdir.Dir)
	FS     vfs.FS
	Logger *slog.Logger
}

// OpenAs holds the options for opening a log.
type OpenAs struct {
	// LogStart is where the log begins.
	LogStart int64
	// Clean means that the log was just closed and needs no recovery.
	Clean bool
	// InService enables background flushing of closed segments, as for a live replica.
	InService bool
}

// Set manages a node's moves. It is safe for concurrent use.
type Set struct {
	config Config
	// ctx ends with Close, under mu.
	ctx  context.Context
	stop context.CancelFunc
	done sync.WaitGroup
	// turns has a slot for each thread, and gives them out in the order of asking.
	turns *semaphore.Weighted

	mu    sync.Mutex
	moves map[kafka.TopicIDPartition]*move
}

// New creates an empty set.
func New(c Config) *Set {
	s := &Set{config: c, turns: semaphore.NewWeighted(int64(max(1, c.Threads))), moves: map[kafka.TopicIDPartition]*move{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Begin starts moving a replica to a directory, or resumes the future replica with the given name. It does nothing if that
// move is already running.
func (s *Set) Begin(r *replica.Replica, to *logdir.Dir, name string) error {
	if old := s.lookup(r.Key()); s.ctx.Err() != nil || old != nil && old.to == to {
		return nil
	}
	s.Cancel(r.Key())
	source := r.Log()
	if name == "" {
		name, _ = log.FutureDirName(r.Topic(), r.Key().Partition)
	}
	future, err := s.config.Open(r, to, name, OpenAs{LogStart: source.LogStartOffset()})
	if err != nil {
		s.config.DirFailed(to, err)
		return fmt.Errorf("open the copy of %s in %s: %w", r, to.Path(), err)
	}
	m := &move{set: s, replica: r, from: r.Dir(), to: to, name: name, future: future}
	m.wake = make(chan struct{}, 1)
	m.gone = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil || s.moves[r.Key()] != nil {
		future.Abandon()
		return nil
	}
	s.moves[r.Key()] = m
	s.config.Logger.Info("replica move started", "partition", r.String(), "from", m.from.Path(), "to", to.Path())
	s.done.Go(func() { s.run(m) })
	return nil
}

func (s *Set) lookup(k kafka.TopicIDPartition) *move {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.moves[k]
}

// run gives a move its turns until it is over, or the set is closed.
func (s *Set) run(m *move) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.moves, m.replica.Key())
		close(m.gone)
	}()
	for s.turns.Acquire(s.ctx, 1) == nil {
		next := m.turn()
		s.turns.Release(1)
		if next.over {
			return
		}
		select {
		case <-time.After(next.pause):
		case <-m.wake:
		case <-s.ctx.Done():
		}
	}
	if err := m.future.Close(); err != nil {
		s.config.DirFailed(m.to, err)
	}
}

// Cancel aborts a replica's move, if it has one, and waits until its copy is deleted.
func (s *Set) Cancel(k kafka.TopicIDPartition) {
	if m := s.lookup(k); m != nil {
		m.cancel()
		<-m.gone
	}
}

// DirFailed aborts the moves from and to a failed directory, without waiting.
func (s *Set) DirFailed(d *logdir.Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.moves {
		if m.from == d || m.to == d {
			m.cancel()
		}
	}
}

// Copy describes a copy in progress.
type Copy struct {
	Replica *replica.Replica
	Dir     *logdir.Dir
	Size    int64
	LogEnd  int64
}

// Copies returns the copies in progress.
func (s *Set) Copies() []Copy {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Copy, 0, len(s.moves))
	for _, m := range s.moves {
		out = append(out, Copy{Replica: m.replica, Dir: m.to, Size: m.future.Size(), LogEnd: m.future.LogEndOffset()})
	}
	return out
}

// To returns a replica's destination, or nil if it is not moving.
func (s *Set) To(k kafka.TopicIDPartition) *logdir.Dir {
	if m := s.lookup(k); m != nil && !m.cancelled.Load() {
		return m.to
	}
	return nil
}

// Close stops all moves and closes their copies; the next start resumes them.
func (s *Set) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.done.Wait()
}
