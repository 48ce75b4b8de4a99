package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Reset says where a group's offsets are to go.
type Reset struct {
	Group string
	// Topics defaults to the topics that the group has offsets for. With Topics the group need not exist yet.
	Topics []Selection
	To     Position
	// Shift moves the committed offsets by this much if To is not given.
	Shift int64
	// Type is the type of a group that does not exist yet; only ShareGroup makes a difference.
	Type string
}

// ResetPlan is the preview of a change to a group's offsets.
type ResetPlan struct {
	Group   string         `json:"group"`
	Type    string         `json:"type"`
	Changes []OffsetChange `json:"changes"`
	// MustStop are the members that keep the plan from being applied.
	MustStop []Member `json:"must_stop"`
}

// OffsetChange is the change to one partition. A nil offset means that the group has none.
type OffsetChange struct {
	TopicPartition
	Old      *int64 `json:"old"`
	New      *int64 `json:"new"`
	Replayed int64  `json:"replayed"`
	Skipped  int64  `json:"skipped"`
	// Clamped is set if the offset that was asked for is outside the log, so that New is the log's start or end.
	Clamped bool `json:"clamped"`
	// AtMost is set if a share group has finished records on either side of New, so that Replayed and Skipped are upper bounds.
	AtMost bool `json:"at_most,omitempty"`

	oldMetadata, newMetadata, topicID string
	// finished counts the offsets after Old that a share group is done with.
	finished int64
}

// SavedOffsets is the way back from a reset.
type SavedOffsets struct {
	Group   string        `json:"group"`
	Type    string        `json:"type"`
	Offsets []SavedOffset `json:"offsets"`
}

// SavedOffset is a committed offset, or -1 if there was none.
type SavedOffset struct {
	TopicPartition
	Offset   *int64 `json:"offset"`
	Metadata string `json:"metadata"`
}

// PlanReset changes nothing; ApplyReset carries the plan out.
func (a *Admin) PlanReset(ctx context.Context, r Reset) (ResetPlan, error) {
	g, partitions, bounds, err := a.resetScope(ctx, r)
	if err != nil {
		return ResetPlan{}, err
	}
	targets := Offsets{}
	if r.To.kind != unset || r.Shift == 0 {
		targets, err = a.Resolve(ctx, partitions, bounds, r.To)
		if err != nil {
			return ResetPlan{}, err
		}
	}
	plan := ResetPlan{Group: g.Name, Type: g.Type, MustStop: g.Members}
	current := indexOf(g.Offsets)
	for _, p := range partitions {
		old := current[p.key()]
		target := targets[p.key()]
		switch {
		case r.To.kind == unset && old.Committed == nil:
			continue
		case r.To.kind == unset:
			target = saturate.Add(*old.Committed, r.Shift)
		case r.To.kind == atOffset && r.To.n > 0:
			target = r.To.n // Resolve has clamped the offset to the log. offsetChange must do that, so that the preview says so.
		}
		plan.Changes = append(plan.Changes, offsetChange(p, old, &target, bounds))
	}
	if len(plan.Changes) == 0 {
		return ResetPlan{}, fmt.Errorf("group %q has no offsets to shift in these partitions", g.Name)
	}
	return plan, nil
}

