package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Cost is what a change destroys, as far as the cluster tells in time. Finding it out never fails: what is nil is unknown.
type Cost struct {
	clusterID string
	topics    []topicCost
	groups    []groupCost
	// allGroups means that no group is hidden from the user, or missing from an answer.
	allGroups bool
	// Incomplete means that more may be lost, in topics or groups that could not be found out.
	Incomplete bool
}

// topicCost is the measured Loss of one topic. Like Topic.Records, it counts every offset as a record.
type topicCost struct {
	Loss
	records, localBytes, remoteBytes *int64
	// partly means that some records stay, so that the bytes are an estimate.
	partly, tiered bool
	// compacted means that some offsets may have no record.
	compacted bool
	readers   []reader
	// sharedWith counts the other tenants that may read the topic. Its owner does not see their groups.
	sharedWith int64
}

// reader is a group with the number of the lost records that it has not read.
type reader struct {
	group  string
	unread *int64
}

// groupCost is a group that loses committed offsets. Its Offsets and Lag cover only the lost ones, and are set only if known is.
type groupCost struct {
	Group
	known bool
}

func (t topicCost) losesRecords() bool { return t.records == nil || *t.records > 0 }

// NeedsConsent reports whether records go, or may go, as the side effect of a change. A person is asked before that.
func (c Cost) NeedsConsent() bool {
	return c.Incomplete || slices.ContainsFunc(c.topics, func(t topicCost) bool { return t.Cause != "" && t.losesRecords() })
}

// Plus returns the cost of two changes.
func (c Cost) Plus(other Cost) Cost {
	if len(c.topics) == 0 {
		c.allGroups = other.allGroups
	}
	c.clusterID = cmp.Or(c.clusterID, other.clusterID)
	c.topics = slices.Concat(c.topics, other.topics)
	c.groups = slices.Concat(c.groups, other.groups)
	c.Incomplete = c.Incomplete || other.Incomplete
	return c
}

// ConfigCost measures the same changes to some resources of a kind. What the cluster would refuse costs nothing.
func (a *Admin) ConfigCost(ctx context.Context, kind string, names []string, changes ...ConfigChange) Cost {
	if kind == NodeResource {
		if live, err := a.LiveNodes(ctx); err == nil {
			names = lists.Filter(names, func(name string) bool { return slices.Contains(live, name) })
		}
	}
	losses, err := a.ConfigLosses(ctx, nil, Alterations(kind, names, changes))
	if len(losses) > 0 {
		check, cancel := context.WithTimeout(ctx, detailTimeout)
		defer cancel()
		byName := lists.Index(names, func(name string) (string, []ConfigChange) { return name, changes })
		refused, _ := a.AlterConfigsOf(check, kind, true, byName) // Without an answer, the losses stand.
		losses = slices.DeleteFunc(losses, func(l Loss) bool {
			if kind == TopicResource {
				return isForbidden(refused[l.Topic])
			}
			// A topic may inherit the value from any of the changed nodes, so its loss stands unless all of them refuse.
			someAccept := slices.ContainsFunc(names, func(name string) bool { return !isForbidden(refused[name]) })
			return !someAccept
		})
	}
	c := a.Cost(ctx, losses...)
	c.Incomplete = err != nil
	return c
}

// isForbidden reports whether a refusal is about the change itself, so that another attempt would meet it too.
func isForbidden(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig)
}

// CostIfAdmitted is Cost without the topics that are known to refuse the change, such as protected ones.
func (a *Admin) CostIfAdmitted(ctx context.Context, change TopicChange, losses ...Loss) Cost {
	var c Cost
	var wg sync.WaitGroup
	wg.Go(func() { c = a.Cost(ctx, losses...) })
	refused, _ := a.predictRefusals(ctx, change, lists.Distinct(lists.Map(losses, func(l Loss) string { return l.Topic }))) // Without an answer, the losses stand.
	wg.Wait()
	c.topics = slices.DeleteFunc(c.topics, func(t topicCost) bool { return isForbidden(refused[t.Topic]) })
	return c
}

