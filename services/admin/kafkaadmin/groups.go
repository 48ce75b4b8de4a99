package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// The types of groups.
const (
	ClassicGroup  = "classic"
	ConsumerGroup = "consumer"
	ShareGroup    = "share"
	StreamsGroup  = "streams"
)

// GroupTypes lists the types of groups.
func GroupTypes() []string { return []string{ClassicGroup, ConsumerGroup, ShareGroup, StreamsGroup} }

// GroupSummary is a group without its members and partitions.
type GroupSummary struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	State string `json:"state"`
	// Coordinator is a node id.
	Coordinator int32    `json:"coordinator"`
	Assignor    string   `json:"assignor"`
	MemberCount int      `json:"member_count"`
	Topics      []string `json:"topics"`
	// Lag is the sum over the partitions in which the group's position is known; LagSeconds is their maximum.
	Lag        *int64 `json:"lag"`
	LagSeconds *int64 `json:"lag_seconds"`
	// NotBegunRecords is the sum over the other partitions of its topics.
	NotBegunRecords int64 `json:"not_begun_records,omitempty"`
}

// Group is a group of any type.
type Group struct {
	GroupSummary
	Members []Member      `json:"members"`
	Offsets []GroupOffset `json:"offsets"`
}

// Member is a member of a group.
type Member struct {
	ID         string           `json:"id"`
	InstanceID string           `json:"instance_id"`
	ClientID   string           `json:"client_id"`
	Host       string           `json:"host"`
	Assigned   []TopicPartition `json:"assigned"`
}

// Groups lists the groups with name, type, state and coordinator only; Inspect adds the rest.
func (a *Admin) Groups(ctx context.Context) ([]Group, error) {
	var groups []Group
	var errs []error
	err := sharded(ctx, a, kmsg.NewPtrListGroupsRequest(), func(node int32, resp *kmsg.ListGroupsResponse) {
		errs = append(errs, about("groups of node", fmt.Sprint(node), codeError(resp.ErrorCode, nil)))
		for _, g := range resp.Groups {
			groups = append(groups, Group{GroupSummary: GroupSummary{
				Name: g.Group, Type: cmp.Or(strings.ToLower(g.GroupType), ClassicGroup), State: g.GroupState, Coordinator: node,
			}})
		}
	})
	errs = append(errs, err, a.checkCoordinators(ctx, internaltopic.GroupShard))
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(groups, func(a, b Group) bool { return a.Name == b.Name }), errors.Join(errs...)
}

// Inspect fills in the members, offsets and lag of listed groups, with a few requests for all of them. With Apache Kafka
// it leaves LagSeconds unknown, which would cost a fetch for each.
func (a *Admin) Inspect(ctx context.Context, groups []Group) error {
	return errors.Join(a.addMembersAndOffsets(ctx, groups), a.addLag(ctx, groups, false))
}

func (a *Admin) addMembersAndOffsets(ctx context.Context, groups []Group) error {
	d := describer{Admin: a, found: map[string]Group{}}
	for groupType, some := range lists.Group(groups, func(g Group) string { return g.Type }) {
		d.describe(ctx, groupType, lists.Map(some, func(g Group) string { return g.Name }))
	}
	for i, g := range groups {
		if described, ok := d.found[g.Name]; ok {
			groups[i] = described
		}
	}
	return errors.Join(append(d.errs, a.addOffsets(ctx, groups))...)
}

// Group describes a group of any type, with its lag in records and seconds.
func (a *Admin) Group(ctx context.Context, name string) (Group, error) {
	g, err := a.findGroup(ctx, name)
	if err != nil {
		return g, err
	}
	groups := []Group{g}
	err = a.addLag(ctx, groups, true)
	return groups[0], err
}

// findGroup returns a group with its members and offsets. No request tells a group's type, so it tries each.
func (a *Admin) findGroup(ctx context.Context, name string) (Group, error) {
	for _, groupType := range GroupTypes() {
		d := describer{Admin: a, found: map[string]Group{}}
		d.describe(ctx, groupType, []string{name})
		if g, ok := d.found[name]; ok {
			groups := []Group{g}
			err := a.addOffsets(ctx, groups)
			return groups[0], err
		}
		if err := errors.Join(d.errs...); err != nil && !Unsupported(err) {
			return Group{}, err
		}
	}
	return Group{}, noGroup(name)
}

