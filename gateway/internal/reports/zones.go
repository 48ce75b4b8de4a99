package reports

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

func crossZone(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.ZoneFlow], error) {
	out := report.Result[report.ZoneFlow]{Rows: []report.ZoneFlow{}}
	if len(metadata.Zones(r.from.Image())) < 2 {
		return out, nil
	}
	roles := []mtls.Role{mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering}
	parts := make([]report.Result[report.ZoneFlow], len(roles))
	workers.Each(len(roles), len(roles), func(i int) { parts[i] = reportrpc.Gather(ctx, r.from, roles[i], report.CrossZone, q) })
	for _, part := range parts {
		out.Rows = append(out.Rows, part.Rows...)
		out.AddGaps(part.Gaps)
	}
	out.Rows = keep(out.Rows, func(f *report.ZoneFlow) bool { return r.reveal(acl.Describe, acl.Topic, &f.Topic) })
	out.Rows = merge(out.Rows, func(f *report.ZoneFlow) report.ZoneFlow {
		return report.ZoneFlow{Topic: f.Topic, Purpose: f.Purpose, Zone: f.Zone, PeerZone: f.PeerZone}
	}, func(into, from *report.ZoneFlow) { into.BytesPerSecond += from.BytesPerSecond })
	slices.SortFunc(out.Rows, func(a, b report.ZoneFlow) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Purpose, b.Purpose),
			cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.PeerZone, b.PeerZone))
	})
	return out, nil
}
