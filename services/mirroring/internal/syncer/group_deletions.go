package syncer

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file deletes the groups and offsets that a tenant has deleted at the source, or that have expired there. They would otherwise count
// towards the tenant's limits after a failover, and make a group that was created again skip records.
//
// A tenant may also read in its standby, with groups that the source never had. Those must stay, so the link deletes only what it knows to
// be a copy, and only when the group's coordinator at the source says that it is gone.

// groupDeletions is what the offsetFollower knows for that. It is only in memory.
type groupDeletions struct {
	// copied has the tenants' groups that count as copies, and the partitions in which they may have offsets here.
	copied plan.GroupOffsets
	// examined has the tenants whose groups here have been looked at.
	examined map[tenant.Prefix]bool
	// failures says why groups that the source does not list are still here.
	failures reasons
}

// followGroupDeletions takes a round's view of the source's groups, and the topics that it has listed afterwards.
func (f *offsetFollower) followGroupDeletions(ctx context.Context, v *groupView, topics sourceTopics) {
	d := &f.deletions
	d.failures = reasons{}
	maps.DeleteFunc(d.examined, func(p tenant.Prefix, _ bool) bool { return !f.tenants[p].IsCopied() })
	maps.DeleteFunc(d.copied, func(g plan.Group, _ map[kafka.TopicPartition]plan.Committed) bool {
		return !f.tenants[f.link.TenantOf(g.Name)].IsCopied()
	})
	f.examineGroups(ctx)
	isListed := lists.Index(v.asked, func(g plan.Group) (plan.Group, bool) { return g, true })
	intact := f.intact(topics)
	// The offsets in a copy whose records the source has lost, as after a restore, stay for as long as that copy does. So do their groups.
	isLastCopy := func(p kafka.TopicPartition) bool {
		m := f.mirrors[p.Topic]
		return m.Local != nil && (intact[p.Topic].Local == nil || m.Partitions[p.Partition].Stop != nil)
	}
	var unlisted []plan.Group
	removed := plan.GroupOffsets{}
	for g, positions := range d.copied {
		if !isListed[g] && f.copies(f.link.TenantOf(g.Name)) && !slices.ContainsFunc(slices.Collect(maps.Keys(positions)), isLastCopy) {
			unlisted = append(unlisted, g)
		}
		for p, c := range positions {
			if _, isThere := v.offsets[g][p]; isThere || !isListed[g] || v.failures[g] != nil {
				continue
			}
			if intact[p.Topic].Local != nil && !isLastCopy(p) {
				removed.Set(g, p, c)
			} else {
				delete(positions, p)
			}
		}
	}
	for _, g := range lists.Filter(v.asked, func(g plan.Group) bool { return f.link.TenantOf(g.Name) != "" }) {
		d.copied.Note(g, v.offsets[g])
	}
	if len(unlisted)+len(removed) > 0 {
		f.deleteGone(ctx, unlisted, removed)
	}
}

// examineGroups adds the groups that newly copied tenants have here. A tenant that arrives while this instance has the link was reversed, so
// all its groups count as copies. For the others nobody knows, so a group counts as one only once the source has listed it.
func (f *offsetFollower) examineGroups(ctx context.Context) {
	d := &f.deletions
	isNew := func(p tenant.Prefix) bool { return f.copies(p) && !d.examined[p] }
	hasArrived := func(p tenant.Prefix) bool {
		return isNew(p) && time.UnixMilli(f.tenants[p].SinceMs).After(f.status.started)
	}
	fresh := lists.Filter(slices.Collect(maps.Keys(f.tenants)), isNew)
	if slices.ContainsFunc(fresh, hasArrived) {
		groups, err := f.home.listGroups(ctx)
		groups = lists.Filter(groups, func(g plan.Group) bool { return hasArrived(f.link.TenantOf(g.Name)) })
		local := f.home.groups(ctx, groups)
		if err != nil || len(local.failures) > 0 {
			return // The next round tries again.
		}
		for _, g := range groups {
			d.copied.Note(g, local.offsets[g])
		}
	}
	for _, p := range fresh {
		d.examined[p] = true
	}
}

