package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file gathers the lag of groups. Chancery reports it for all groups at once, but has the lag of each partition fetched only for
// named groups and for suspects: groups that have members, and yet are far behind. With Apache Kafka the same rows are built from
// ordinary requests.

const (
	// maxDetailedGroups bounds the suspects whose partitions are fetched.
	maxDetailedGroups = 50
	// maxDatedGroups bounds the groups whose lag is dated by reading records, on a broker without reports.
	maxDatedGroups = 10
)

// gatherGroups gathers the groups, and fails if a named one does not exist. It asks for the first report, and so also finds out whether
// the broker provides any: rows clears g.reports if not.
func (g *gatherer) gatherGroups(ctx context.Context) error {
	before := len(g.unchecked)
	q := report.LagQuery{Groups: g.Groups, Partitions: len(g.Groups) > 0, NotBegun: true}
	if len(g.Groups) == 0 {
		q.Topics = g.Topics
	}
	g.reports = true
	g.groups = rows(ctx, g, report.Lag, q)
	if !g.reports {
		g.groups = probe(ctx, g, "groups", g.groupsFromKafka)
	} else if !q.Partitions {
		g.detailSuspects(ctx, q)
	}
	for _, name := range g.Groups {
		// If a probe has failed meanwhile, a group that is missing may exist all the same.
		if len(g.unchecked) == before && !slices.ContainsFunc(g.groups, func(l report.GroupLag) bool { return l.Group == name }) {
			return fmt.Errorf("there is no group %q that you may describe", name)
		}
	}
	return nil
}

// detailSuspects replaces the rows of the first suspects by rows that have their partitions.
func (g *gatherer) detailSuspects(ctx context.Context, q report.LagQuery) {
	index := map[string]int{}
	for i, l := range g.groups {
		if l.Members > 0 && g.tooLong(l.Seconds) && len(index) < maxDetailedGroups {
			index[l.Group] = i
			q.Groups = append(q.Groups, l.Group)
			q.Partitions = true
		}
	}
	if len(index) == 0 {
		return
	}
	for _, l := range rows(ctx, g, report.Lag, q) {
		g.groups[index[l.Group]] = l
	}
}

// groupsFromKafka builds the lag report's rows from Kafka's requests. The lag in seconds costs a fetch for each partition, so it is
// read only for the named groups, or else for the few with the most lag.
func (g *gatherer) groupsFromKafka(ctx context.Context) (out []report.GroupLag, err error) {
	names := g.Groups
	if len(names) == 0 {
		var all []kafkaadmin.Group
		all, err = g.admin.Groups(ctx)
		err = errors.Join(err, g.admin.Inspect(ctx, all))
		for _, group := range all {
			if l := g.lagOf(group); len(g.Topics) == 0 || len(l.Topics) > 0 {
				out = append(out, l)
			}
		}
		// Groups that have both members and lag come first, for which the min is 1. Within each half, more lag comes first.
		slices.SortStableFunc(out, func(a, b report.GroupLag) int {
			return cmp.Or(cmp.Compare(min(int64(b.Members), b.Records, 1), min(int64(a.Members), a.Records, 1)), cmp.Compare(b.Records, a.Records))
		})
		// The first groups move from out to names, and return to out below with their lag in seconds.
		for ; len(out) > 0 && out[0].Records > 0; out = out[1:] {
			if len(names) == maxDatedGroups {
				g.skip("groups", fmt.Errorf("only the %d with the most lag were examined; name others with --group", maxDatedGroups))
				break
			}
			names = append(names, out[0].Group)
		}
	}
	for _, name := range names {
		if group, failed := g.admin.Group(ctx, name); failed == nil {
			out = append(out, g.lagOf(group))
		} else if !errors.Is(failed, kerr.GroupIDNotFound) {
			err = errors.Join(err, failed)
		}
	}
	return out, err
}

// lagOf turns a group into a row of the lag report. A topic counts as unsubscribed if the group is stable and no member has any of its
// partitions.
func (g *gatherer) lagOf(group kafkaadmin.Group) report.GroupLag {
	l := report.GroupLag{Group: group.Name, Type: group.Type, State: group.State, Members: len(group.Members)}
	for _, o := range group.Offsets {
		if o.Committed == nil || len(g.Groups) == 0 && len(g.Topics) > 0 && !slices.Contains(g.Topics, o.Topic) {
			continue
		}
		p := report.PartitionLag{Partition: o.Partition, Committed: *o.Committed}
		if o.Lag == nil || o.StartOffset == nil || o.EndOffset == nil {
			p.Unknown = 1
		} else {
			p.LogStart = *o.StartOffset
			p.End = *o.EndOffset
			p.Records = *o.Lag
			p.Expired = max(0, *o.StartOffset-p.Committed)
		}
		if o.LagSeconds != nil {
			p.Seconds = float64(*o.LagSeconds)
		}
		if n := len(l.Topics); n == 0 || l.Topics[n-1].Topic != o.Topic {
			l.Topics = append(l.Topics, report.TopicLag{Topic: o.Topic, Unsubscribed: l.State == "Stable"})
		}
		t := &l.Topics[len(l.Topics)-1]
		t.Partitions = append(t.Partitions, p)
		t.Unsubscribed = t.Unsubscribed && len(o.Members) == 0
		t.Add(p.Backlog)
		l.Add(p.Backlog)
	}
	return l
}
