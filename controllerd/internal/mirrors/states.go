package mirrors

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	maxStopReasonBytes = 64
	maxStopDetailBytes = 1024
	// maxFollowedValueBytes leaves out lists of throttled replicas, which never follow.
	maxFollowedValueBytes = 64
)

// topicEdit is a change of one topic's mirror state in the making.
type topicEdit struct {
	m     *Rules
	topic *metadata.Topic
	// state is a copy. Its State is empty for an ordinary topic.
	state   mirror.Topic
	records []metarecord.Record
	// isDeleted replaces all other changes by the deletion of the topic.
	isDeleted bool
}

func (m *Rules) editTopic(t *metadata.Topic) *topicEdit {
	e := &topicEdit{m: m, topic: t}
	partitions := map[int32]mirror.Partition{}
	if state := m.Image.Mirrors().Topic(t.ID); state != nil {
		e.state = *state
		maps.Copy(partitions, state.Partitions)
	}
	e.state.Partitions = partitions
	return e
}

func (e *topicEdit) finish() []metarecord.Record {
	if e.isDeleted {
		return []metarecord.Record{&metarecord.RemoveTopicRecord{TopicID: e.topic.ID}}
	}
	if e.state.State == "" {
		return metadata.RemoveMirrorTopic(e.m.Image, e.topic.ID)
	}
	return append(e.records, metadata.StoreMirrorTopic(e.m.Image, e.topic.ID, &e.state)...)
}

func (e *topicEdit) is(states ...mirror.State) bool { return slices.Contains(states, e.state.State) }

func (e *topicEdit) enter(state mirror.State) {
	if e.state.State != state {
		e.state.State = state
		e.state.SinceMs = e.m.Now.UnixMilli()
	}
}

// ended returns the state that follows Sealed.
func (e *topicEdit) ended() mirror.State {
	if e.state.Failover {
		return mirror.FailedOver
	}
	return mirror.Promoted
}

func (e *topicEdit) refuse(action mirror.Action, wants string) error {
	return errcode.PolicyViolation.Errorf("Topic '%s' is %s, and %s is only for %s.", e.topic.Name, cmp.Or(e.state.State, "not a mirror"), action, wants)
}

func otherTopic(t *metadata.Topic, wantedID string) error {
	return errcode.InconsistentTopicId.Errorf("Topic '%s' has the id %s, not %.40s: it was deleted and created again.", t.Name, t.ID, wantedID)
}

func checkListedPartitions(c *mirror.Change, count int) error {
	for _, p := range c.Partitions {
		if int(p.Number) >= count {
			return errcode.UnknownTopicOrPartition.Errorf("Topic '%s' has no partition %d.", c.Topic, p.Number)
		}
	}
	return nil
}

func listedPartitions(c *mirror.Change) map[int32]mirror.PartitionChange {
	listed := make(map[int32]mirror.PartitionChange, len(c.Partitions))
	for _, p := range c.Partitions {
		listed[p.Number] = p
	}
	return listed
}

// changeMirrorTopic decides on an action on a topic that exists.
func (m *Rules) changeMirrorTopic(q *request, c *mirror.Change) ([]metarecord.Record, error) {
	t := m.Image.TopicByName(c.Topic)
	recreate := c.Action == mirror.Resync && c.Recreate
	deletes := recreate || c.Action == mirror.FollowDeletion
	if id, err := uuid.Parse(c.TopicID); deletes && err == nil && m.Image.Topic(id) == nil {
		return nil, nil // It was deleted by an earlier attempt.
	}
	switch {
	case t == nil:
		return nil, errcode.UnknownTopicOrPartition.Errorf("The topic '%s' does not exist.", c.Topic)
	case c.TopicID != "" && c.TopicID != t.ID.String():
		return nil, otherTopic(t, c.TopicID)
	}
	if err := checkListedPartitions(c, len(t.Partitions)); err != nil {
		return nil, err
	}
	e := m.editTopic(t)
	if e.state.Restore != nil && (e.state.IsReadOnly() || c.Restore != nil) {
		return e.endRestore(c)
	}
	if c.Restore != nil {
		return nil, nil // The restore has ended, and the topic has its earlier state again.
	}
	if err := cmp.Or(m.checkConfirmed(c.Action), e.checkNotPartOfTenant(c.Action)); err != nil {
		return nil, err
	}
	if recreate {
		return e.recreate(q)
	}
	if err := e.apply(q, c); err != nil {
		return nil, err
	}
	return e.finish(), nil
}

