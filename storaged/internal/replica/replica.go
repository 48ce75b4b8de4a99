package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// Replica is this node's copy of one partition. One goroutine at a time, its loop, takes events from its mailbox and changes its state.
// Other goroutines post events, or read the View that the loop has published.
type Replica struct {
	Activity Activity

	key   kafka.TopicIDPartition
	topic string
	env   *Env
	home  atomic.Pointer[Home]
	// shards is the kind of shards whose state the topic holds; 0 for ordinary topics.
	shards metadata.ShardKind

	view      atomic.Pointer[View]
	waiters   waitList
	consumers consumers
	box       mailbox
	reports   fetchReports
	relayed   relayedBatches
	// comparisons is used only by a mirror's leader.
	comparisons comparisons
	// flushMs is flush.ms, in milliseconds as in the config.
	flushMs atomic.Int64
	// leaderThrottled and followerThrottled are set if the topic's configs subject this partition to the replication quotas.
	leaderThrottled, followerThrottled atomic.Bool
	// tiered is remote.storage.enable.
	tiered atomic.Bool
	// tieredConfig is the last config in which remote.storage.enable was true; nil for none.
	tieredConfig atomic.Pointer[configdef.Topic]
	// minISR is min.insync.replicas.
	minISR atomic.Int32
	// suspended is set while the replica asks for no records because of its disk.
	suspended atomic.Bool
	// applying and reapplying are set while ApplyRetention and ReapplyRetention are queued or running. They are often due at the same
	// instant, and the second cannot stand in for the first, so each has its own flag.
	applying, reapplying atomic.Bool
	// trimmedTo is the offset to which DeleteRecords has last moved the start.
	trimmedTo atomic.Int64
	// changed is set once the host knows of a change.
	changed atomic.Bool
	// recovery is set while the replica is elected, but does not lead yet.
	recovery atomic.Pointer[Recovery]
	// registration is the one that was applied last. Loop only.
	registration *metadata.Partition

	// scratch is set, under the mailbox's mutex, while the loop runs.
	*scratch

	// The remaining fields are owned by the loop.
	machine *partition.Partition
	config  *configdef.Topic
	rules   recordbatch.Rules
	failed  bool
	closed  bool
	mirror  partition.Mirror
	// truncations is what a follower sends as storage.FetchPartition.Truncations.
	truncations uint32
	// skippedTo is where the log last began behind the remote tier, and the epoch of the leader that described that start.
	skippedTo storage.EpochEndOffset
	acks      pendingAcks
	deletes   pendingDeletes
	room      tenantRoom
	sync      syncState
	handover  handover
	// untieredAt is a metadata offset by which tiering was last turned off.
	untieredAt    int64
	verifications verifications
	verified      verified
}

// Home is where a replica lives. It changes when the replica moves to another log directory of the node.
type Home struct {
	// Dir is nil when it is not known, Log when the replica is offline, because its directory has failed.
	Dir *logdir.Dir
	Log *log.Log
}

// Options configures a Replica.
type Options struct {
	Key    kafka.TopicIDPartition
	Topic  string
	Dir    *logdir.Dir
	Config *configdef.Topic
	// Log is open; nil for a replica that is offline, because its directory has failed.
	Log           *log.Log
	HighWatermark int64
	// Shards is the kind of coordinator shards that the topic holds; 0 for ordinary topics.
	Shards metadata.ShardKind
}

// New creates a replica without a role.
func New(env *Env, o Options) *Replica {
	r := &Replica{key: o.Key, topic: o.Topic, env: env, shards: o.Shards, failed: o.Log == nil, verified: noneVerified, truncations: 1}
	r.box.loop = r.loop
	r.room.tally = env.Usage.Of(tenant.PrefixOf(o.Topic))
	r.acks.gauge = &env.Metrics.WaitingProduces
	r.deletes.gauge = &env.Metrics.WaitingDeletes
	r.verifications.refusals = &env.Metrics.FailedProducePartitions
	r.relayed.onNode = &env.relayed
	r.home.Store(&Home{o.Dir, o.Log})
	var start, end int64
	if o.Log != nil {
		start = o.Log.LogStartOffset()
		end = o.Log.LogEndOffset()
	}
	r.machine = partition.New(&env.Machine, start, o.HighWatermark, end)
	if o.Log != nil {
		o.Log.SetHighWatermark(r.machine.HighWatermark())
		r.noteShortLog(end, o.HighWatermark)
	}
	r.configure(o.Config)
	r.publish()
	return r
}

