package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/sharegroup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ShareOperation is a change of a share group's state in __share_group_state. The machine logs its intent and replies with
// the operation; the caller runs it and reports back with FinishShareOperation. A group has one operation at a time, so a
// deletion cannot overtake the initialization that follows it.
type ShareOperation struct {
	Group string
	// API is InitializeShareGroupState or DeleteShareGroupState.
	API     kmsg.Key
	Entries []sharestate.Entry

	intent   *Record
	deadline time.Time
}

// FinishShareOperation reports the results of an operation, one for each entry. It is answered with an errcode.Code.
type FinishShareOperation struct {
	Operation *ShareOperation
	Results   []sharestate.Entry
}

// AlterShareOffsets resets start offsets of an empty or new share group. It is answered with *ShareOperation, nil if there
// is nothing to do.
type AlterShareOffsets struct {
	Group string
	// Entries name distinct partitions and their StartOffset.
	Entries []sharestate.Entry
	Image   metadata.Reader
	// Mirrored is set if the mirroring service asks.
	Mirrored bool
}

// DeleteShareOffsets deletes an empty share group's state for some or all topics. It is answered with *ShareOperation, nil if
// the group has no state for them.
type DeleteShareOffsets struct {
	Group  string
	Topics map[uuid.UUID]struct{}
	All    bool
	Image  metadata.Reader
}

// ListSharePartitions is answered with a share group's initialized partitions as assignor.Partitions.
type ListSharePartitions struct{ Group string }

func (*FinishShareOperation) command() {}
func (*AlterShareOffsets) command()    {}
func (*DeleteShareOffsets) command()   {}
func (*ListSharePartitions) command()  {}

// ShareStateRemains is what DeleteGroups answers for a share group that needs DeleteShareOffsets first. It is a retriable
// error, so it can be passed on to the client if that fails.
const ShareStateRemains = errcode.CoordinatorNotAvailable

// unresolvedStartOffset leaves the choice to share.auto.offset.reset at the first fetch.
const unresolvedStartOffset = -1

func hasShareState(g anyGroup) bool {
	s, ok := g.(*shareGroup)
	return ok && len(s.Partitions) > 0
}

func (g *shareGroup) busy(now time.Time) bool {
	return g.operation != nil && now.Before(g.operation.deadline)
}

// rolledBack drops an operation whose intent was not written: its caller got an error instead.
func (g *shareGroup) rolledBack(r *Record) {
	if g.operation != nil && g.operation.intent == r {
		g.operation = nil
	}
}

// start logs the intent of an operation. It returns nil if there are no entries.
func (g *shareGroup) start(c *change, key kmsg.Key, intent sharegroup.Partitions, entries []sharestate.Entry) *ShareOperation {
	op := &ShareOperation{Group: g.ID, API: key, Entries: entries, deadline: c.now.Add(c.m.config.ShareOperationTimeout)}
	if e := g.PartitionsRecord(intent); !grouprecord.Equal(e.Value, g.PartitionsRecord(g.Partitions).Value) {
		c.write(e)
		op.intent = c.records[len(c.records)-1]
	}
	if len(entries) == 0 {
		return nil
	}
	c.then = append(c.then, func(*Effects) { g.operation = op })
	return op
}

// initialize starts creating or resetting state. The group epoch is the state epoch, which fences older writers.
func (g *shareGroup) initialize(c *change, entries []sharestate.Entry) (*ShareOperation, error) {
	if len(entries) == 0 {
		return nil, nil
	}
	intent := maps.Clone(g.Partitions)
	for id, partitions := range partitionsOf(entries) {
		if topic := metadata.ReadByGroup(c.m.image, g.ID).Topic(id); topic != nil {
			intent.BeginInitializing(topic, partitions)
		}
	}
	// The groups of a tenant that is copied from another cluster have passed its limits there.
	followsSource := g.isEmpty() && c.m.isCopied(g.ID)
	if err := c.m.checkSharePartitions(g.ID, intent.Count()-g.Partitions.Count()); err != nil && !followsSource {
		return nil, err
	}
	for i := range entries {
		entries[i].StateEpoch = g.Epoch
	}
	return g.start(c, kmsg.InitializeShareGroupState, intent, entries), nil
}

// lacksTopic reports whether one of the topics exists, and the group has no state for it.
func (g *shareGroup) lacksTopic(image metadata.Reader, topics []string) bool {
	return slices.ContainsFunc(topics, func(name string) bool {
		t := metadata.ReadableTopic(image, name)
		return t != nil && len(g.Partitions[t.ID].Initialized) == 0
	})
}

// initializeSubscribed starts creating state for the subscribed partitions that have none, unless another operation is running.
func (g *shareGroup) initializeSubscribed(c *change) (*ShareOperation, error) {
	if g.busy(c.now) {
		return nil, nil
	}
	var entries []sharestate.Entry
	for _, name := range g.Topics() {
		topic := metadata.ReadableTopic(c.m.image, name)
		if topic == nil {
			continue
		}
		e := sharestate.Entry{State: sharestate.State{StartOffset: unresolvedStartOffset}}
		if len(g.Partitions[topic.ID].Initialized) > 0 {
			e.StartOffset = 0 // nothing in a partition that was added to a consumed topic may be skipped
		}
		for _, p := range g.Partitions.Uninitialized(topic) {
			e.TopicID = topic.ID
			e.Partition = p
			entries = append(entries, e)
		}
	}
	return g.initialize(c, entries)
}

