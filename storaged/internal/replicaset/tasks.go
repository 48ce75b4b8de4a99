package replicaset

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// waitingInterval is how often records that wait for followers are looked at, as often as a follower of Kafka's fetches
// (replica.fetch.wait.max.ms).
const waitingInterval = 500 * time.Millisecond

// task is periodic work.
type task struct {
	interval time.Duration
	run      func()
}

// Schedule runs a function periodically from Start to Stop, or never if the interval is not positive. It must precede Start.
func (s *Set) Schedule(interval time.Duration, run func()) {
	if interval > 0 {
		s.tasks = append(s.tasks, task{interval, run})
	}
}

// ScheduleOnDisks is Schedule for each of some log directories alone. It leaves out those that have failed or hang.
func (s *Set) ScheduleOnDisks(dirs []*logdir.Dir, interval time.Duration, run func(path string)) {
	for _, d := range dirs {
		s.Schedule(interval, func() {
			if d.Err() == nil {
				onDisk(d, func() { run(d.Path()) })
			}
		})
	}
}

func (t task) repeat(ctx context.Context) {
	for lifecycle.Tick(ctx, t.interval) == nil {
		t.run()
	}
}

func (s *Set) scheduleMaintenance() {
	every := func(setting configdef.MillisKey, run func()) { s.Schedule(setting.Duration(s.o.Static), run) }
	// As in Kafka, a lagging follower leaves the ISR after at most 1.5 times the lag limit.
	s.Schedule(max(time.Millisecond, configdef.ReplicaLagTimeMaxMs.Duration(s.o.Static)/2), s.checkISR)
	s.Schedule(spaceInterval, s.checkSpace)
	s.Schedule(spaceInterval, s.limitHolds)
	s.Schedule(spaceInterval, s.freeUnconfirmed)
	s.Schedule(fullRetentionInterval, s.retainFull)
	s.Schedule(spaceInterval, s.removeForTenants)
	s.Schedule(tenantRetentionInterval, s.retainForTenants)
	s.Schedule(evictionInterval, s.evictProducers)
	s.Schedule(reopenInterval, s.openWaiting)
	s.Schedule(waitingInterval, s.checkWaiting)
	s.Schedule(time.Second, s.writeIndexes)
	s.Schedule(time.Second, s.review)
	s.Schedule(time.Second, (&refills{set: s}).run)
	s.Schedule(time.Second, s.deleteStrays)
	s.Schedule(dirMoveInterval, (&dirMoves{set: s}).follow)
	every(configdef.ReplicaHighWatermarkCheckpointIntervalMs, func() { s.write(&s.checkpoints.highWatermarks) })
	every(configdef.LogFlushOffsetCheckpointIntervalMs, func() { s.write(&s.checkpoints.recoveryPoints) })
	every(configdef.LogFlushOffsetCheckpointIntervalMs, func() { s.write(&s.checkpoints.cleanerOffsets) })
	every(configdef.LogFlushStartOffsetCheckpointIntervalMs, func() { s.write(&s.checkpoints.logStarts) })
	every(configdef.LogRetentionCheckIntervalMs, func() { s.retain((*replica.Replica).ApplyRetention, func(*replica.Replica) bool { return true }) })
	every(configdef.ProducerIDExpirationCheckIntervalMs, s.expireProducers)
	// The local part of a tiered log may be meant to be short.
	every(configdef.RemoteLogManagerTaskIntervalMs, func() { s.retain((*replica.Replica).ReapplyRetention, (*replica.Replica).Tiered) })
	every(configdef.LogFlushSchedulerIntervalMs, s.flushDue)
}

// flushRolled syncs logs that have rolled a segment, while appends continue in the next one.
func (s *Set) flushRolled(ctx context.Context, batch map[*replica.Replica]struct{}) (err error) {
	for r := range batch {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !onDisk(r.Dir(), r.Flush) {
			s.flushes.Retry(r, struct{}{})
			err = errHung
		}
	}
	return err
}

// checkISR looks for followers that lag, or that could be back in the ISR.
func (s *Set) checkISR() {
	for _, r := range s.All() {
		if v := r.View(); v.Leads() && len(v.Replicas) > 1 {
			r.Tick()
		}
	}
}

// checkWaiting ticks leaders with uncommitted records: a lagging follower stops holding back the high watermark by time alone.
func (s *Set) checkWaiting() {
	for r := range s.eachRecent {
		if awaitsFollowers(r) {
			r.Tick()
		}
	}
}

func awaitsFollowers(r *replica.Replica) bool {
	v := r.View()
	return v.Leads() && v.HighWatermark < v.LogEnd
}

// indexedPerSecond bounds the work of writeIndexes.
const indexedPerSecond = 256

// writeIndexes keeps the index files of active segments current for kafka-dump-log.sh. On a large node it takes a random sample.
func (s *Set) writeIndexes() {
	sample := make([]*replica.Replica, 0, indexedPerSecond)
	s.mu.RLock()
	for _, r := range s.replicas {
		sample = append(sample, r)
		if len(sample) == indexedPerSecond {
			break
		}
	}
	s.mu.RUnlock()
	onDisks(sample, func(r *replica.Replica) {
		if l := r.Log(); l != nil && !r.View().Failed {
			l.WriteIndexes()
		}
	})
}

// retain applies retention to the selected logs, except on disks that hang.
func (s *Set) retain(apply func(*replica.Replica, time.Time) <-chan struct{}, selected func(*replica.Replica) bool) {
	now := s.o.Clock.Now()
	for _, r := range s.All() {
		if s.ctx.Err() == nil && selected(r) && !r.Disk().Hung {
			s.await(r.Dir(), apply(r, now))
		}
	}
}

// expireProducers forgets producers that have not written for producer.id.expiration.ms.
func (s *Set) expireProducers() {
	if s.o.Clock.InDoubt() {
		return
	}
	now := s.o.Clock.Now()
	after := configdef.ProducerIDExpirationMs.Duration(s.config.Load())
	onDisks(s.All(), func(r *replica.Replica) {
		if l := r.Log(); l != nil {
			l.Producers().Expire(now, after)
			r.NoteChange()
		}
	})
}

// flushDue makes logs durable that have not been flushed for flush.ms.
func (s *Set) flushDue() {
	now := time.Now()
	onDisks(s.All(), func(r *replica.Replica) { r.FlushDue(now) })
}