// Key identifies the replica.
func (r *Replica) Key() kafka.TopicIDPartition { return r.key }

// Topic is the topic's name.
func (r *Replica) Topic() string { return r.topic }

// Name is the partition's name.
func (r *Replica) Name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: r.topic, Partition: r.key.Partition}
}

// Shards returns the kind of coordinator shards that the topic stores, or 0 for an ordinary topic.
func (r *Replica) Shards() metadata.ShardKind { return r.shards }

// Dir is the replica's log directory; nil when it is not known.
func (r *Replica) Dir() *logdir.Dir { return r.home.Load().Dir }

// View is the current state.
func (r *Replica) View() *View { return r.view.Load() }

// Log returns the log for reading, or nil if the replica is offline. A move between directories closes and replaces it.
func (r *Replica) Log() *log.Log { return r.home.Load().Log }

// Producers returns the log's active producers.
func (r *Replica) Producers() []producerstate.Producer { return r.Log().Producers().Active() }

func (r *Replica) String() string { return fmt.Sprintf("%s-%d", r.topic, r.key.Partition) }

// LogValue names the partition in JSON logs too, which ignore String.
func (r *Replica) LogValue() slog.Value { return slog.StringValue(r.String()) }

// Apply applies a partition registration with its topic's state as a mirror, and calls done once the replica has its role.
func (r *Replica) Apply(self int32, reg *metadata.Partition, state *mirror.Topic, done func()) {
	r.post(event{do: func() {
		defer done()
		r.noteReassignment(self, reg)
		switch {
		case r.closed || r.failed:
		case reg.Leader == self && r.mustRecover(reg, state):
			r.beginRecovery(reg, state)
		default:
			r.recovery.Store(nil)
			r.takeRole(self, reg, state)
		}
	}})
}

func (r *Replica) takeRole(self int32, reg *metadata.Partition, state *mirror.Topic) {
	before := *r.View()
	if !r.setMirror(state, reg) {
		return
	}
	var out partition.Effects
	now := r.env.now()
	switch {
	case reg.Leader == self:
		r.limitCommits(now)
		out = r.machine.BecomeLeader(now, reg, r.config.MinInsyncReplicas)
	case r.syncBeforeFollowing():
		out = r.machine.BecomeFollower(reg)
	default:
		return
	}
	r.apply(out)
	r.noteInSync(self, reg)
	r.releaseRemoved(before.Replicas, reg.Replicas)
	r.abortMirrored(now)
	if v := r.View(); v.LeaderEpoch != before.LeaderEpoch || v.Role != before.Role {
		r.forgetTier()
		r.env.Logger.Debug("replica has a new role", "partition", r.String(), "leader", v.Leader, "epoch", v.LeaderEpoch,
			"leads", v.Leads(), "log_end", v.LogEnd, "high_watermark", v.HighWatermark)
	}
}

func (r *Replica) configure(c *configdef.Topic) {
	r.config = c
	r.flushMs.Store(c.FlushMs)
	r.minISR.Store(int32(c.MinInsyncReplicas))
	r.leaderThrottled.Store(r.throttledBy(c.LeaderThrottledReplicas))
	r.followerThrottled.Store(r.throttledBy(c.FollowerThrottledReplicas))
	if c.RemoteStorageEnable {
		r.tieredConfig.Store(c)
	}
	if r.tiered.Swap(c.RemoteStorageEnable) && !c.RemoteStorageEnable {
		r.untieredAt = r.env.Image().Offset()
	}
	r.makeRules()
}

// throttledBy reports whether a list of throttled replicas, which are partition:broker or * for all, includes this one.
func (r *Replica) throttledBy(list []string) bool {
	if len(list) == 0 {
		return false
	}
	return list[0] == "*" || slices.Contains(list, fmt.Sprintf("%d:%d", r.key.Partition, r.env.Machine.Self))
}