func partitionsOf(entries []sharestate.Entry) map[uuid.UUID][]int32 {
	p := map[uuid.UUID][]int32{}
	for _, e := range entries {
		p[e.TopicID] = append(p[e.TopicID], e.Partition)
	}
	return p
}

// checkIdle refuses an administrator's change of a group that is in use.
func (g *shareGroup) checkIdle(now time.Time, despiteMembers bool) error {
	switch {
	case !g.isEmpty() && !despiteMembers:
		return errcode.NonEmptyGroup.Errorf("The group is not empty.")
	case g.busy(now):
		return errcode.CoordinatorLoadInProgress.Errorf("Another change of the offsets of share group %s is in progress.", g.ID)
	}
	return nil
}

// alterShareOffsets starts the operation that sets a share group's start offsets. It creates the group if there is none.
func (m *Machine) alterShareOffsets(now time.Time, alter *AlterShareOffsets, out *Effects) (*ShareOperation, error) {
	if err := m.checkMirroredShareOffsets(alter); err != nil {
		return nil, err
	}
	c, g, err := open[*shareGroup](m, now, grouprecord.ShareGroup, alter.Group, true, out)
	if err != nil {
		return nil, err
	}
	if err := g.checkIdle(now, m.resetsAtCuts(alter)); err != nil || len(alter.Entries) == 0 {
		return nil, err
	}
	// Without a new epoch, writes from before the reset would not be fenced.
	c.bumpEpoch(true)
	if g.isEmpty() {
		c.write(g.TargetEpochRecord(0))
	}
	op, err := g.initialize(c, slices.Clone(alter.Entries))
	if err != nil {
		c.discard()
		return nil, err
	}
	c.finish(out)
	return op, nil
}

// deleteShareOffsets marks topics of an empty share group as being deleted, and starts the operation that deletes their state.
func (m *Machine) deleteShareOffsets(now time.Time, del *DeleteShareOffsets, out *Effects) (*ShareOperation, error) {
	g, err := lookup[*shareGroup](m, grouprecord.ShareGroup, del.Group)
	if err != nil {
		return nil, err
	}
	if err := g.checkIdle(now, false); err != nil {
		return nil, err
	}
	intent := maps.Clone(g.Partitions)
	var entries []sharestate.Entry
	for _, id := range assignor.SortedTopics(intent) {
		if _, named := del.Topics[id]; !named && !del.All {
			continue
		}
		topic := metadata.ReadByGroup(m.image, g.ID).Topic(id)
		if topic == nil {
			delete(intent, id) // the share coordinator drops the state of deleted topics itself
			continue
		}
		intent[id] = sharegroup.Topic{Name: topic.Name, Deleting: true}
		for p := range int32(len(topic.Partitions)) {
			entries = append(entries, sharestate.Entry{TopicIDPartition: kafka.TopicIDPartition{TopicID: id, Partition: p}})
		}
	}
	c := m.begin(now, g)
	op := g.start(c, kmsg.DeleteShareGroupState, intent, entries)
	c.finish(out)
	return op, nil
}

// finishShareOperation records the topics for which an operation has succeeded, and lets the group start its next one.
func (m *Machine) finishShareOperation(now time.Time, done *FinishShareOperation, out *Effects) errcode.Code {
	op := done.Operation
	g, ok := m.find(op.Group).(*shareGroup)
	if !ok || g.operation != op {
		return errcode.CoordinatorNotAvailable // the shard was reloaded, or the operation timed out and was superseded
	}
	g.operation = nil
	// A topic succeeds or fails as a whole. Otherwise a retry would take its other partitions for added ones and start them at 0.
	succeeded := partitionsOf(op.Entries)
	for _, r := range done.Results {
		if r.Err != nil && succeeded[r.TopicID] != nil {
			delete(succeeded, r.TopicID)
			m.config.Logger.Warn("share state request failed", "group", g.ID, "api", op.API.Name(), "topic", g.Partitions[r.TopicID].Name,
				"partition", r.Partition, "error", r.Err)
		}
	}
	if len(succeeded) == 0 {
		return errcode.None
	}
	next := maps.Clone(g.Partitions)
	for id, partitions := range succeeded {
		if op.API == kmsg.DeleteShareGroupState {
			delete(next, id)
		} else {
			next.FinishInitializing(id, partitions)
		}
	}
	m.write(now, g, out, g.PartitionsRecord(next))
	return errcode.None
}

func (m *Machine) listSharePartitions(c *ListSharePartitions) assignor.Partitions {
	p := assignor.Partitions{}
	if g, ok := m.find(c.Group).(*shareGroup); ok {
		for id, t := range g.Partitions {
			if len(t.Initialized) > 0 {
				p[id] = t.Initialized
			}
		}
	}
	return p
}

// dropShareTopics removes deleted topics from all share groups.
func (m *Machine) dropShareTopics(now time.Time, c *TopicsGone, out *Effects) {
	for id, s := range m.groups {
		g, ok := s.newest.(*shareGroup)
		if !ok || !c.concerns(id) {
			continue
		}
		next := maps.Clone(g.Partitions)
		maps.DeleteFunc(next, func(id uuid.UUID, t sharegroup.Topic) bool { return c.Gone(t.Name, id) })
		if len(next) < len(g.Partitions) {
			m.write(now, g, out, g.PartitionsRecord(next))
		}
	}
}