// deleteGone deletes those of the unlisted groups that do not exist at the source, and the offsets that their groups there no longer have.
func (f *offsetFollower) deleteGone(ctx context.Context, unlisted []plan.Group, removed plan.GroupOffsets) {
	d := &f.deletions
	gone, err := f.remote.absentGroups(ctx, unlisted)
	var exists map[tenant.Prefix]bool
	if err == nil {
		exists, err = f.existingTenants(ctx, slices.AppendSeq(slices.Clone(gone), maps.Keys(removed)))
	}
	if err != nil {
		for _, g := range unlisted {
			d.failures[g.Name] = "the source does not list it, and does not say whether it exists: " + err.Error()
		}
		return
	}
	gone = lists.Filter(gone, func(g plan.Group) bool { return exists[f.link.TenantOf(g.Name)] })
	removed = removed.Where(func(g plan.Group, _ kafka.TopicPartition) bool { return exists[f.link.TenantOf(g.Name)] })
	isGone := lists.Index(gone, func(g plan.Group) (plan.Group, bool) { return g, true })
	for _, t := range f.allTrails() {
		t.ForgetOffsets(func(g plan.Group, p kafka.TopicPartition) bool {
			_, isRemoved := removed[g][p]
			return isGone[g] || isRemoved
		})
	}
	failures := f.home.deleteGroups(ctx, gone)
	maps.Copy(failures, f.home.deleteOffsets(ctx, removed))
	for g, err := range failures {
		d.failures[g.Name] = "the source has deleted it or some of its offsets, which are still here: " + err.Error()
	}
	for g, positions := range d.copied {
		if failures[g] != nil {
			continue
		}
		for p := range removed[g] {
			delete(positions, p)
		}
		if isGone[g] {
			delete(d.copied, g)
		}
	}
}

// existingTenants returns which of the tenants of some groups the source has. It is asked after the coordinators, because the deletion of a
// tenant takes its groups with it, and their copies must then stay.
func (f *offsetFollower) existingTenants(ctx context.Context, groups []plan.Group) (map[tenant.Prefix]bool, error) {
	if len(groups) == 0 {
		return nil, nil
	}
	owners := lists.Distinct(lists.Map(groups, func(g plan.Group) tenant.Prefix { return f.link.TenantOf(g.Name) }))
	q := report.CopyQuery{ClusterID: f.link.SourceClusterID, Tenants: owners}
	result, err := report.TenantCopies.Get(ctx, f.remote, report.TenantCopiesQuery{Copy: &q})
	return lists.Index(result.Rows, func(row mirror.SourceTenant) (tenant.Prefix, bool) { return row.Prefix, !row.Deleted }), err
}

// absentGroups returns those of some groups of which the source's coordinators say that they do not exist. A list of groups may be
// incomplete. Each type of group has its own request, which does not find the others, so all that apply must say so.
func (r remote) absentGroups(ctx context.Context, groups []plan.Group) (absent []plan.Group, _ error) {
	if len(groups) == 0 {
		return nil, nil
	}
	versions, err := r.versions(ctx)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(groups, itemsPerRequest) {
		names := lists.Distinct(lists.Map(some, func(g plan.Group) string { return g.Name }))
		asked := map[bool]int{}
		denials := map[plan.Group]int{}
		for _, req := range []kmsg.Request{
			&kmsg.DescribeGroupsRequest{Groups: names}, &kmsg.ConsumerGroupDescribeRequest{Groups: names},
			&kmsg.StreamsGroupDescribeRequest{Groups: names}, &kmsg.ShareGroupDescribeRequest{GroupIDs: names},
		} {
			key := kmsg.Key(req.Key())
			if _, isServed := versions[key]; !isServed {
				continue
			}
			answers, err := askEach[kmsg.Response](ctx, r, req)
			if err != nil {
				return nil, err
			}
			asked[key == kmsg.ShareGroupDescribe]++
			for _, name := range lists.Distinct(lists.Flat(answers, notFoundIn)) {
				denials[plan.Group{Name: name, Share: key == kmsg.ShareGroupDescribe}]++
			}
		}
		absent = append(absent, lists.Filter(some, func(g plan.Group) bool { return denials[g] > 0 && denials[g] == asked[g.Share] })...)
	}
	return absent, nil
}

// notFoundIn returns the groups that a description does not find, or whose type the cluster has turned off.
func notFoundIn(answer kmsg.Response) (names []string) {
	add := func(name string, code int16) {
		if c := errcode.Code(code); c == errcode.GroupIdNotFound || c == errcode.UnsupportedVersion {
			names = append(names, name)
		}
	}
	switch resp := answer.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			add(g.Group, g.ErrorCode)
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(g.Group, g.ErrorCode)
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(g.Group, g.ErrorCode)
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(g.GroupID, g.ErrorCode)
		}
	}
	return names
}
