package etcdlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// The controller whose embedded etcd leads the quorum should be the active one. etcd's own word on who leads can be stale, so a member also
// needs a lease: it counts as in contact only for a while after a majority has last confirmed its view.

const (
	// leadershipPoll is how often a controller looks whether it has lost the lead, which no event of etcd reports.
	leadershipPoll = 100 * time.Millisecond
	// confirmInterval is how often a member has the quorum confirm its view.
	confirmInterval = 500 * time.Millisecond
	// minLease and leaseElections say how long a confirmation counts: the longer of the two.
	minLease       = 3 * time.Second
	leaseElections = 4
)

// Leadership reports whether this member leads the quorum: then its controller should be the active one.
func (m *Member) Leadership() <-chan bool { return m.leadership }

// InContact reports whether this member knows a leader and has lately been up to date with it. Knowing one is not enough: while
// its disk hangs, a member's Raft stands still and keeps naming the last leader, even itself.
//
// It must not ask for the list of members: etcd keeps that locked while it writes a change to the disk that may be hanging.
func (m *Member) InContact() bool {
	return m.etcd.Server.Leader() != 0 && (time.Since(*m.confirmed.Load()) < m.lease || m.alone.Load())
}

// confirm renews the lease with linearizable reads, which need a majority and everything that it has committed.
func (m *Member) confirm(ctx context.Context) {
	for lifecycle.Tick(ctx, confirmInterval) == nil {
		began := time.Now()
		m.alone.Store(m.isOnlyVoter())
		if m.alone.Load() {
			m.confirmed.Store(&began)
			continue
		}
		if m.etcd.Server.Leader() == 0 {
			continue
		}
		read, cancel := context.WithTimeout(ctx, m.lease)
		if _, err := m.client.Get(read, m.activeKey(), clientv3.WithCountOnly()); err == nil {
			m.confirmed.Store(&began)
		}
		cancel()
	}
}

// watchLeader sends on m.leadership whether this member leads, whenever that changes and after each election. It first takes out a value
// that nobody has read, so the channel has only the latest.
func (m *Member) watchLeader() {
	server := m.etcd.Server
	changed := server.LeaderChangedNotify()
	for led, news := false, true; ; {
		elected := server.Leader() == server.MemberID()
		if leads := elected && m.InContact(); leads != led || news {
			select {
			case <-m.leadership:
			default:
			}
			m.leadership <- leads
			led = leads
			news = false
		}
		var poll <-chan time.Time
		if elected && !m.portless {
			poll = time.After(lifecycle.UntilTick(time.Now(), leadershipPoll))
		}
		select {
		case <-changed:
			changed = server.LeaderChangedNotify()
			news = true
			m.confirmed.Store(new(time.Now())) // An election is a word from the majority.
		case <-poll:
		case <-m.stop:
			return
		}
	}
}

// HandOver makes the next voter that responds the leader. The order is the same everywhere, so repeated calls go round all voters.
func (m *Member) HandOver(ctx context.Context) error {
	server := m.etcd.Server
	voters := slices.DeleteFunc(server.Cluster().Members(), func(v *membership.Member) bool { return v.IsLearner }) // Sorted by id.
	own := slices.IndexFunc(voters, func(v *membership.Member) bool { return v.ID == server.MemberID() })
	errs := []error{errors.New("no other voter takes over")}
	for i := 1; i < len(voters) && server.Leader() == server.MemberID(); i++ {
		next := voters[(own+i)%len(voters)]
		attempt, cancel := context.WithTimeout(ctx, m.lease/2)
		err := server.MoveLeader(attempt, uint64(server.MemberID()), uint64(next.ID))
		cancel()
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", next.Name, err))
	}
	return errors.Join(errs...)
}
