package replicaset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// This file keeps a log directory that hangs from holding up the rest of the node. A system call cannot be interrupted, so work on a
// disk runs on a goroutine of its own, which is left behind if the disk hangs, and finishes when it answers again.

// probeInterval is the pause between two probes of a directory.
const probeInterval = 2 * time.Second

// errHung means that a log cannot be opened until its directory answers.
var errHung = errors.New("the log directory hangs")

// watchdog is the state of the goroutines that watch the directories. They outlive the tasks, because Stop relies on them.
type watchdog struct {
	stop    context.CancelFunc
	ticking sync.WaitGroup
	// probed has a channel for each directory, which is closed when its last probe has returned.
	probed map[*logdir.Dir]chan struct{}
	// troubled is set if some directory was troubled at the last tick.
	troubled bool
	// unfinished maps a replica's name to a channel that is closed once its log has been opened or deleted.
	unfinished sync.Map
}

func hangs(d *logdir.Dir) bool { return d != nil && d.Watch().State().Hung }

func (s *Set) anyHangs() bool { return slices.ContainsFunc(s.dirs.All(), hangs) }

func (s *Set) ioTimeout() time.Duration { return configdef.LogDirIOTimeoutMs.Duration(s.Config()) }

func (s *Set) startWatchdog() {
	w := &s.watchdog
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	w.probed = map[*logdir.Dir]chan struct{}{}
	w.ticking.Go(func() { task{stall.Tick, s.checkDisks}.repeat(ctx) })
	for _, d := range s.dirs.Online() {
		w.probed[d] = inBackground(func() { task{probeInterval, func() { s.probe(d) }}.repeat(s.ctx) })
	}
}

func (s *Set) probe(d *logdir.Dir) {
	if s.ioTimeout() > 0 && d.Err() == nil {
		d.Watch().Probe(s.o.FS, d.Path())
	}
}

// stopWatchdog takes the directories that hang offline, so that nothing more is written to them, and the next start recovers them.
func (s *Set) stopWatchdog() {
	for d, probed := range s.watchdog.probed {
		awaitUnless(probed, func() bool { return hangs(d) })
		if hangs(d) {
			s.leaveUnclosed(d)
		}
	}
	s.watchdog.stop()
	s.watchdog.ticking.Wait()
}

func (s *Set) leaveUnclosed(d *logdir.Dir) {
	if d.Fail(errHung) {
		s.o.Logger.Warn("stopping without closing the logs of a directory that hangs; the next start recovers them", "dir", d.Path())
	}
}

// checkDisks lets a tick pass for each directory's watch. It tells the controller of a change at once, and suspends or resumes the
// replicas of troubled directories: those that hang, or have hung lately. It must never wait for a disk or a replica.
func (s *Set) checkDisks() {
	troubled := false
	for _, d := range s.dirs.All() {
		before := d.Watch().State()
		now := d.Watch().Advance(s.ioTimeout())
		troubled = troubled || now.Troubled()
		if before.Hung != now.Hung || before.Troubled() != now.Troubled() {
			s.o.Heartbeat()
		}
	}
	if troubled || s.watchdog.troubled {
		image := s.Newest()
		for _, r := range s.All() {
			if d := r.Dir(); d != nil && r.UpdateSuspension(d.Watch().State(), image) {
				s.fetchers.Touch(r.Key())
			}
		}
	}
	s.watchdog.troubled = troubled
}

// Disks describes the log directories that hang or have hung, and the damaged replicas, for the controller.
func (s *Set) Disks() (out heartbeat.Disks) {
	for _, d := range s.dirs.Online() {
		if state := d.Watch().State(); state.Hung {
			out.Hung = append(out.Hung, d.ID())
		} else if state.Troubled() {
			out.Recovering = append(out.Recovering, d.ID())
		}
	}
	for _, r := range s.damagedReplicas() {
		out.Damaged = append(out.Damaged, r.Key())
	}
	return out
}

// Hung describes the log directories that hang or have hung; nil if there are none. The text stays the same while the state does.
func (s *Set) Hung() error {
	if !s.started.Load() {
		return nil
	}
	var errs []error
	for _, d := range s.dirs.Online() {
		if state := d.Watch().State(); state.Hung {
			errs = append(errs, fmt.Errorf("log directory %s (id %s) hangs: a %s has not returned within %s (log.dir.io.timeout.ms); "+
				"see docs/runbooks/disk-hangs.md", d.Path(), d.ID(), state.Op, s.ioTimeout()))
		} else if state.Troubled() {
			errs = append(errs, fmt.Errorf("log directory %s has hung and answers again; its replicas return if that lasts", d.Path()))
		}
	}
	return errors.Join(errs...)
}

// inBackground starts work, and returns a channel that is closed when it is done.
func inBackground(work func()) chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	return done
}

// onDisk does work in a directory, which may be nil, and reports whether it finished. It starts none in a directory that hangs.
func onDisk(d *logdir.Dir, work func()) bool {
	return !hangs(d) && awaitUnless(inBackground(work), func() bool { return hangs(d) })
}

// byDir groups replicas by their directories.
func byDir(replicas []*replica.Replica) map[*logdir.Dir][]*replica.Replica {
	out := map[*logdir.Dir][]*replica.Replica{}
	for _, r := range replicas {
		out[r.Dir()] = append(out[r.Dir()], r)
	}
	return out
}

// onDisks does work for each replica in turn, except in the directories that hang.
func onDisks(replicas []*replica.Replica, work func(*replica.Replica)) {
	for d, list := range byDir(replicas) {
		onDisk(d, func() {
			for _, r := range list {
				work(r)
			}
		})
	}
}

// onFiles opens or deletes the files that have a replica's name, after any such work that was left behind. It reports whether the
// work finished before giveUp became true.
func (s *Set) onFiles(name kafka.TopicPartition, giveUp func() bool, work func()) bool {
	done := make(chan struct{})
	earlier, _ := s.watchdog.unfinished.Swap(name, done)
	go func() {
		defer close(done)
		defer s.watchdog.unfinished.CompareAndDelete(name, done)
		if earlier, ok := earlier.(chan struct{}); ok {
			<-earlier
		}
		work()
	}()
	return awaitUnless(done, giveUp)
}

// openUnlessHung is openReplica, but returns an offline replica and errHung instead of waiting for a directory that hangs.
func (s *Set) openUnlessHung(p placedReplica) (*replica.Replica, error) {
	if _, busy := s.watchdog.unfinished.Load(p.Name); p.at.Dir != nil && (busy || hangs(p.at.Dir)) {
		return replica.New(s.env, p.options()), errHung
	}
	var opened *replica.Replica
	var err error
	// The opening and this caller race for decided. If the caller is first, it has given up, and the opening closes its own result.
	var decided atomic.Bool
	s.onFiles(p.Name, func() bool { return hangs(p.at.Dir) }, func() {
		opened, err = s.openReplica(p)
		if decided.Swap(true) {
			_ = opened.Close(false) // The next attempt opens it again, and meets the same error.
		}
	})
	if !decided.Swap(true) {
		return replica.New(s.env, p.options()), errHung
	}
	return opened, err
}

// unavailableDirs returns the directories that take no new replicas if another one can.
func (s *Set) unavailableDirs() []uuid.UUID {
	ids := s.Cordoned()
	if troubled := s.Disks(); len(ids) < len(s.dirs.All()) {
		ids = slices.Concat(ids, troubled.Hung, troubled.Recovering)
	}
	return ids
}
