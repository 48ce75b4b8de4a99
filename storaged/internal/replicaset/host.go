package replicaset

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

var _ replica.Host = (*Set)(nil)

// AlterPartition implements replica.Host.
func (s *Set) AlterPartition(r *replica.Replica, p *partition.AlterPartition) {
	s.outbox.ProposeISR(r, p)
}

// StartFetching implements replica.Host.
func (s *Set) StartFetching(r *replica.Replica, from partition.FetchFrom) { s.fetchers.Start(r, from) }

// StopFetching implements replica.Host.
func (s *Set) StopFetching(r *replica.Replica) { s.fetchers.Stop(r.Key()) }

// PositionMoved implements replica.Host.
func (s *Set) PositionMoved(r *replica.Replica) { s.fetchers.Touch(r.Key()) }

// ConsumerArrived implements replica.Host.
func (s *Set) ConsumerArrived(r *replica.Replica) { s.fetchers.Hurry(r.Key()) }

// LogFailed implements replica.Host: a log directory that has failed once is not used again.
func (s *Set) LogFailed(d *logdir.Dir, err error) {
	if errors.Is(err, space.ErrNotWaiting) || !d.Fail(err) { // A replica that is being removed gives up its writes.
		return
	}
	s.o.Logger.Error("log directory is offline", "dir", d.Path(), "error", err)
	for _, r := range s.All() {
		if r.Dir() == d {
			r.GoOffline(d)
		}
	}
	s.moves.DirFailed(d)
	s.o.Heartbeat()
	if len(s.dirs.Online()) == 0 {
		s.o.Fatal(fmt.Errorf("all log directories are offline; the last one failed with: %w", err))
	}
}

// contacts records when each follower node last fetched.
type contacts struct {
	mu sync.Mutex
	at map[int32]time.Time
}

// FollowerFetched records a fetch by another node. It keeps that node's caught-up replicas in sync without visiting each.
func (s *Set) FollowerFetched(node int32, at time.Time) {
	c := &s.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at[node] = at
}

func (c *contacts) last(node int32) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at[node]
}

// FetchFailure returns why a follower's last fetch failed, or "".
func (s *Set) FetchFailure(r *replica.Replica) string { return s.fetchers.Failure(r.Key()) }

// AwaitsTurn reports whether a follower that copies nothing is only held back by a limit, or by other replicas.
func (s *Set) AwaitsTurn(r *replica.Replica) bool { return s.fetchers.AwaitsTurn(r.Key()) }

// LogReports describes the logs that the controller needs to know about.
func (s *Set) LogReports() (logs []heartbeat.Log) {
	image := s.Applied()
	candidates := iter.Seq[*replica.Replica](s.eachRecent)
	if s.reportedBy.Swap(image) != image {
		candidates = slices.Values(s.All())
	}
	for r := range candidates {
		if l, ok := r.ReportLog(image); ok {
			logs = append(logs, l)
			r.NoteChange()
		}
	}
	return logs
}