// Configure changes the topic's configs.
func (r *Replica) Configure(c *configdef.Topic) {
	r.post(event{do: func() {
		lowersMinISR := c.MinInsyncReplicas < r.config.MinInsyncReplicas
		r.configure(c)
		if r.usable() {
			r.Log().SetConfig(c)
			if err := r.leaveTier(); err != nil {
				r.fail(fmt.Errorf("leave the remote tier: %w", err))
				return
			}
			now := r.env.now()
			r.limitCommits(now)
			// One image can bring both a lower min.insync.replicas and another leader, and configs are applied before roles. With the
			// lower minimum, this replica could commit records in between that the new leader lacks. So in that case it gets the
			// minimum only with its next role.
			if !lowersMinISR || !r.leaderEpochHasEnded() {
				r.apply(r.machine.SetMinISR(now, c.MinInsyncReplicas))
			}
		}
	}})
}

// leaderEpochHasEnded reports whether the newest image has a role that the replica has yet to take.
func (r *Replica) leaderEpochHasEnded() bool {
	p := r.env.Image().Partition(r.key.TopicID, r.key.Partition)
	return p != nil && p.LeaderEpoch > r.machine.LeaderEpoch()
}

// BrokersChanged re-evaluates the ISR after nodes were fenced, unfenced or restarted.
func (r *Replica) BrokersChanged() { r.step(r.machine.BrokersChanged) }

// Tick looks for followers that lag.
func (r *Replica) Tick() { r.step(r.machine.Tick) }

// Altered delivers an accepted ISR proposal.
func (r *Replica) Altered(p *partition.AlterPartition, a partition.Altered) {
	r.step(func(now time.Time) partition.Effects { return r.machine.AlterPartitionDone(now, p, a) })
}

// AlterFailed delivers a rejected or undelivered ISR proposal.
func (r *Replica) AlterFailed(p *partition.AlterPartition, code errcode.Code) {
	r.env.Metrics.FailedISRUpdates.Add(1)
	r.step(func(now time.Time) partition.Effects { return r.machine.AlterPartitionFailed(now, p, code) })
}

// step has the loop give an event to the machine, and carry out the effects.
func (r *Replica) step(take func(now time.Time) partition.Effects) {
	r.post(event{do: func() { r.apply(take(r.env.now())) }})
}

// usable reports whether the log may be written to.
func (r *Replica) usable() bool { return r.Log() != nil && !r.failed && !r.closed }

// apply carries out the machine's effects, in the order that partition.Effects defines.
func (r *Replica) apply(out partition.Effects) {
	if out.AssignEpoch != nil {
		if err := r.Log().AssignEpochStart(out.AssignEpoch.Epoch, out.AssignEpoch.StartOffset); err != nil {
			r.fail(fmt.Errorf("record leader epoch: %w", err))
			return
		}
	}
	if out.StopFetching {
		r.env.Host.StopFetching(r)
	}
	if out.Fetch != nil {
		r.env.Host.StartFetching(r, *out.Fetch)
	}
	if out.HighWatermarkMoved {
		r.Log().SetHighWatermark(r.machine.HighWatermark())
	}
	// The view comes before the acknowledgments, so that a producer that fetches at once finds its own records.
	r.publish()
	if out.HighWatermarkMoved {
		r.acks.acknowledge(r.machine.HighWatermark())
	}
	if out.FailAcks != errcode.None {
		r.failWaiting(out.FailAcks)
	}
	r.advanceHandover()
	if out.ISRGrowth != 0 {
		r.noteISR(out.ISRGrowth)
	}
	if out.AlterPartition != nil {
		r.env.Host.AlterPartition(r, out.AlterPartition)
	}
	if (out.LowWatermarkMoved || out.Recheck) && !r.deletes.isEmpty() {
		r.deletes.finish(r.machine.LowWatermark())
	}
}

// noteISR counts and logs a change of the ISR.
func (r *Replica) noteISR(growth int) {
	r.env.Metrics.ISRExpands.Add(int64(max(growth, 0)))
	r.env.Metrics.ISRShrinks.Add(int64(max(-growth, 0)))
	v := r.View()
	r.env.Logger.Info("in-sync replicas changed", "partition", r.String(), "isr", v.ISR, "partition_epoch", v.PartitionEpoch)
}

// fail takes the replica out of service because its log has failed.
func (r *Replica) fail(err error) {
	if r.failed {
		return
	}
	r.env.Host.LogFailed(r.Dir(), fmt.Errorf("replica %s: %w", r, err))
	r.goOffline()
}

