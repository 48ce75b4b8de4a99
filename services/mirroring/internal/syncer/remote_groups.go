package syncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// groupView is what a cluster has answered about some groups.
type groupView struct {
	offsets plan.GroupOffsets
	// unstable has the partitions whose offsets are in an open transaction.
	unstable map[plan.Group][]kafka.TopicPartition
	// lags has, in place of offsets, how many records share groups have left, where the cluster tells.
	lags plan.GroupOffsets
	// failures has the groups whose offsets are not known.
	failures map[plan.Group]error
	// asked has all groups, also those without offsets.
	asked []plan.Group
}

// newGroupView returns a view in which none of the groups has answered.
func newGroupView(groups []plan.Group) *groupView {
	v := &groupView{
		offsets: plan.GroupOffsets{}, unstable: map[plan.Group][]kafka.TopicPartition{}, lags: plan.GroupOffsets{},
		failures: make(map[plan.Group]error, len(groups)), asked: groups,
	}
	for _, g := range groups {
		v.failures[g] = errNoAnswer
	}
	return v
}

// unanswered gives a reason to those of some groups that have not answered.
func (v *groupView) unanswered(groups []plan.Group, err error) {
	for _, g := range groups {
		if v.failures[g] == errNoAnswer { //nolint:errorlint // it is this very value
			v.failures[g] = orNoAnswer(err)
		}
	}
}

// unread says why the offsets of groups are not known.
func (v *groupView) unread() reasons {
	why := reasons{}
	for g, err := range v.failures {
		why[g.Name] = "its offsets cannot be read: " + err.Error()
	}
	return why
}

func (v *groupView) begin(g plan.Group, err error) {
	delete(v.failures, g)
	if err != nil {
		v.failures[g] = err
	}
}

func (v *groupView) add(g plan.Group, p kafka.TopicPartition, c plan.Committed, code int16) {
	switch errcode.Code(code) {
	case errcode.None:
		if c.Offset >= 0 {
			v.offsets.Set(g, p, c)
		}
	case errcode.UnstableOffsetCommit:
		v.unstable[g] = append(v.unstable[g], p)
	case errcode.UnknownTopicId, errcode.UnknownTopicOrPartition, errcode.TopicAuthorizationFailed:
	default:
		v.failures[g] = refusal(code, nil)
	}
}

// addFetched takes in a response whose names have a prefix.
func (v *groupView) addFetched(resp *kmsg.OffsetFetchResponse, cut func(string) string) {
	for _, group := range resp.Groups {
		g := plan.Group{Name: cut(group.Group)}
		v.begin(g, refusal(group.ErrorCode, nil))
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				c := plan.Committed{Offset: p.Offset, Metadata: *cmp.Or(p.Metadata, new(string))}
				v.add(g, kafka.TopicPartition{Topic: cut(t.Topic), Partition: p.Partition}, c, p.ErrorCode)
			}
		}
	}
}

func (v *groupView) addShared(resp *kmsg.DescribeShareGroupOffsetsResponse, cut func(string) string) {
	for _, group := range resp.Groups {
		g := plan.Group{Name: cut(group.GroupID), Share: true}
		if errcode.Code(group.ErrorCode) == errcode.GroupIdNotFound {
			group.ErrorCode = 0
		}
		v.begin(g, refusal(group.ErrorCode, group.ErrorMessage))
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				key := kafka.TopicPartition{Topic: cut(t.Topic), Partition: p.Partition}
				start := plan.Committed{Offset: p.StartOffset}
				v.add(g, key, start, p.ErrorCode)
				if p.ErrorCode == 0 && p.StartOffset >= 0 && p.Lag >= 0 {
					v.lags.Set(g, key, plan.Committed{Offset: p.Lag})
				}
			}
		}
	}
}

// firstFailure returns one of the failures, always the same, or nil.
func firstFailure(failures map[plan.Group]error) error {
	if len(failures) == 0 {
		return nil
	}
	g := slices.MinFunc(slices.Collect(maps.Keys(failures)), func(a, b plan.Group) int { return strings.Compare(a.Name, b.Name) })
	return fmt.Errorf("group %s: %w", g.Name, failures[g])
}

func listedGroup(g kmsg.ListGroupsResponseGroup) plan.Group {
	return plan.Group{Name: g.Group, Share: strings.EqualFold(g.GroupType, "share")}
}

