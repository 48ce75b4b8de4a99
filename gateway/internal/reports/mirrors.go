package reports

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on cluster links and mirrors. The image says which exist and in what state, so each has a row even if no
// mirroring instance answers. The instances add what only they know, such as progress and errors. A figure that no instance has given stays
// -1.

// hiddenError replaces a mirroring instance's error, which may have the source's address, for a client that is not the operator.
const hiddenError = "an error that only the operator of the cluster can see"

func (v Viewer) hide(text *string) {
	if *text != "" && !v.isOperator() {
		*text = hiddenError
	}
}

// fromInstances gathers the mirroring instances' parts of a report.
func fromInstances[Q report.Querier, T any](ctx context.Context, r request, kind report.Kind[Q, T], q Q) report.Result[T] {
	if !slices.ContainsFunc(r.from.Image().Services(metadata.Mirroring), func(s *metadata.Service) bool { return !s.Fenced }) {
		return report.Lacking[T](report.NoMirroringInstance)
	}
	q = report.WithLimit(q, 0)
	return reportrpc.Gather(ctx, r.from, mtls.Mirroring, kind, q)
}

// mirrorLinks makes report.Links: each link as the image has it, with the status from the instance that has last had contact with its
// source.
func mirrorLinks(ctx context.Context, r request, q report.LinkQuery) (report.Result[report.MirrorLink], error) {
	out := report.Result[report.MirrorLink]{Rows: []report.MirrorLink{}}
	image := r.from.Image()
	links := slices.DeleteFunc(image.Mirrors().Links(), func(l *mirror.Link) bool { return cmp.Or(q.Link, l.Name) != l.Name })
	if len(links) == 0 {
		return out, nil
	}
	parts := fromInstances(ctx, r, report.Links, q)
	out.Gaps = parts.Gaps
	for _, link := range links {
		row := report.MirrorLink{Instance: -1}
		for _, part := range parts.Rows { // Two instances answer while a link moves between them.
			if part.Name == link.Name && part.ContactMs >= row.ContactMs {
				row = part
			}
		}
		row.Link = *link
		compareUsers(image, &row)
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

// mirrors makes report.Mirrors: a row for each mirror that the client may see, with the progress of each partition.
func mirrors(ctx context.Context, r request, q report.MirrorsQuery) (report.Result[report.Mirror], error) {
	if t := r.from.Image().Tenants().Named(q.TenantName); t != nil && r.Tenant == "" {
		q.Tenant = t.Prefix
	}
	out := report.Result[report.Mirror]{Rows: mirrorsInImage(r, q)}
	if slices.ContainsFunc(out.Rows, func(m report.Mirror) bool { return r.from.Image().Mirrors().Link(m.Link) != nil }) {
		var copies report.Result[report.Mirror]
		var links report.Result[report.MirrorLink]
		ask := []func(){
			func() { copies = fromInstances(ctx, r, report.Mirrors, q) },
			func() { links = fromInstances(ctx, r, report.Links, report.LinkQuery{Link: q.Link}) },
		}
		workers.Each(len(ask), len(ask), func(i int) { ask[i]() })
		addProgress(out.Rows, copies.Rows, links.Rows)
		out.AddGaps(copies.Gaps)
		out.AddGaps(links.Gaps)
		out.SortGaps()
	}
	for i := range out.Rows {
		m := &out.Rows[i]
		m.Name = r.Tenant.Cut(m.Name)
		if m.WaitsFor != "" && !r.isOperator() {
			m.WaitsFor, _, _ = strings.Cut(m.WaitsFor, ": ") // An error may follow.
		}
		for j := range m.Copies {
			r.hide(&m.Copies[j].Error)
		}
	}
	return out, nil
}

// mirrorsInImage returns a row for each topic that the client may see, under its stored name and without progress.
func mirrorsInImage(r request, q report.MirrorsQuery) []report.Mirror {
	image := r.from.Image()
	selects := q.Selects(q.Topics)
	rows := []report.Mirror{}
	for id, state := range image.Mirrors().Topics() {
		t := image.Topic(id)
		// A topic that is or was restored from a recovery point has a mirror's state too. It is listed only if another cluster has fenced
		// it.
		if t == nil || state.IsDeletedCopy() || state.Restore != nil && state.State != mirror.Fenced {
			continue
		}
		if !selects(t.Name) || cmp.Or(q.Link, state.Link) != state.Link || !r.Access.Allows(acl.Describe, acl.Topic, t.Name) {
			continue
		}
		row := report.NewMirror(t.Name, id.String(), len(t.Partitions), state)
		if link := image.Mirrors().Link(state.Link); link != nil {
			row.SourceClusterID = link.SourceClusterID
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b report.Mirror) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}

// addProgress completes rows with the instances' parts. Of two that copy one partition, the one with the later contact counts.
func addProgress(rows, parts []report.Mirror, links []report.MirrorLink) {
	byName := make(map[string]*report.Mirror, len(rows))
	for i := range rows {
		byName[rows[i].Name] = &rows[i]
	}
	for _, part := range parts {
		row := byName[part.Name]
		if row == nil || row.TopicID != part.TopicID {
			continue
		}
		for _, c := range part.Copies {
			if c.Number >= 0 && int(c.Number) < len(row.Copies) && c.ContactMs >= row.Copies[c.Number].ContactMs {
				c.Partition = row.Copies[c.Number].Partition
				row.Copies[c.Number] = c
			}
		}
	}
	failing := lists.Index(links, func(l report.MirrorLink) (string, bool) { return l.Name, l.Error != "" })
	for _, row := range rows {
		for i, c := range row.Copies {
			// A paused mirror fetches nothing, so only its link notices that the source is gone.
			if failing[row.Link] && row.State == mirror.Paused && c.SourceEnd >= 0 {
				row.Copies[i].Outdated = true
			}
		}
	}
	needsACL := lists.Index(links, func(l report.MirrorLink) (string, bool) { return l.Name, l.ContactMs > 0 && !l.SourceIsChancery })
	for _, row := range byName {
		row.NeedsACL = needsACL[row.Link] && row.IsMirror()
	}
	for _, link := range links {
		for _, e := range link.Endings {
			if row := byName[e.Topic]; row != nil && row.Link == link.Name {
				row.WaitsFor = e.WaitsFor
				row.SourceGrewBy = e.SourceGrewBy
			}
		}
	}
}

// mirrorComparisons makes report.MirrorComparisons, with one row for each partition. Only a query that names a link and no positions may
// have several topics.
func mirrorComparisons(ctx context.Context, r request, q report.ComparisonQuery) (out report.Result[report.Comparison], err error) {
	most := 1
	if q.Link != "" && len(q.Positions) == 0 {
		most = report.MaxComparedTopics
	}
	if err := checkAllCompared(r, q, acl.Describe, most); err != nil {
		return out, err
	}
	out, err = fromCopiers(ctx, r, report.MirrorComparisons, q)
	order := func(a, b report.Comparison) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	slices.SortStableFunc(out.Rows, order)
	out.Rows = slices.CompactFunc(out.Rows, func(a, b report.Comparison) bool { return order(a, b) == 0 })
	for i := range out.Rows {
		r.hide(&out.Rows[i].Error)
		out.Rows[i].Unrelated = r.Tenant.CutFromText(out.Rows[i].Unrelated)
	}
	return out, err
}

// mirrorChecks makes report.MirrorChecks for one topic, with one row for each partition. Unlike a comparison, it needs Read permission.
func mirrorChecks(ctx context.Context, r request, q report.ComparisonQuery) (out report.Result[report.Check], err error) {
	if err := checkAllCompared(r, q, acl.Read, 1); err != nil {
		return out, err
	}
	out, err = fromCopiers(ctx, r, report.MirrorChecks, q)
	slices.SortStableFunc(out.Rows, func(a, b report.Check) int { return cmp.Compare(a.Partition, b.Partition) })
	out.Rows = slices.CompactFunc(out.Rows, func(a, b report.Check) bool { return a.Partition == b.Partition })
	for i := range out.Rows {
		r.hide(&out.Rows[i].Error)
	}
	return out, err
}

// checkAllCompared checks the query of a report that compares topics with a source.
func checkAllCompared(r request, q report.ComparisonQuery, right acl.Operation, most int) error {
	if n := len(q.Topics); n == 0 || n > most {
		return errcode.InvalidRequest.Errorf("This report is about at least one topic and at most %d, but the query names %d.", most, n)
	}
	for _, name := range q.Topics {
		if err := checkCompared(r, q, right, name); err != nil {
			return err
		}
	}
	return nil
}

// checkCompared checks that the client has a right on a topic, and that a link leads to the topic: the query's link, or else the topic's
// own.
func checkCompared(r request, q report.ComparisonQuery, right acl.Operation, name string) error {
	image := r.from.Image()
	if r.Access.Denies(right, acl.Topic, name) {
		return errcode.TopicAuthorizationFailed.Errorf("This report needs %s permission on the topic.", right)
	}
	t := image.TopicByName(name)
	if t == nil {
		return errcode.UnknownTopicOrPartition.Errorf("The topic '%s' does not exist.", r.Tenant.Cut(name))
	}
	link := q.Link
	if link != "" {
		if err := r.needOperator(); err != nil {
			return err
		}
	} else if state := image.Mirrors().Topic(t.ID); state != nil {
		link = state.Link
	}
	switch l := image.Mirrors().Link(link); {
	case link == "":
		return errcode.InvalidRequest.Errorf("Topic '%s' is not a mirror.", r.Tenant.Cut(name))
	case l == nil:
		return errcode.ResourceNotFound.Errorf("There is no link %.100q.", link)
	case l.Prefix != tenant.PrefixOf(name) && l.TenantOf(name) == "": // The name may have been given to a link into another tenant since.
		return errcode.InvalidRequest.Errorf("Link %s does not lead to topic '%s'.", link, r.Tenant.Cut(name))
	}
	return nil
}

// fromCopiers gathers a report in which each instance compares the partitions that it copies.
func fromCopiers[Q report.Querier, T any](ctx context.Context, r request, kind report.Kind[Q, T], q Q) (report.Result[T], error) {
	out := fromInstances(ctx, r, kind, q)
	if slices.Contains(out.Missing, report.NoMirroringInstance) {
		return out, noInstance()
	}
	for i := range out.Missing {
		r.hide(&out.Missing[i])
	}
	if !r.isOperator() {
		out.Unanswered = nil
	}
	return out, nil
}

func noInstance() error {
	return errcode.BrokerNotAvailable.Errorf("The source cannot be asked, because %s. Start one with `chancery mirroring`.", report.NoMirroringInstance)
}