func (e *topicEdit) apply(q *request, c *mirror.Change) error {
	switch c.Action {
	case mirror.Promote:
		return e.promote(c)
	case mirror.Seal, mirror.FailOver:
		return e.seal(c)
	case mirror.Finish:
		return e.open(c)
	case mirror.Fence:
		return e.fence()
	case mirror.Unfence:
		e.unfence()
		return nil
	case mirror.Reverse:
		link, err := e.m.linkOfTopic(q, c)
		if err != nil {
			return err
		}
		return e.reverse(link, c)
	case mirror.FollowDeletion:
		return e.followDeletion(q, c)
	case mirror.Accept:
		e.accept()
		return nil
	case mirror.ConfirmCut:
		e.confirmCuts(c)
		return nil
	default:
		return e.applyToMirror(c)
	}
}

// applyToMirror has the actions after which a mirror is still one.
func (e *topicEdit) applyToMirror(c *mirror.Change) error {
	if !e.state.IsMirror() {
		return e.refuse(c.Action, "a mirror that has not ended")
	}
	switch c.Action {
	case mirror.Pause:
		if e.is(mirror.Promoting) {
			return errcode.PolicyViolation.Errorf("Topic '%s' is being promoted. Resume it first, which takes the promotion back.", e.topic.Name)
		}
		e.enter(mirror.Paused)
	case mirror.Resume:
		e.enter(mirror.Mirroring)
		e.state.Fence = false
		e.state.Hold = false
	case mirror.RaiseEpochs:
		e.raiseEpochs(c)
	case mirror.StopPartitions:
		return e.stop(c)
	case mirror.Resync:
		return e.resync(c)
	case mirror.Review:
		return e.review(c)
	default:
		return errcode.InvalidRequest.Errorf("The action %s is not for a topic.", c.Action)
	}
	return nil
}

func isCloseToSource(epoch, source int32) bool { return epoch <= source+mirror.MinEpochLead }

// nextEpoch starts a partition's next leader epoch. If the local epoch is within mirror.MinEpochLead of the source's, it jumps to
// mirror.EpochLead above that. It writes a whole PartitionRecord, since a PartitionChangeRecord can raise the epoch only by one.
func (e *topicEdit) nextEpoch(partition, sourceEpoch int32) *metarecord.PartitionRecord {
	r := e.topic.Partitions[partition].Record(e.topic.ID, partition)
	r.PartitionEpoch++
	if isCloseToSource(r.LeaderEpoch, sourceEpoch) {
		r.LeaderEpoch = sourceEpoch + mirror.EpochLead
	} else {
		r.LeaderEpoch++
	}
	e.records = append(e.records, r)
	return r
}

func (e *topicEdit) raiseEpochs(c *mirror.Change) {
	for _, p := range c.Partitions {
		if old := e.m.Image.Partition(e.topic.ID, p.Number); old != nil && isCloseToSource(old.LeaderEpoch, p.SourceEpoch) {
			e.nextEpoch(p.Number, p.SourceEpoch)
		}
	}
}

