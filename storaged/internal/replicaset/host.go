package replicaset

import (
	"errors"
	"sync"
	"time"

	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/replica"
)

var _ replica.Host = (*Set)(nil)

// AlterPartition is part of replica.Host.
func (s *Set) AlterPartition(r *replica.Replica, p *partition.AlterPartition) {
	s.link.ProposeISR(r, p)
}

// StartFetching is part of replica.Host.
func (s *Set) StartFetching(r *replica.Replica, from partition.FetchFrom) { s.fetchers.Start(r, from) }

// StopFetching is part of replica.Host.
func (s *Set) StopFetching(r *replica.Replica) { s.fetchers.Stop(r.Key()) }

// PositionMoved is part of replica.Host.
func (s *Set) PositionMoved(r *replica.Replica) { s.fetchers.Touch(r.Key()) }

// LogFailed is part of replica.Host: a log directory that has failed once is not used again.
func (s *Set) LogFailed(d *logdir.Dir, err error) {
	if !d.Fail(err) {
		return
	}
	s.o.Logger.Error("log directory is offline", "dir", d.Path(), "error", err)
	for _, r := range s.All() {
		if r.Dir() == d {
			r.GoOffline(d)
		}
	}
	s.moves.DirFailed(d)
	s.o.DirectoryFailed()
	if len(s.dirs.Online()) == 0 {
		s.o.Fatal(errors.New("no log directory can be used any more"))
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
	if c.at == nil {
		c.at = map[int32]time.Time{}
	}
	c.at[node] = at
}

func (c *contacts) last(node int32) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at[node]
}
