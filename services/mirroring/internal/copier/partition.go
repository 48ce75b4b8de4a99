package copier

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/compare"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// forever is longer than any mirror runs.
const forever = 100 * 365 * 24 * time.Hour

// topic is a mirror topic of a link.
type topic struct {
	here  *metadata.Topic
	state *mirror.Topic
	// configs are its own, and tenant is the prefix of its name.
	configs map[string]string
	tenant  tenant.Prefix
	// sourceName and sourceID are what it is fetched by. The id is zero until the source has told one.
	sourceName string
	sourceID   uuid.UUID
	// followsStart says that the log's start moves with the source's.
	followsStart bool
	// retentionWaits is metadata.RetentionWaits. The mirror may have become an archive after the backup, so its start then stays.
	retentionWaits bool
	// tombstoneLife is the source's delete.retention.ms; forever unless it compacts.
	tombstoneLife time.Duration
	// cutsOnDivergence says that a divergence is cut off without an operator.
	cutsOnDivergence, tiered bool
	// compacts and protected are the local topic's settings.
	compacts, protected bool
	// storageLimitErr is the error of a tenant at its storage limit.
	storageLimitErr error
	roomCheckedAt   time.Time
	// partitions has nil for those of other instances.
	partitions []*partition
	// copied counts the partitions that any instance copies, and owned those of this one.
	copied, owned int64

	bytes, restamped, converted, skipped, errors int64
	loggedAt                                     time.Time
}

// partition is one that this instance owns, whether or not it is being copied.
type partition struct {
	topic  *topic
	number int32
	// state and registration are from the newest image.
	state        mirror.Partition
	registration *metadata.Partition
	copies       bool
	// followedStart is what topic.trims returned when the position was last asked for. A change resets the position, because local retention moves
	// the start of an archive without telling the copier.
	followedStart bool

	// generation grows when the position is given up. Results of earlier generations are ignored.
	generation int
	// described says that the position is known. busy says that a description, an examination or a change is under way.
	described, busy bool
	position
	leader      *leader
	share       *share
	queue       []piece
	queuedBytes int
	appending   bool
	// waitsForRoom is set while the partition is in its leader's line.
	waitsForRoom bool
	// lastFetchBytes is how much the last fetch brought.
	lastFetchBytes int
	// neededBytes is the memory that its records have lacked, if that is why it is in the line.
	neededBytes int64

	// broker is the partition's leader at the source, or nil.
	broker *broker
	// routeEpoch is the leader epoch in the source's metadata. fenceEpoch is what requests send as their current leader epoch: the same, or -1
	// for an old source; see source.LeaderEpoch.
	routeEpoch, fenceEpoch int32
	// sourceEpoch is the highest leader epoch that was seen at the source.
	sourceEpoch int32
	// sourceStart is -1 until the source has told it.
	sourceStart int64
	// skipped counts the offsets that the source has deleted before they were copied, the last of them at skippedAt.
	skipped   int64
	skippedAt time.Time
	doubt     doubt
	// provenAt is when the source last accepted the position.
	provenAt time.Time
	// shortSince is when the source's log was first found shorter than this one, without proof by epochs.
	shortSince time.Time
	// stop is sent once the queue is empty; cutAt is then where the log is cut, or negative.
	stop  *mirror.Stop
	cutAt int64
	// checksums has the batches checked here, to find the one that a leader has refused.
	checksums bool
	// movedAt and movedAfter are the time and the broker's count of fetches when the position last moved or joined the session.
	movedAt    time.Time
	movedAfter int64

	err      error
	failures int
	retryAt  time.Time
	seat
	progress
	audit
}

// position is where a partition's copying stands.
type position struct {
	// start and end are those of the replicated local log, and tail is its end once the queue is appended.
	start, end, tail int64
	// next is the offset to fetch. It is above tail while a gap has not been skipped yet.
	next int64
	// floor is where a log that was empty has to start.
	floor int64
	// lastEpoch is that of the last batch here. fetchEpoch is the source's own for that batch, or -1 if it cannot be relied on.
	lastEpoch, fetchEpoch int32
}

func (p *position) isEmpty() bool { return p.start >= p.tail }

// trims reports whether the log's start moves with the source's at present.
func (t *topic) trims() bool { return t.followsStart && !t.retentionWaits }