// offsetsRequests returns the requests for all offsets of the groups of each kind, or nil where there is none.
func offsetsRequests(groups []plan.Group, add func(string) string) (fetch *kmsg.OffsetFetchRequest, shared *kmsg.DescribeShareGroupOffsetsRequest) {
	for _, g := range groups {
		if g.Share {
			shared = cmp.Or(shared, kmsg.NewPtrDescribeShareGroupOffsetsRequest())
			shared.Groups = append(shared.Groups, sharestate.DescribePastFinished(add(g.Name)))
		} else {
			fetch = cmp.Or(fetch, kmsg.NewPtrOffsetFetchRequest())
			fetch.Groups = append(fetch.Groups, kmsg.OffsetFetchRequestGroup{Group: add(g.Name), MemberEpoch: -1})
		}
	}
	return fetch, shared
}

func sameName(name string) string { return name }

// groups returns the offsets of the groups that a link selects, and of those of some whole tenants. An error means that some may not
// have been listed.
func (r remote) groups(ctx context.Context, link *mirror.Link, hasTenant func(tenant.Prefix) bool) (*groupView, error) {
	matcher, err := link.Groups.Compile()
	if err != nil || len(link.Groups.Include) == 0 && !link.CopiesTenants() {
		return newGroupView(nil), err
	}
	selects := func(name string) bool {
		if p := link.TenantOf(name); p != "" {
			return hasTenant(p)
		}
		matches, _ := matcher.Selects(ctx, name)
		return matches && name != "" && plan.Visible(link, name)
	}
	answers, err := askEach[*kmsg.ListGroupsResponse](ctx, r, kmsg.NewPtrListGroupsRequest())
	selected := map[plan.Group]bool{}
	for _, resp := range answers {
		if resp.ErrorCode != 0 && err == nil {
			err = fmt.Errorf("ListGroups at the source: %w", refusal(resp.ErrorCode, nil))
		}
		for _, g := range resp.Groups {
			if selects(g.Group) {
				selected[listedGroup(g)] = true
			}
		}
	}
	groups := slices.Collect(maps.Keys(selected))
	v := newGroupView(groups)
	r.fetchOffsets(ctx, v, groups, true)
	// A busy application nearly always has a transaction open. Without RequireStable the answer is what it committed before.
	r.fetchOffsets(ctx, v, slices.Collect(maps.Keys(v.unstable)), false)
	return v, cmp.Or(err, ctx.Err())
}

func (r remote) fetchOffsets(ctx context.Context, v *groupView, groups []plan.Group, requireStable bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	for some := range slices.Chunk(groups, itemsPerRequest) {
		var fetchErr, sharedErr error
		fetch, shared := offsetsRequests(some, sameName)
		if fetch != nil {
			var answers []*kmsg.OffsetFetchResponse
			fetch.RequireStable = requireStable
			answers, fetchErr = askEach[*kmsg.OffsetFetchResponse](ctx, r, fetch)
			for _, resp := range answers {
				v.addFetched(resp, sameName)
			}
		}
		if shared != nil {
			var answers []*kmsg.DescribeShareGroupOffsetsResponse
			answers, sharedErr = askEach[*kmsg.DescribeShareGroupOffsetsResponse](ctx, r, shared)
			for _, resp := range answers {
				v.addShared(resp, sameName)
			}
		}
		v.unanswered(some, cmp.Or(fetchErr, sharedErr))
	}
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// producers returns the producers that the source remembers in partitions. Kafka answers from 2.8 on.
func (r remote) producers(ctx context.Context, partitions []kafka.TopicPartition) (map[kafka.TopicPartition][]activeProducer, error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, numbers := range byTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
	}
	answers, err := askEach[*kmsg.DescribeProducersResponse](ctx, r, req)
	found := map[kafka.TopicPartition][]activeProducer{}
	for _, resp := range answers {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.ActiveProducers
				}
				err = cmp.Or(err, refusal(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return found, err
}

// mayUseTransactions returns a test for whether a group's partition of __consumer_offsets has had a transaction lately. It is
// false for all if the source does not tell.
func (r remote) mayUseTransactions(ctx context.Context, topics sourceTopics) func(plan.Group) bool {
	count := len(topics[internaltopic.ConsumerOffsets].Epochs)
	if count == 0 {
		return func(plan.Group) bool { return false }
	}
	found, _ := r.producers(ctx, plan.PartitionsOf(internaltopic.ConsumerOffsets, 0, count))
	return func(g plan.Group) bool {
		return !g.Share && len(found[kafka.TopicPartition{Topic: internaltopic.ConsumerOffsets, Partition: hash.GroupPartition(g.Name, count)}]) > 0
	}
}