// stop marks partitions as stopped. A partition keeps its first stop, which has the original cause. Only the news that the source's whole topic
// was deleted or recreated replaces it, because that decides what the operator can do.
func (e *topicEdit) stop(c *mirror.Change) error {
	for _, p := range c.Partitions {
		if p.Stop == nil || p.Stop.Reason == "" || len(p.Stop.Reason) > maxStopReasonBytes {
			return errcode.InvalidRequest.Errorf("The stop of partition %d needs a reason of 1 to %d bytes.", p.Number, maxStopReasonBytes)
		}
		state := e.state.Partitions[p.Number]
		isOfWholeTopic := p.Stop.Reason == mirror.Deleted || p.Stop.Reason == mirror.Recreated
		if state.Stop == nil || (isOfWholeTopic && state.Stop.Reason != p.Stop.Reason) {
			detail := strings.ToValidUTF8(p.Stop.Detail[:min(len(p.Stop.Detail), maxStopDetailBytes)], "")
			state.Stop = &mirror.Stop{Reason: p.Stop.Reason, Detail: detail, SinceMs: e.m.Now.UnixMilli()}
			state.Differs = state.Differs || p.Stop.Reason == mirror.Compacted && e.compacts()
			e.state.Partitions[p.Number] = state
		}
	}
	return nil
}

func (e *topicEdit) resync(c *mirror.Change) error {
	configs := e.m.Image.Config(metadata.ResourceTopic, e.topic.Name)
	if configdef.DeletionProtectionEnable.In(configs) && c.DropsRecords(e.state.FollowsStart(configs)) {
		return configdef.ErrProtected(e.topic.Name, "no record was dropped")
	}
	for _, p := range c.Partitions {
		state := e.state.Partitions[p.Number]
		if state.Stop == nil {
			continue
		}
		state.Stop = nil
		e.state.DeletedMs = 0
		if p.CutOffset != nil {
			if err := e.cut(p); err != nil {
				return err
			}
			// If an earlier cut is still pending, the lower of the two offsets counts.
			state.CutOffset = new(min(*p.CutOffset, *cmp.Or(state.CutOffset, p.CutOffset)))
			state.StartOffset = min(state.StartOffset, *state.CutOffset)
			state.Unproven = state.Unproven || e.compacts()
			state.Recopy = state.Recopy || p.Recopy
		}
		state.StartOffset = cmp.Or(p.StartOffset, state.StartOffset)
		e.state.Partitions[p.Number] = state
	}
	return nil
}

// cut leaves the leader as the only replica that can be elected: the others have records that it is about to drop.
func (e *topicEdit) cut(p mirror.PartitionChange) error {
	leader := e.topic.Partitions[p.Number].Leader
	if leader == metadata.NoLeader {
		return errcode.LeaderNotAvailable.Errorf("Partition %d of topic '%s' has no leader that could drop its records.", p.Number, e.topic.Name)
	}
	r := e.nextEpoch(p.Number, p.SourceEpoch)
	r.ISR = []int32{leader}
	r.EligibleLeaderReplicas = nil
	r.LastKnownELR = nil
	return nil
}

// confirmCuts clears the pending cuts of the listed partitions, so that their copying goes on. A confirmation that names another offset than the
// pending one is about an earlier cut, and is ignored.
func (e *topicEdit) confirmCuts(c *mirror.Change) {
	for _, p := range c.Partitions {
		if state := e.state.Partitions[p.Number]; state.CutOffset != nil && *cmp.Or(p.CutOffset, state.CutOffset) == *state.CutOffset {
			state.CutOffset = nil
			state.Recopy = false
			e.state.Partitions[p.Number] = state
		}
	}
}