// resetScope returns the group, and the partitions that a reset covers with their start and end offsets.
func (a *Admin) resetScope(ctx context.Context, r Reset) (g Group, partitions []Partition, bounds Bounds, err error) {
	g, err = a.findGroup(ctx, r.Group)
	if errors.Is(err, kerr.GroupIDNotFound) && len(r.Topics) > 0 {
		g.Name = r.Group
		g.Type = cmp.Or(r.Type, ClassicGroup)
		err = nil
	}
	if err != nil {
		return g, nil, bounds, err
	}
	if len(r.Topics) == 0 {
		r.Topics = Whole(g.Topics...)
	}
	if len(r.Topics) == 0 {
		return g, nil, bounds, fmt.Errorf("group %q has no offsets: name a topic", r.Group)
	}
	if err := a.checkTenantsTopics(ctx, g, r.Topics); err != nil {
		return g, nil, bounds, err
	}
	if g.Type == ShareGroup {
		groups := []Group{g}
		if err := a.addNotBegun(ctx, groups); err != nil {
			return g, nil, bounds, err
		}
		g = groups[0]
		reported := a.reportedLag(ctx, groups)
		for i, o := range g.Offsets {
			p, isReported := reported[groupPartition{g.Name, o.key()}]
			g.Offsets[i].finished = p.Finished
			g.Offsets[i].fromStart = isReported && countsFromStart(p)
		}
	}
	partitions, err = a.Partitions(ctx, r.Topics...)
	if err == nil {
		bounds, err = a.Bounds(ctx, partitions, ReadUncommitted)
	}
	return g, partitions, bounds, err
}

// checkTenantsTopics catches an operator who forgets a tenant's prefix. A reset of the group @acme/billing in the topic orders is refused if
// the group has no offsets there and @acme/orders exists, since that topic was most likely meant.
func (a *Admin) checkTenantsTopics(ctx context.Context, g Group, selections []Selection) error {
	prefix := tenant.PrefixOf(g.Name)
	topics := lists.Distinct(lists.Map(selections, func(s Selection) string { return s.Topic }))
	namesakes := lists.Pick(topics, func(topic string) (string, bool) {
		return prefix.Add(topic), tenant.PrefixOf(topic) == "" && !slices.Contains(g.Topics, topic)
	})
	if prefix == "" || len(namesakes) == 0 {
		return nil
	}
	found, _ := a.Topics(ctx, namesakes...) // The error names those that do not exist.
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("group %q is a tenant's, but topic %q is not: write %q", g.Name, prefix.Cut(found[0].Name), found[0].Name)
}

func offsetChange(p Partition, old GroupOffset, target *int64, bounds Bounds) OffsetChange {
	tp := p.key()
	c := OffsetChange{TopicPartition: tp, Old: old.Committed, oldMetadata: old.Metadata, topicID: uuid.UUID(p.TopicID).String(), finished: old.finished}
	if target == nil {
		return c
	}
	c.New = new(bounds.clamp(tp, *target))
	c.Clamped = *c.New != *target
	if old.hasPosition() {
		c.count(bounds.clamp(tp, deref(c.Old)), bounds.End[tp])
	}
	return c
}

// count sets Replayed and Skipped, given the group's position and the end of the log. A share group reads its finished records again if
// they are at or after New, and does not skip them if they are before it. For example, one that is at offset 2 and has finished 3 to 99
// reads 99 records again from offset 0. Only their number is known here, and not their offsets.
func (c *OffsetChange) count(position, end int64) {
	finished := min(c.finished, end-position)
	passed := *c.New - position
	if passed <= 0 {
		c.Replayed = finished - passed
		return
	}
	c.Replayed = min(finished, end-*c.New)
	c.Skipped = passed - (finished - c.Replayed)
	c.AtMost = c.Replayed > 0
}

// Removes reports whether the group loses its offset in the partition.
func (c OffsetChange) Removes() bool { return c.Old != nil && c.New == nil }

// Saved returns the offsets that the plan replaces.
func (p ResetPlan) Saved() SavedOffsets {
	saved := SavedOffsets{Group: p.Group, Type: p.Type}
	for _, c := range p.Changes {
		saved.Offsets = append(saved.Offsets, SavedOffset{c.key(), cmp.Or(c.Old, new(int64(-1))), c.oldMetadata})
	}
	return saved
}

// Targets returns the offsets that the plan writes.
func (p ResetPlan) Targets() SavedOffsets {
	targets := SavedOffsets{Group: p.Group, Type: p.Type}
	for _, c := range p.Changes {
		targets.Offsets = append(targets.Offsets, SavedOffset{c.key(), cmp.Or(c.New, new(int64(-1))), c.newMetadata})
	}
	return targets
}