// Cost measures losses of records. Topics that do not exist cost nothing.
func (a *Admin) Cost(ctx context.Context, losses ...Loss) (c Cost) {
	if len(losses) == 0 {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	names := lists.Map(losses, func(l Loss) string { return l.Topic })
	var groups []Group
	var configs map[string][]Config
	var wg sync.WaitGroup
	wg.Go(func() {
		groups = c.listGroups(ctx, a)
		err := a.addMembersAndOffsets(ctx, groups)
		c.allGroups = c.allGroups && err == nil
	})
	wg.Go(func() { configs, _ = a.ConfigsOf(ctx, TopicResource, lists.Distinct(names), tieringKey, policyKey) })
	var sharedWith map[string]int64
	wg.Go(func() { sharedWith = a.shareCounts(ctx) })
	topics, refused, err := a.metadata(ctx, names)
	var found map[int64]Offsets
	partitions := byTopic(partitionsOf(topics))
	wg.Go(func() { found = a.lookUp(ctx, losses, partitions) })
	a.Measure(ctx, topics)
	wg.Wait()
	// If allAnswered is set, a topic without partitions does not exist. Otherwise it may exist, and gets a cost of unknown size.
	allAnswered := err == nil && !slices.ContainsFunc(refused, func(err error) bool { return !errors.Is(err, kerr.UnknownTopicOrPartition) })
	isCompacted := func(topic string) bool { return hasPolicy(ValuesInForce(configs[topic]), "compact") }
	measured := byTopic(a.fromFirstRecords(ctx, partitionsOf(topics), isCompacted))
	positions := positionsByTopic(groups)
	for _, l := range losses {
		selected, err := l.Of(measured[l.Topic])
		if l.onlyOffline {
			selected = slices.DeleteFunc(slices.Clone(selected), func(p Partition) bool { return p.Leader >= 0 })
		}
		if len(selected) > 0 && err == nil {
			t := measureLoss(l, selected, found, positions[l.Topic])
			t.tiered = configdef.RemoteStorageEnable.In(Values(configs[l.Topic]))
			t.compacted = isCompacted(l.Topic)
			t.sharedWith = sharedWith[l.Topic]
			c.topics = append(c.topics, t)
		} else if !allAnswered && measured[l.Topic] == nil {
			c.topics = append(c.topics, topicCost{Loss: l})
		}
	}
	return c
}

// fromFirstRecords lets compacted partitions start at their first record. Compaction leaves the start offset where it is, so the offsets
// up to there would count as old records.
func (a *Admin) fromFirstRecords(ctx context.Context, partitions []Partition, isCompacted func(topic string) bool) []Partition {
	compacted := lists.Filter(partitions, func(p Partition) bool { return p.StartOffset != nil && isCompacted(p.Topic) })
	if len(compacted) == 0 {
		return partitions
	}
	const anyTimestamp = 0
	first, _ := a.listOffsets(ctx, compacted, anyTimestamp, ReadUncommitted) // Without an answer, all offsets count.
	return lists.Map(partitions, func(p Partition) Partition {
		if offset := min(first[p.key()], deref(p.EndOffset)); offset > deref(p.StartOffset) {
			p.StartOffset = &offset
		}
		return p
	})
}

// listGroups also notes the cluster's id, and whether the list is whole. Without Describe on the cluster, brokers leave groups out
// without an error.
func (c *Cost) listGroups(ctx context.Context, a *Admin) []Group {
	c.clusterID, c.allGroups = a.MayDescribeCluster(ctx)
	groups, err := a.Groups(ctx)
	c.allGroups = c.allGroups && err == nil
	return groups
}

// MayDescribeCluster asks for the client's rights, which leaves no denial in the audit log. Without an answer it reports false.
func (a *Admin) MayDescribeCluster(ctx context.Context) (clusterID string, may bool) {
	clusterID, operations := a.clusterOperations(ctx)
	return clusterID, grants(operations, kmsg.ACLOperationDescribe)
}

// lookUp finds the offsets for the timestamps that losses name, with one ListOffsets for each timestamp. The result is by timestamp.
func (a *Admin) lookUp(ctx context.Context, losses []Loss, partitions map[string][]Partition) map[int64]Offsets {
	asked := map[int64][]Partition{}
	found := map[int64]Offsets{}
	for _, l := range losses {
		for _, timestamp := range l.before {
			asked[timestamp] = append(asked[timestamp], partitions[l.Topic]...)
		}
	}
	for timestamp, some := range asked {
		found[timestamp], _ = a.listOffsets(ctx, some, timestamp, ReadUncommitted)
	}
	return found
}

// positions has the offsets of each group in one topic, by partition. A partition that is only assigned has nil.
type positions map[string]map[int32]*int64

func positionsByTopic(groups []Group) map[string]positions {
	all := map[string]positions{}
	for _, g := range groups {
		for topic, offsets := range byTopic(g.Offsets) {
			if all[topic] == nil {
				all[topic] = positions{}
			}
			all[topic][g.Name] = lists.Index(offsets, func(o GroupOffset) (int32, *int64) { return o.Partition, o.Committed })
		}
	}
	return all
}

// measureLoss sums a loss over measured partitions. Bytes are estimated in proportion: a partition that loses a quarter of its offsets loses a
// quarter of its size. If one partition's loss is unknown, so are all sums. A group that has committed nothing in a partition has read
// nothing of it.
func measureLoss(l Loss, partitions []Partition, found map[int64]Offsets, groups positions) topicCost {
	t := topicCost{Loss: l, records: new(int64), localBytes: new(int64), remoteBytes: new(int64)}
	t.readers = lists.Map(sortedKeys(groups), func(name string) reader { return reader{name, new(int64)} })
	for _, p := range partitions {
		lost, ok := l.spanIn(p, found)
		if !ok {
			for i := range t.readers {
				t.readers[i].unread = nil
			}
			return topicCost{Loss: l, readers: t.readers}
		}
		share := 1.0
		if all := *p.EndOffset - *p.StartOffset; lost.to-lost.from < all {
			share = float64(lost.to-lost.from) / float64(all)
			t.partly = true
		}
		*t.records += lost.to - lost.from
		t.localBytes = sum(t.localBytes, scaled(p.SizeBytes, share))
		t.remoteBytes = sum(t.remoteBytes, scaled(p.RemoteBytes, share))
		for _, r := range t.readers {
			*r.unread += max(0, lost.to-max(lost.from, deref(groups[r.group][p.Partition])))
		}
	}
	slices.SortStableFunc(t.readers, func(a, b reader) int { return cmp.Compare(*b.unread, *a.unread) })
	return t
}

func scaled(n *int64, share float64) *int64 {
	if n == nil {
		return nil
	}
	return new(int64(float64(*n) * share))
}

// OffsetsCost measures the deletion of groups' offsets: those in the selected partitions, or all.
func (a *Admin) OffsetsCost(ctx context.Context, names []string, selections ...Selection) (c Cost) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	groups := slices.DeleteFunc(c.listGroups(ctx, a), func(g Group) bool { return !slices.Contains(names, g.Name) })
	err := a.Inspect(ctx, groups)
	for _, name := range names {
		i := slices.IndexFunc(groups, func(g Group) bool { return g.Name == name })
		if i < 0 && c.allGroups { // The group does not exist.
			continue
		}
		// After an error, a group without offsets may just not have been answered for.
		offsetsKnown := i >= 0 && (err == nil || len(groups[i].Offsets) > 0)
		lost := groupCost{Group{GroupSummary: GroupSummary{Name: name}}, offsetsKnown}
		if lost.known {
			lost.setOffsets(slices.DeleteFunc(groups[i].Offsets, func(o GroupOffset) bool {
				return o.Committed == nil || (len(selections) > 0 && !slices.ContainsFunc(selections, o.selectedBy))
			}))
			lost.sumLag()
		}
		c.groups = append(c.groups, lost)
	}
	return c
}