// atCoordinator sends a change again if the group's coordinator was loading or had moved. The client does that by itself for
// most requests, but not for OffsetDelete, AlterShareGroupOffsets and DeleteShareGroupOffsets. It does for DescribeGroups, so
// that request finds the coordinator and waits for it, within the client's own limits.
func atCoordinator[R any](ctx context.Context, a *Admin, group string, change func() (R, error)) (R, error) {
	results, err := change()
	if errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.NotCoordinator) {
		if _, waitErr := a.kadm.DescribeGroups(ctx, group); waitErr == nil {
			return change()
		}
	}
	return results, err
}

func noGroup(name string) error {
	return &Error{kerr.GroupIDNotFound, fmt.Sprintf("there is no group %q", name)}
}

// activeError names the members that keep a group from being changed, which Kafka's own error does not.
func activeError(group string, members []Member) error {
	const shown = 10
	names := lists.Map(members[:min(shown, len(members))], func(m Member) string {
		return fmt.Sprintf("client %q on %s (member %q)", m.ClientID, m.Host, cmp.Or(m.InstanceID, m.ID))
	})
	if len(members) > shown {
		names = append(names, fmt.Sprintf("and %d more", len(members)-shown))
	}
	return &Error{kerr.NonEmptyGroup, fmt.Sprintf("group %q is in use; first stop %s", group, strings.Join(names, ", "))}
}

// groupError explains why a change to a group was refused.
func (a *Admin) groupError(ctx context.Context, name string, err error) error {
	if errors.Is(err, kerr.GroupIDNotFound) {
		return noGroup(name)
	}
	if errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupSubscribedToTopic) {
		if g, _ := a.findGroup(ctx, name); len(g.Members) > 0 {
			return activeError(name, g.Members)
		}
	}
	return about("group", name, err)
}

// DeleteGroups deletes empty groups with their offsets.
func (a *Admin) DeleteGroups(ctx context.Context, names ...string) (deleted []string, err error) {
	results, err := a.kadm.DeleteGroups(ctx, lists.Distinct(names)...)
	errs := []error{withMessage(err, "")}
	for _, r := range results.Sorted() {
		if r.Err == nil {
			deleted = append(deleted, r.Group)
		}
		errs = append(errs, a.groupError(ctx, r.Group, withMessage(r.Err, r.ErrMessage)))
	}
	return deleted, errors.Join(errs...)
}

// RemoveMembers evicts members by member or instance id, or all without ids. A member that is still running joins again.
func (a *Admin) RemoveMembers(ctx context.Context, group string, ids ...string) (removed []string, err error) {
	members, err := a.RemovableMembers(ctx, group, ids...)
	if len(members) == 0 {
		return nil, err
	}
	req := &kmsg.LeaveGroupRequest{Group: group}
	for _, m := range members {
		req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{MemberID: m.ID, InstanceID: optional(m.InstanceID), Reason: new("removed by an operator")})
	}
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil {
		return nil, err
	}
	errs := []error{codeError(resp.ErrorCode, nil)}
	for _, m := range resp.Members {
		if m.ErrorCode == 0 {
			removed = append(removed, m.MemberID)
		}
		errs = append(errs, about("member", m.MemberID, codeError(m.ErrorCode, nil)))
	}
	return removed, errors.Join(errs...)
}

// RemovableMembers returns the members that RemoveMembers would remove.
func (a *Admin) RemovableMembers(ctx context.Context, group string, ids ...string) ([]Member, error) {
	g, err := a.findGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	if g.Type == ShareGroup || g.Type == StreamsGroup {
		return nil, fmt.Errorf("members of a %s group cannot be removed: stop them, and they leave within their session timeout", g.Type)
	}
	var members []Member
	if len(ids) == 0 {
		members = g.Members
	}
	for _, id := range lists.Distinct(ids) {
		i := slices.IndexFunc(g.Members, func(m Member) bool { return id != "" && (m.ID == id || m.InstanceID == id) })
		if i < 0 {
			return nil, fmt.Errorf("group %q has no member with the member id or instance id %q", group, id)
		}
		members = append(members, g.Members[i])
	}
	return members, nil
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// CheckGroupDeletion fails for a group that does not exist, has members, or is not this user's to delete.
func (a *Admin) CheckGroupDeletion(ctx context.Context, name string) error {
	if err := a.checkMayDelete(ctx, name); err != nil {
		return err
	}
	g, err := a.findGroup(ctx, name)
	if len(g.Members) > 0 {
		return activeError(name, g.Members)
	}
	return err
}