// Idle reports whether the plan changes nothing, because the group has its offsets already.
func (p ResetPlan) Idle() bool {
	return !slices.ContainsFunc(p.Changes, func(c OffsetChange) bool { return !sameOffset(c.Old, c.New) || c.finished > 0 })
}

func sameOffset(a, b *int64) bool { return (a == nil) == (b == nil) && deref(a) == deref(b) }

// PlanRestore plans the return to saved offsets.
func (a *Admin) PlanRestore(ctx context.Context, saved SavedOffsets) (ResetPlan, error) {
	r := Reset{Group: saved.Group, Type: saved.Type}
	for _, o := range saved.Offsets {
		if o.Offset == nil || *o.Offset < -1 {
			return ResetPlan{}, o.wrap(errors.New("no saved offset: expected a number, or -1 for none"))
		}
		r.Topics = append(r.Topics, o.Only())
	}
	if r.Group == "" || len(r.Topics) == 0 || len(indexOf(saved.Offsets)) < len(saved.Offsets) {
		return ResetPlan{}, errors.New("saved offsets need a group and at least one partition, each listed once")
	}
	g, partitions, bounds, err := a.resetScope(ctx, r)
	if err != nil {
		return ResetPlan{}, err
	}
	plan := ResetPlan{Group: g.Name, Type: g.Type, MustStop: g.Members}
	current := indexOf(g.Offsets)
	byKey := indexOf(partitions)
	for _, o := range saved.Offsets {
		c := offsetChange(byKey[o.key()], current[o.key()], known(*o.Offset), bounds)
		c.newMetadata = o.Metadata
		plan.Changes = append(plan.Changes, c)
	}
	sortByPartition(plan.Changes)
	return plan, nil
}

// Blocked returns an error that names the members in MustStop, or nil.
func (p ResetPlan) Blocked() error {
	if len(p.MustStop) == 0 {
		return nil
	}
	return activeError(p.Group, p.MustStop)
}