// GoOffline takes the replica offline if it is still in the failed directory.
func (r *Replica) GoOffline(d *logdir.Dir) {
	r.post(event{do: func() {
		if r.Dir() == d {
			r.goOffline()
		}
	}})
}

func (r *Replica) goOffline() {
	if r.failed {
		return
	}
	r.failed = true
	out := r.machine.GoOffline(errcode.KafkaStorageError)
	r.apply(out)
	r.failWaiting(errcode.KafkaStorageError)
}

// Close fails waiting requests, then flushes and closes the log, or deletes it.
func (r *Replica) Close(remove bool) error {
	var err error
	r.Do(func() {
		if r.closed {
			return
		}
		code := errcode.NotLeaderOrFollower
		// A replica is also removed when its partition is reassigned, and then the topic still exists.
		if remove && r.env.Image().Topic(r.key.TopicID) == nil {
			code = errcode.UnknownTopicOrPartition
		}
		r.apply(r.machine.GoOffline(code))
		r.failWaiting(code)
		usable := r.usable()
		r.closed = true
		switch {
		case r.Log() == nil:
		case remove && (usable || (r.Dir() != nil && r.Dir().Err() == nil)):
			// A failed log is deleted too if its directory works, as when the log has only given up waiting for space.
			err = r.Log().Delete()
		case !usable:
			r.Log().Abandon()
		default:
			err = r.Log().Close()
		}
	})
	return err
}

// ApplyRetention applies the topic's retention and expires old verifications. The channel is closed when that is done, or at once if
// an earlier call is still queued.
func (r *Replica) ApplyRetention(now time.Time) <-chan struct{} {
	return r.retain(now, &r.applying, (*log.Log).ApplyRetention)
}

// ReapplyRetention is ApplyRetention between two checks of retention, for the local part of a tiered log.
func (r *Replica) ReapplyRetention(now time.Time) <-chan struct{} {
	return r.retain(now, &r.reapplying, (*log.Log).ReapplyRetention)
}

func (r *Replica) retain(now time.Time, queued *atomic.Bool, apply func(*log.Log, time.Time) (bool, error)) <-chan struct{} {
	done := make(chan struct{})
	if queued.Swap(true) {
		close(done)
		return done
	}
	r.post(event{do: func() {
		defer close(done)
		defer queued.Store(false)
		if r.usable() {
			r.verifications.expire(now)
			r.retained(apply(r.Log(), now))
		}
	}})
	return done
}

// retained publishes the outcome of retention.
func (r *Replica) retained(moved bool, err error) {
	switch {
	case err != nil:
		r.fail(fmt.Errorf("retention: %w", err))
	case moved:
		r.startMoved()
	case r.Log().LocalLogStartOffset() != r.View().LocalStart:
		r.publish()
	}
}

// startMoved records that the log begins at a later offset.
func (r *Replica) startMoved() {
	r.machine.LogStartMoved(r.Log().LogStartOffset())
	r.apply(partition.Effects{LowWatermarkMoved: true})
	r.env.Host.PositionMoved(r)
}

// FlushDue flushes the log if flush.ms has elapsed since the last flush. Appends are not blocked.
func (r *Replica) FlushDue(now time.Time) {
	if r.Log() != nil && now.Sub(r.Log().LastFlush()) >= saturate.Millis(r.flushMs.Load()) {
		r.Flush()
	}
}

// Flush makes the log durable. Appends continue meanwhile.
func (r *Replica) Flush() {
	if r.Log() == nil || r.View().Failed {
		return
	}
	if err := r.Log().Flush(); err != nil && !errors.Is(err, log.ErrClosed) {
		r.post(event{do: func() { r.fail(fmt.Errorf("flush: %w", err)) }})
	}
}

// Readable returns the in-sync replicas that hold an offset, including this one, with their log end offsets.
func (r *Replica) Readable(offset int64) map[int32]int64 {
	out := map[int32]int64{}
	answered := r.try(func() {
		if r.machine.Role() != partition.Leading {
			return
		}
		r.machine.Readable(offset, func(id int32, end int64) { out[id] = end })
		out[r.env.Machine.Self] = r.machine.LogEnd()
	})
	if !answered {
		return nil
	}
	return out
}