func (e *topicEdit) recreate(q *request) ([]metarecord.Record, error) {
	if !e.is(mirror.Mirroring, mirror.Paused) {
		return nil, e.refuse(mirror.Resync, "a mirror that is not ending")
	}
	if e.state.Trial {
		return nil, errTried(e.topic.Name)
	}
	if !linkSelects(e.m.Image, e.state.Link, e.topic.Name) {
		return nil, errcode.PolicyViolation.Errorf("Link %s no longer selects topic '%s', and would not mirror it again. Select it first, or delete it.",
			e.state.Link, e.topic.Name)
	}
	if !configdef.DeleteTopicEnable.Of(e.m.node()) {
		return nil, errcode.TopicDeletionDisabled.Errorf("Topic '%s' cannot be recreated, because delete.topic.enable is false.", e.topic.Name)
	}
	if err := e.m.Topics.CheckDeletable(e.topic); err != nil {
		return nil, err
	}
	e.delete(q, "a request asks to copy it again")
	return append(e.rememberTiering(), e.finish()...), nil
}

// checkNotStopped refuses a promotion that could never have all of the source's records.
func (e *topicEdit) checkNotStopped() error {
	for _, number := range slices.Sorted(maps.Keys(e.state.Partitions)) {
		if stop := e.state.Partitions[number].Stop; stop != nil {
			return errcode.PolicyViolation.Errorf("Partition %d of topic '%s' is stopped (%s). Resync it first, or fail over.", number, e.topic.Name, stop.Reason)
		}
	}
	return nil
}

func (e *topicEdit) promote(c *mirror.Change) error {
	switch {
	case e.is(mirror.Sealed, mirror.Promoted) && !e.state.Failover:
		return nil
	case !e.state.IsMirror():
		return e.refuse(c.Action, "a mirror that has not ended")
	}
	e.enter(mirror.Promoting)
	e.state.Fence = e.state.Fence || c.Fence
	if e.state.Hold != c.Hold {
		e.state.Hold = c.Hold
		e.state.SinceMs = e.m.Now.UnixMilli()
	}
	return e.checkNotStopped()
}

// seal ends the copying, for a promotion or a failover.
func (e *topicEdit) seal(c *mirror.Change) error {
	failover := c.Action == mirror.FailOver
	switch {
	case e.is(mirror.Sealed, mirror.Promoted, mirror.FailedOver):
		return nil
	case !e.state.IsMirror():
		return e.refuse(c.Action, "a mirror")
	case !failover && !e.is(mirror.Promoting):
		return e.refuse(c.Action, "a mirror that is being promoted")
	case !failover && e.state.Hold:
		return errcode.PolicyViolation.Errorf("The promotion of topic '%s' is held. Promote it again to release it.", e.topic.Name)
	}
	if err := e.checkNotStopped(); err != nil && !failover {
		return err
	}
	listed := listedPartitions(c)
	for number := range int32(len(e.topic.Partitions)) {
		state := e.state.Partitions[number]
		if failover {
			state.SourceEndOffset = listed[number].SourceEndOffset
		} else if state.CutOffset != nil {
			return errcode.PolicyViolation.Errorf("Partition %d of topic '%s' has yet to drop the records from offset %d.", number, e.topic.Name, *state.CutOffset)
		} else if state.Unproven {
			return errcode.PolicyViolation.Errorf("The keys of partition %d of topic '%s' are still being compared with the source's.",
				number, e.topic.Name)
		}
		state.SealEpoch = e.nextEpoch(number, listed[number].SourceEpoch).LeaderEpoch
		e.state.Partitions[number] = state
	}
	e.enter(mirror.Sealed)
	e.state.Failover = failover
	e.state.Hold = false
	return nil
}

