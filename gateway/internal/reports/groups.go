package reports

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// needOneGroup guards the reports that would be too large for all groups.
func (r request) needOneGroup(q report.GroupQuery) error {
	switch groups := q.Groups; {
	case len(groups) != 1:
		return errcode.InvalidRequest.Errorf("This report is about one group, but the request names %d.", len(groups))
	case r.Access.Denies(acl.Describe, acl.Group, groups[0]):
		return errcode.GroupAuthorizationFailed.Errorf("This report needs Describe permission on group %.249q.", r.Tenant.Cut(groups[0]))
	}
	return nil
}

// lagHistory joins the samples of every coordinator that has had the group.
func lagHistory(ctx context.Context, r request, q report.GroupQuery) (out report.Result[report.LagSeries], _ error) {
	if err := r.needOneGroup(q); err != nil {
		return out, err
	}
	out = reportrpc.Gather(ctx, r.from, mtls.Coordinator, report.LagHistory, q)
	if r.Tenant == "" {
		image := r.from.Image()
		out.Rows = keep(out.Rows, func(s *report.LagSeries) bool { return useOwnersName(image, s.Group, &s.Topic) })
	}
	out.Rows = merge(out.Rows, func(s *report.LagSeries) string { return s.Topic }, func(into, from *report.LagSeries) {
		into.Samples = append(into.Samples, from.Samples...)
		into.IntervalMs = max(into.IntervalMs, from.IntervalMs)
	})
	out.Rows = keep(out.Rows, func(s *report.LagSeries) bool {
		slices.SortStableFunc(s.Samples, func(a, b report.LagSample) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
		s.Samples = slices.CompactFunc(s.Samples, func(a, b report.LagSample) bool { return a.TimeMs == b.TimeMs })
		return r.reveal(acl.Describe, acl.Group, &s.Group) && r.reveal(acl.Describe, acl.Topic, &s.Topic)
	})
	slices.SortFunc(out.Rows, func(a, b report.LagSeries) int { return cmp.Compare(a.Topic, b.Topic) })
	return out, nil
}

func queue(ctx context.Context, r request, q report.GroupQuery) (out report.Result[report.QueuePartition], _ error) {
	if err := r.needOneGroup(q); err != nil {
		return out, err
	}
	out = gatherPartitions(ctx, r, mtls.Storage, report.Queue, q, acl.Describe)
	// While a leader moves, both nodes may answer.
	out.Rows = merge(out.Rows, func(p *report.QueuePartition) report.TopicPartition { return p.TopicPartition }, func(_, _ *report.QueuePartition) {})
	return out, nil
}