func (tp TopicPartition) selectedBy(s Selection) bool {
	return s.Topic == tp.Topic && (len(s.Partitions) == 0 || slices.Contains(s.Partitions, tp.Partition))
}

// TenantCost measures the deletion of a tenant with its topics and groups. With an error, some of them are missing.
func (a *Admin) TenantCost(ctx context.Context, owner report.Tenant) (Cost, error) {
	owns := tenant.Prefix(owner.Configs[tenant.PrefixKey]).Owns
	topics, topicsErr := a.Topics(ctx)
	groups, groupsErr := a.Groups(ctx)
	losses := Deletions(lists.Filter(TopicNames(topics), owns)...)
	if len(losses) < owner.Topics {
		topicsErr = errors.Join(topicsErr, errors.New("some of the tenant's topics are hidden from the user"))
	}
	names := lists.Pick(groups, func(g Group) (string, bool) { return g.Name, owns(g.Name) })
	return a.Cost(ctx, losses...).Plus(a.OffsetsCost(ctx, names)), errors.Join(topicsErr, groupsErr)
}

// UnshareCost measures the offsets that a tenant's groups lose when topics stop being shared with it. It is for the operator.
func (a *Admin) UnshareCost(ctx context.Context, reader string, topics ...string) Cost {
	d, directoryErr := a.Directory(ctx, reader)
	groups, groupsErr := a.Groups(ctx)
	names := lists.Pick(groups, func(g Group) (string, bool) { return g.Name, d.Prefixes[reader].Owns(g.Name) })
	selections := lists.Map(topics, func(topic string) Selection { return Selection{Topic: topic} })
	c := a.OffsetsCost(ctx, names, selections...)
	c.groups = slices.DeleteFunc(c.groups, func(g groupCost) bool { return g.known && len(g.Offsets) == 0 })
	c.Incomplete = directoryErr != nil || groupsErr != nil || !c.allGroups
	return c
}