// open makes a sealed topic writable.
func (e *topicEdit) open(c *mirror.Change) error {
	if e.is(mirror.Promoted, mirror.FailedOver) {
		return nil
	}
	if !e.is(mirror.Sealed) {
		return e.refuse(c.Action, "a sealed mirror")
	}
	listed := listedPartitions(c)
	for number := range int32(len(e.topic.Partitions)) {
		end := listed[number].End
		state := e.state.Partitions[number]
		if end == nil {
			return errcode.InvalidRequest.Errorf("The end of partition %d of topic '%s' is missing.", number, e.topic.Name)
		}
		end.AbortedCount = max(end.AbortedCount, len(end.Aborted))
		end.Aborted = end.Aborted[:min(len(end.Aborted), mirror.MaxAborted)]
		e.state.Partitions[number] = mirror.Partition{
			StartOffset: state.StartOffset, SealEpoch: state.SealEpoch, SourceEndOffset: state.SourceEndOffset, End: end,
			Unproven: state.Unproven, Differs: state.Differs,
		}
		if e.state.Trial { // The mirror goes on afterwards, so a stop must stay.
			state.End = end
			e.state.Partitions[number] = state
		}
	}
	e.enter(e.ended())
	if e.state.Trial {
		return nil
	}
	e.state.FollowedStart = e.state.FollowsStart(e.configs())
	follows := func(key string) bool { return !e.state.Overrides(key, e.configs()) }
	e.state.Overridden = slices.DeleteFunc(slices.Sorted(maps.Keys(e.state.Followed)), follows)
	return nil
}

// fence keeps what a former mirror remembers, since the other cluster compares its log with those ends.
func (e *topicEdit) fence() error {
	switch name := e.topic.Name; {
	case e.state.IsReadOnly():
		return errcode.PolicyViolation.Errorf("Topic '%s' is itself a mirror, of link %s, and cannot be fenced.", name, e.state.Link)
	case internaltopic.IsReserved(name):
		return errcode.InvalidTopicException.Errorf("Topic '%s' is internal, and cannot be fenced.", name)
	}
	e.enter(mirror.Fenced)
	return nil
}

// unfence gives a fenced topic its state from before the fence: none if it was never a mirror, and otherwise Promoted or FailedOver.
func (e *topicEdit) unfence() {
	switch {
	case !e.is(mirror.Fenced):
	case e.state.Link == "" && e.state.Restore == nil:
		e.state.State = ""
	default:
		e.enter(e.ended())
	}
}

// reverse turns a fenced topic of the old primary into a mirror of the cluster that has taken it over. Each partition gets a new leader epoch,
// and is cut where the change says that the two logs part.
func (e *topicEdit) reverse(link *mirror.Link, c *mirror.Change) error {
	switch err := checkSourceID(c); {
	case err != nil:
		return err
	case e.state.IsMirror() && e.state.Link == link.Name:
		return nil
	case !e.is(mirror.Fenced):
		return e.refuse(c.Action, "a fenced topic")
	}
	// The other cluster copied its configs from this topic, so the local values count as followed, and the source's changes replace them. A
	// config stays an override if the link sets it, or if it was an override when this topic's last mirror ended.
	e.state.Followed = maps.Clone(e.configs())
	maps.DeleteFunc(e.state.Followed, func(key, value string) bool {
		return len(value) > maxFollowedValueBytes || link.Configs[key] == value || slices.Contains(e.state.Overridden, key)
	})
	listed := listedPartitions(c)
	for number := range int32(len(e.topic.Partitions)) {
		p := listed[number]
		if p.CutOffset == nil {
			e.nextEpoch(number, p.SourceEpoch)
		} else if err := e.cut(p); err != nil {
			return err
		}
		e.state.Partitions[number] = mirror.Partition{
			CutOffset: p.CutOffset, Recopy: p.Recopy && p.CutOffset != nil, StartOffset: p.StartOffset, Unproven: e.compacts(),
			Differs: e.state.Partitions[number].Differs,
		}
	}
	if c.KeepHistory {
		e.keepLimits(c.KeepPolicy)
	}
	e.state.FollowedStart = false
	e.state.Restore = nil
	e.state.TableBytes = 0
	e.enter(mirror.Mirroring)
	e.state.BeganMs = e.state.SinceMs
	e.state.Link = link.Name
	e.state.SourceID = c.SourceID
	e.state.WithTenant = link.TenantOf(e.topic.Name) != ""
	e.state.Fence = false
	e.state.Failover = false
	return nil
}
