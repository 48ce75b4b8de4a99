package replicaset

import (
	"errors"
	"path/filepath"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file keeps a full disk from holding up the metadata, which may bring the deletion that frees space. A replica that there is
// no room to open stays offline until there is, and nothing waits for a replica whose write waits for space.

const (
	// reopenInterval is how often replicas that wait for room are tried again.
	reopenInterval = time.Second
	// blockedCheckInterval is how long a replica may take before await checks whether writes are waiting for space.
	blockedCheckInterval = 100 * time.Millisecond
)

// eachWaiting yields the replicas that are offline for lack of room, or because their directory hangs.
func (s *Set) eachWaiting(yield func(placedReplica) bool) {
	s.waiting.Range(func(_, v any) bool {
		p, _ := v.(placedReplica)
		return yield(p)
	})
}

// waitingIn counts the replicas of a directory that are offline for lack of room.
func (s *Set) waitingIn(d *logdir.Dir) (n int) {
	for p := range s.eachWaiting {
		if p.at.Dir == d && !p.hung {
			n++
		}
	}
	return n
}

// Recovered reports whether every log on disk has been opened, so that none still needs crash recovery.
func (s *Set) Recovered() bool {
	for p := range s.eachWaiting {
		if !p.at.New {
			return false
		}
	}
	return s.Ready() == nil
}

// updateWaiting keeps what a waiting replica will be opened with up to date.
func (s *Set) updateWaiting(plan *reconcile.Plan) {
	for p := range s.eachWaiting {
		if config := plan.Configure[p.Key.TopicID]; config != nil {
			p.Config = config
			s.waiting.Store(p.Key, p)
		}
	}
}

// openWaiting opens the replicas that there is room for now.
func (s *Set) openWaiting() {
	if !s.images.applying.TryLock() {
		return // Stop holds the lock while it waits for this task.
	}
	defer s.images.applying.Unlock()
	var roles []reconcile.Role
	stillFull := map[*logdir.Dir]bool{}
	for p := range s.eachWaiting {
		// After one new replica has failed to open in a directory, the other new ones there are not tried.
		if stillFull[p.at.Dir] && p.at.New || p.at.Dir.Err() != nil || !s.Running() {
			continue
		}
		r, err := s.openUnlessHung(p)
		if err != nil {
			p.hung = errors.Is(err, errHung)
			s.waiting.Store(p.Key, p)
			stillFull[p.at.Dir] = stillFull[p.at.Dir] || p.at.New
			continue
		}
		_ = s.Lookup(p.Key).Close(false) // It has no log.
		s.install(r)
		s.waiting.Delete(p.Key)
		roles = append(roles, reconcile.RoleIn(s.Applied(), p.Key, s.o.ID))
	}
	if len(roles) > 0 {
		s.o.Logger.Info("opened replicas that were waiting for their disk", "count", len(roles))
		s.assignRoles(roles)
		s.o.Heartbeat()
	}
}

// removeFiles deletes the directory of a replica that has no open log to do that.
func (s *Set) removeFiles(d *logdir.Dir, name kafka.TopicPartition) error {
	return s.o.FS.RemoveAll(filepath.Join(d.Path(), log.DirName(name.Topic, name.Partition)))
}

// closeAndDelete deletes a replica that is no longer in the set. waited means that its log was never opened.
func (s *Set) closeAndDelete(r *replica.Replica, waited bool) error {
	err := r.Close(true)
	if r.Log() != nil {
		s.openLogs.Add(-1)
	}
	if waited && r.Dir().Err() == nil {
		err = errors.Join(err, s.removeFiles(r.Dir(), r.Name()))
	}
	return err
}

// await waits until the replicas of a directory have done some work, unless its disk lags or writes are waiting for space. A replica
// that is held up still does the work before anything that is posted to it later.
func (s *Set) await(d *logdir.Dir, done <-chan struct{}) {
	began := time.Now()
	awaitUnless(done, func() bool {
		blocked := slices.ContainsFunc(s.dirs.Online(), func(d *logdir.Dir) bool { return d.Volume().Blocked() })
		return time.Since(began) >= blockedCheckInterval && (blocked || d != nil && d.Watch().State().Lagging)
	})
}

// awaitUnless reports whether done was closed before giveUp became true.
func awaitUnless(done <-chan struct{}, giveUp func() bool) bool {
	check := time.NewTicker(blockedCheckInterval)
	defer check.Stop()
	for !giveUp() {
		select {
		case <-done:
			return true
		case <-check.C:
		}
	}
	return false
}