// ApplyReset writes a plan's offsets.
func (a *Admin) ApplyReset(ctx context.Context, plan ResetPlan) error {
	if err := plan.Blocked(); err != nil {
		return err
	}
	var offsets kadm.Offsets

	for _, c := range plan.Changes {
		if c.New != nil {
			offsets.Add(kadm.Offset{Topic: c.Topic, Partition: c.Partition, At: *c.New, LeaderEpoch: -1, Metadata: c.newMetadata})
		}
	}
	if remove := plan.removals(); len(remove) > 0 {
		if _, err := a.DeleteOffsets(ctx, plan.Group, remove...); err != nil {
			return err
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	if plan.Type == ShareGroup {
		results, err := atCoordinator(ctx, a, plan.Group, func() (kadm.AlterShareGroupOffsetsResponses, error) {
			return a.kadm.AlterShareGroupOffsets(ctx, plan.Group, offsets)
		})
		if err == nil {
			err = partitionErrors(results)
		}
		return a.groupError(ctx, plan.Group, err)
	}
	results, err := a.kadm.CommitOffsets(ctx, plan.Group, offsets)
	errs := []error{withMessage(err, "")}
	for _, r := range results.Sorted() {
		errs = append(errs, TopicPartition{r.Topic, r.Partition}.wrap(withMessage(r.Err, "")))
	}
	return a.groupError(ctx, plan.Group, errors.Join(errs...))
}

// removals returns the offsets to delete before the new ones are written. A share group's offsets can be deleted only for a whole topic. So
// if one partition loses its offset, all of the topic's are deleted, and the others are then written again.
func (p ResetPlan) removals() (remove []Selection) {
	for topic, changes := range byTopic(p.Changes) {
		whole := p.Type == ShareGroup && slices.ContainsFunc(changes, OffsetChange.Removes)
		for _, c := range changes {
			if c.Removes() || (whole && c.Old != nil) {
				remove = append(remove, Selection{topic, []int32{c.Partition}})
			}
		}
	}
	return remove
}

func partitionErrors(results map[string]map[int32]error) error {
	var errs []error
	for _, topic := range sortedKeys(results) {
		for _, p := range sortedKeys(results[topic]) {
			errs = append(errs, TopicPartition{topic, p}.wrap(withMessage(results[topic][p], "")))
		}
	}
	return errors.Join(errs...)
}

// DeleteOffsets deletes a group's offsets in topics that it no longer reads.
func (a *Admin) DeleteOffsets(ctx context.Context, group string, selections ...Selection) ([]TopicPartition, error) {
	g, err := a.findGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	committed := committedSet(g)
	selected, err := selectCommitted(group, committed, selections)
	if err != nil {
		return nil, err
	}
	set := setOf(selected)
	results, err := atCoordinator(ctx, a, group, func() (kadm.DeleteOffsetsResponses, error) {
		if g.Type == ShareGroup {
			return a.deleteShareOffsets(ctx, group, set, committed)
		}
		return a.kadm.DeleteOffsets(ctx, group, set)
	})
	deleted := slices.DeleteFunc(selected, func(tp TopicPartition) bool { return err != nil || results[tp.Topic][tp.Partition] != nil })
	if err == nil {
		err = partitionErrors(results)
	}
	return slices.Compact(sortByPartition(deleted)), a.groupError(ctx, group, err)
}

func (a *Admin) deleteShareOffsets(ctx context.Context, group string, set, committed kadm.TopicsSet) (kadm.DeleteOffsetsResponses, error) {
	results := kadm.DeleteOffsetsResponses{}
	for topic := range set {
		if len(set[topic]) < len(committed[topic]) {
			return nil, fmt.Errorf("a share group's offsets can only be deleted for all partitions of topic %q at once", topic)
		}
		results[topic] = map[int32]error{}
	}
	topics, err := a.kadm.DeleteShareGroupOffsets(ctx, group, set.Topics()...)
	set.Each(func(topic string, p int32) { results[topic][p] = topics[topic] })
	return results, err
}

// DeletableOffsets returns the partitions whose offsets DeleteOffsets would delete.
func (a *Admin) DeletableOffsets(ctx context.Context, group string, selections ...Selection) ([]TopicPartition, error) {
	if err := a.checkMayDelete(ctx, group); err != nil {
		return nil, err
	}
	g, err := a.findGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	selected, err := selectCommitted(group, committedSet(g), selections)
	read := setOf(lists.Flat(g.Members, func(m Member) []TopicPartition { return m.Assigned }))
	if slices.ContainsFunc(selected, func(tp TopicPartition) bool { return len(read[tp.Topic]) > 0 }) {
		return nil, activeError(group, g.Members)
	}
	return slices.Compact(sortByPartition(selected)), err
}

func committedSet(g Group) kadm.TopicsSet {
	return setOf(lists.Filter(g.Offsets, func(o GroupOffset) bool { return o.Committed != nil }))
}

func selectCommitted(group string, committed kadm.TopicsSet, selections []Selection) ([]TopicPartition, error) {
	var selected []TopicPartition
	for _, s := range selections {
		if len(s.Partitions) == 0 {
			s.Partitions = sortedKeys(committed[s.Topic])
		}
		if len(s.Partitions) == 0 {
			return nil, fmt.Errorf("group %q has no offsets in topic %q", group, s.Topic)
		}
		for _, p := range s.Partitions {
			if !committed.Lookup(s.Topic, p) {
				return nil, fmt.Errorf("group %q has no offset in partition %d of topic %q", group, p, s.Topic)
			}
			selected = append(selected, TopicPartition{s.Topic, p})
		}
	}
	return selected, nil
}
