package group

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// upgrade turns the members of a classic group into those of a consumer group. A client has computed their assignment, which may
// name a partition twice, leave one out, or name one that no longer exists. Afterwards each partition has one owner at most.
type upgrade struct {
	image  metadata.Reader
	old    *Group
	prefix tenant.Prefix
	// epoch is the generation, unless that is still 0, which only a joining member may send.
	epoch int32
	// owned has the partitions that are assigned or pending revocation.
	owned map[kafka.TopicIDPartition]bool
	// assigned counts the partitions of each topic that are in an assignment. hasOverlap means that one of them is in several.
	assigned   map[string]int
	hasOverlap bool
}

func newUpgrade(image metadata.Reader, old *Group) *upgrade {
	return &upgrade{
		image: image, old: old, prefix: tenantOf(image, old.id), epoch: max(old.generation, 1),
		owned: map[kafka.TopicIDPartition]bool{}, assigned: map[string]int{},
	}
}

// members converts all members. The assignments are read first, because a subscription may report a partition that its member has
// lost to another one since.
func (u *upgrade) members() ([]*consumer.Member, error) {
	members := make([]*consumer.Member, len(u.old.order))
	for i, mem := range u.old.order {
		assigned, err := u.takeAssignment(mem.assignment)
		if err != nil {
			return nil, err
		}
		members[i] = u.member(mem, assigned)
	}
	for _, mem := range members {
		if err := u.takeSubscription(mem); err != nil {
			return nil, err
		}
	}
	return members, nil
}

// member puts the group's selected assignor first, because a SyncGroup that is on its way names it, and must match the first.
func (u *upgrade) member(mem *member, assigned assignor.Partitions) *consumer.Member {
	protocols := mem.protocols
	if i := slices.IndexFunc(protocols, func(p protocol) bool { return p.Name == u.old.chosenProtocol() }); i > 0 {
		protocols = slices.Concat(protocols[i:i+1], protocols[:i], protocols[i+1:])
	}
	return &consumer.Member{
		Base: membership.Base{
			ID: mem.id, Epoch: u.epoch, PreviousEpoch: u.epoch, InstanceID: mem.instanceID,
			ClientID: mem.clientID, ClientHost: mem.clientHost, RebalanceTimeoutMs: mem.rebalanceTimeoutMs,
			Classic: &grouprecord.ClassicMember{SessionTimeoutMs: mem.sessionTimeoutMs, Protocols: protocols},
		},
		Assigned: consumer.AtEpoch(assigned, u.epoch),
	}
}

// takeAssignment returns the partitions of an assignment that exist and have no owner yet.
func (u *upgrade) takeAssignment(b []byte) (assignor.Partitions, error) {
	p := assignor.Partitions{}
	if len(b) == 0 {
		return p, nil // The member has joined, and not yet heard what it gets.
	}
	a := kmsg.NewConsumerMemberAssignment()
	if err := a.ReadFrom(b); err != nil {
		return nil, fmt.Errorf("%w: %w", errProtocol, err)
	}
	if len(a.UserData) > 0 {
		return nil, errCustomAssignor
	}
	for _, t := range a.Topics {
		name := u.prefix.Add(t.Topic)
		taken, refused := u.take(p, name, t.Partitions)
		u.assigned[name] += taken
		u.hasOverlap = u.hasOverlap || refused > 0
	}
	return p, nil
}

// takeSubscription completes a member from its last JoinGroup. A cooperative member still reads a partition that is moving, and so
// is in no assignment. Nobody else may get that before the member has revoked it.
func (u *upgrade) takeSubscription(mem *consumer.Member) error {
	sub, err := readSubscription(u.prefix, mem.Classic.Protocols[0].Metadata)
	if err != nil {
		return err
	}
	mem.Topics = membership.SortedSet(sub.Topics)
	if sub.Rack != nil && *sub.Rack != "" {
		mem.RackID = sub.Rack
	}
	pending := assignor.Partitions{}
	for _, t := range sub.OwnedPartitions {
		u.take(pending, t.Topic, t.Partitions)
	}
	if len(pending) > 0 {
		mem.State = membership.Unrevoked
		mem.PendingRevocation = consumer.AtEpoch(pending, u.epoch)
	}
	return nil
}

// take adds partitions to a member's. It counts those that it has added, and those that had an owner already.
func (u *upgrade) take(into assignor.Partitions, name string, partitions []int32) (taken, refused int) {
	topic := metadata.ReadableTopic(u.image, name)
	if topic == nil {
		return 0, 0
	}
	for _, p := range partitions {
		switch key := (kafka.TopicIDPartition{TopicID: topic.ID, Partition: p}); {
		case p < 0 || int(p) >= len(topic.Partitions):
		case u.owned[key]:
			refused++
		default:
			u.owned[key] = true
			into[topic.ID] = append(into[topic.ID], p)
			taken++
		}
	}
	return taken, refused
}

// needsTarget reports whether the last assignment cannot stay the target. The member that causes the upgrade need not bump the
// epoch: a static one may only replace itself.
func (u *upgrade) needsTarget(subscribed []string) bool {
	return u.old.state != stable || u.hasOverlap || slices.ContainsFunc(subscribed, func(name string) bool {
		topic := metadata.ReadableTopic(u.image, name)
		return topic != nil && u.assigned[name] < len(topic.Partitions)
	})
}