// isAsIn reports whether an image has nothing new about the topic. Images share what has not changed.
func (t *topic) isAsIn(image *metadata.Image) bool {
	id := t.here.ID
	if t.retentionWaits != metadata.RetentionWaits(image) {
		return false
	}
	return t.here == image.Topic(id) && t.state == image.Mirrors().Topic(id) && maps.Equal(t.configs, image.Config(metadata.ResourceTopic, t.here.Name))
}

func (l *link) followTopic(here *metadata.Topic, state *mirror.Topic) *topic {
	t := l.topics[here.ID]
	if t == nil {
		t = &topic{sourceName: l.settings.Prefix.Cut(here.Name), tenant: tenant.PrefixOf(here.Name)}
		l.topics[here.ID] = t
	}
	t.here = here
	t.state = state
	t.configs = l.image.Config(metadata.ResourceTopic, here.Name)
	t.partitions = append(t.partitions, make([]*partition, len(here.Partitions)-len(t.partitions))...)
	configs := l.cluster.TopicConfigs(l.image, here.Name)
	t.followsStart = state.FollowsStart(configs.Resource)
	t.retentionWaits = metadata.RetentionWaits(l.image)
	t.cutsOnDivergence = configdef.TopicUncleanLeaderElectionEnable.Of(configs)
	t.tiered = configdef.RemoteStorageEnable.Of(configs)
	t.compacts = slices.Contains(configdef.CleanupPolicy.Of(configs), "compact")
	t.protected = configdef.DeletionProtectionEnable.In(configs.Resource)
	t.tombstoneLife = forever
	if compare.SourceCompacts(state) {
		ms, err := strconv.ParseInt(state.Followed["delete.retention.ms"], 10, 64)
		if err != nil {
			ms = configdef.DeleteRetentionMs.Of(configs)
		}
		t.tombstoneLife = time.Duration(min(ms, forever.Milliseconds())) * time.Millisecond
	}
	return t
}

func (l *link) followPartitions(t *topic) {
	t.copied = 0
	t.owned = 0
	for number := range int32(len(t.partitions)) {
		mine := l.instances.PartitionOwner(t.here.ID, number) == l.cluster.ID
		if t.state.Copies(number) {
			t.copied++
		}
		if t.state.Copies(number) && mine {
			t.owned++
		}
		l.followPartition(t, number, mine)
	}
}

func (l *link) followPartition(t *topic, number int32, mine bool) {
	p := t.partitions[number]
	if !mine {
		l.release(p)
		t.partitions[number] = nil
		return
	}
	if p == nil {
		p = &partition{
			topic: t, number: number, sourceEpoch: -1, sourceStart: -1, position: position{end: -1}, progress: progress{sourceEnd: -1},
		}
		t.partitions[number] = p
	}
	state := t.state.Partitions[number]
	registration := t.here.Partitions[number]
	copies := t.state.Copies(number)
	old := p.registration
	moved := old == nil || old.Leader != registration.Leader || old.LeaderEpoch != registration.LeaderEpoch
	changed := copies != p.copies || state.StartOffset != p.state.StartOffset || (state.CutOffset == nil) != (p.state.CutOffset == nil)
	changed = changed || state.Unproven != p.state.Unproven
	if changed {
		p.restartAudit(l.now, state.Unproven)
	}
	if t.tombstoneLife < p.trustedLife { // The source's configs arrive later than its records.
		p.suspect(l.now)
		changed = true
	}
	p.state = state
	p.registration = registration
	p.copies = copies
	if moved || changed || p.followedStart != t.trims() {
		p.followedStart = t.trims()
		l.reset(p)
		p.err = nil
		p.failures = 0
		p.retryAt = time.Time{}
		l.setLeader(p, registration.Leader)
		l.advance(p)
	}
}

// release forgets a partition, which may be nil.
func (l *link) release(p *partition) {
	if p != nil {
		p.copies = false
		p.cancelAudit()
		l.reset(p)
		l.setBroker(p, nil)
		l.setLeader(p, metadata.NoLeader)
		delete(l.watched, p)
	}
}

// reset gives up the position and what was fetched. The local log's end is asked for again.
func (l *link) reset(p *partition) {
	p.generation++
	p.described = false
	p.busy = false
	p.appending = false
	p.waitsForRoom = false
	p.stop = nil
	p.doubt = noDoubt
	for _, piece := range p.queue {
		piece.unpin()
	}
	p.queue = nil
	p.queuedBytes = 0
	p.broker.touch(p)
}

// fail pauses a partition.
func (l *link) fail(p *partition, err error) {
	p.topic.errors++
	p.noteInterruption(l.now)
	p.err = err
	l.pauseUntil(p, l.now.Add(backoff.Jitter(retryBackoff.Delay(p.failures+1))))
	// The first failures are those of any leader change.
	p.failures++
	if p.failures == 7 && p.topic.logsFailure(l.now) {
		l.logger.Warn("a partition cannot be copied, and is tried again", "topic", p.topic.here.Name, "partition", p.number, "error", err)
	}
	p.broker.touch(p)
}

// logsFailure keeps a topic with many partitions from filling the log.
func (t *topic) logsFailure(now time.Time) bool {
	if now.Sub(t.loggedAt) < time.Minute {
		return false
	}
	t.loggedAt = now
	return true
}

// advance starts whatever a partition needs next. It is called after each change of its state.
func (l *link) advance(p *partition) {
	p.broker.touch(p)
	l.watch(p)
	if p.described && p.copies && !p.appending {
		l.append(p)
	}
	if !p.retryAt.IsZero() {
		return
	}
	if p.broker == nil && p.leader != nil {
		l.routing.want(p.topic)
	}
	switch settled := !p.appending && len(p.queue) == 0; {
	case p.busy || p.leader == nil:
	case !p.described:
		p.busy = true
		p.leader.undescribed = append(p.leader.undescribed, claim{p, p.generation})
	case p.stop != nil && settled:
		l.change(p, mirror.StopPartitions)
	case p.needsReview() && p.copies && p.stop == nil:
		l.change(p, mirror.Review)
	case p.sourceEpoch >= 0 && int64(p.sourceEpoch)+mirror.MinEpochLead > int64(p.registration.LeaderEpoch) && p.copies:
		l.change(p, mirror.RaiseEpochs)
	case p.doubt != noDoubt && p.copies && settled && p.broker != nil && p.topic.storageLimitErr == nil:
		l.examine(p)
	}
}

// isFetched reports whether a partition belongs in its broker's fetch session.
func (p *partition) isFetched() bool { return p.isReady() && !p.waitsForTurn() }

// isReady reports whether nothing but its turn may keep a partition from being fetched.
func (p *partition) isReady() bool {
	return p.copies && p.described && !p.busy && p.doubt == noDoubt && p.stop == nil && p.retryAt.IsZero() && !p.waitsForRoom &&
		p.queuedBytes < maxAppendBytes && len(p.queue) < maxQueuedFetches && p.topic.storageLimitErr == nil && !p.needsReview()
}

// claim is a partition together with its generation when some asynchronous work began. If the partition was reset meanwhile, the claim is no
// longer current, and the work's result is ignored.
type claim struct {
	*partition
	atGeneration int
}

func (c claim) isCurrent() bool { return c.generation == c.atGeneration }

// checkStorageLimit holds the topics back while the tenant into which the link leads is at a storage limit.
func (l *link) checkStorageLimit() {
	if tally := l.cluster.Usage.Of(l.settings.Prefix); tally != nil {
		for _, t := range l.topics {
			l.checkStorageLimitOf(t, tally)
		}
	}
}

func (l *link) checkStorageLimitOf(t *topic, tally *tenantusage.Tally) {
	if l.now.Sub(t.roomCheckedAt) < time.Second {
		return
	}
	// CheckRoom counts each refusal, so a topic with nothing to copy asks only to find out whether an earlier refusal still holds.
	isBehind := func(p *partition) bool { return p != nil && p.copies && p.end < p.sourceEnd }
	if t.storageLimitErr == nil && !slices.ContainsFunc(t.partitions, isBehind) {
		return
	}
	t.roomCheckedAt = l.now
	err := tally.CheckRoom(t.tiered)
	changed := (err == nil) != (t.storageLimitErr == nil)
	t.storageLimitErr = err
	for _, p := range t.partitions {
		if changed && p != nil {
			l.advance(p)
		}
	}
}
