package reports

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on what a cluster link finds at its source. In each round of a link, a mirroring instance reads the source, and
// finds the topics, tenants and rights that the link selects. linkRounds reports the last round of existing links, and linkCheck a trial
// round of a proposed one.

// withoutLogin takes out the users who have a password. Instances get no credentials with the metadata, so they list every user.
func withoutLogin(image metadata.Reader, link *mirror.Link, users []string) []string {
	return slices.DeleteFunc(users, func(user string) bool { return image.HasScramUser(link.Prefix.Add(user)) })
}

// compareUsers fills in a link's UsersOnlyHere, who have a password here but none at the source, and UsersWithoutLogin, who are known at
// the source but have no password here. It consumes row.SourceUsers, which the instance has reported.
func compareUsers(image metadata.Reader, row *report.MirrorLink) {
	if row.SourceUsers != nil {
		matcher, _ := row.ACLs.Compile() // The controller has checked it.
		isSelected := func(user string) bool {
			selected, _ := matcher.Selects(context.Background(), principal.User(user))
			return selected
		}
		// The link concerns the users whose ACLs it copies. If it leads into a tenant, it concerns all users of that tenant.
		isOfLink := func(user string) bool { return isSelected(user) || row.Prefix != "" }
		// A tenant needs a super user wherever it is. Unless its rights follow, that one is not meant to be at the source.
		isOwnAdmin := func(user string) bool {
			return !isSelected(user) && image.Tenants().IsSuperUser(principal.User(row.Prefix.Add(user)), "")
		}
		there := lists.Index(*row.SourceUsers, func(user string) (string, bool) { return user, true })
		for id := range image.ScramCredentials() {
			if user := row.Prefix.Cut(id.User); tenant.PrefixOf(id.User) == row.Prefix && !there[user] && isOfLink(user) && !isOwnAdmin(user) {
				row.UsersOnlyHere = append(row.UsersOnlyHere, user)
			}
		}
		row.UsersOnlyHere = lists.Distinct(row.UsersOnlyHere)
		row.UsersWithoutLogin = lists.Distinct(append(row.UsersWithoutLogin, lists.Filter(*row.SourceUsers, isOfLink)...))
		row.SourceUsers = nil
	}
	row.UsersWithoutLogin = withoutLogin(image, &row.Link, row.UsersWithoutLogin)
}

// tryLink has one instance connect to the source of a proposed link.
func tryLink[T any](
	ctx context.Context, r request, kind report.Kind[report.ProposedLinkQuery, T], q report.ProposedLinkQuery,
) (out report.Result[T], _ error) {
	link := q.ProposedLink
	if err := r.MayChangeLink(link); err != nil {
		return out, err
	}
	if link == nil {
		return out, errcode.InvalidRequest.Errorf("This report needs a proposed link.")
	}
	// The cluster determines the next three fields, so the client's values are ignored.
	link.Prefix = ""
	link.SourceClusterID = ""
	old := r.from.Image().Mirrors().Link(link.Name)
	link.OnlyOwn = old == nil || old.OnlyOwn
	if err := link.Check(); err != nil {
		return out, err
	}
	if link.Tenant != "" {
		t := r.from.Image().Tenants().Named(link.Tenant)
		if t == nil {
			return out, errcode.ResourceNotFound.Errorf("There is no tenant %.100q.", link.Tenant)
		}
		link.Prefix = t.Prefix
	}
	out, found := reportrpc.AskOne(ctx, r.from, mtls.Mirroring, kind, q)
	if !found {
		return out, noInstance()
	}
	return out, nil
}

// linkCheck makes report.LinkCheck: one round of a proposed link that changes nothing.
func linkCheck(ctx context.Context, r request, q report.ProposedLinkQuery) (report.Result[report.Round], error) {
	out, err := tryLink(ctx, r, report.LinkCheck, q)
	for i := range out.Rows {
		row := &out.Rows[i]
		link := q.ProposedLink
		row.UsersWithoutLogin = withoutLogin(r.from.Image(), link, row.UsersWithoutLogin)
		if (len(link.ACLs.Include) > 0 || link.CopiesTenants()) && configdef.AuthorizerClassName.Of(metadata.Configs(r.from.Image(), r.from.Node)) == "" {
			const why = "this cluster has no authorizer.class.name, so it would not enforce them"
			row.Skipped = append(row.Skipped, report.Skipped{Kind: report.SkippedFeature, Name: "ACLs", Reason: why})
		}
	}
	return out, err
}

// linkRounds makes report.LinkRounds. A client other than the operator gets only the links of mirrors that it may see, and only the topics
// that it may describe.
func linkRounds(ctx context.Context, r request, q report.MirrorsQuery) (report.Result[report.Round], error) {
	out := report.Result[report.Round]{Rows: []report.Round{}}
	seen := map[string]bool{}
	for _, m := range mirrorsInImage(r, q) {
		seen[m.Link] = true
	}
	links := slices.DeleteFunc(r.from.Image().Mirrors().Links(), func(l *mirror.Link) bool {
		return cmp.Or(q.Link, l.Name) != l.Name || !seen[l.Name] && !r.isOperator()
	})
	if len(links) == 0 {
		return out, nil
	}
	parts := fromInstances(ctx, r, report.LinkRounds, q)
	for _, link := range links {
		row := report.Round{Link: link.Name, AgeMs: -1, Error: strings.Join(parts.Missing, "; ")}
		for _, part := range parts.Rows { // Two instances answer while a link moves between them.
			if part.Link == link.Name && (row.AgeMs < 0 || part.AgeMs >= 0 && part.AgeMs < row.AgeMs) {
				row = part
			}
		}
		r.hide(&row.Error)
		if !r.isOperator() {
			row.Tenants = nil
			row.Shared = nil
		}
		row.Topics = keep(row.Topics, func(t *report.SourceTopic) bool {
			r.hide(&t.Skipped)
			t.Topic = link.Prefix.Add(t.Topic)
			return r.reveal(acl.Describe, acl.Topic, &t.Topic)
		})
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

// revocations makes report.Revocations. After this cluster has taken over from a link's source, the former source may become a mirror of
// this one. It asks which of the ACLs that the link once copied have been deleted here since, so that it does not go on granting them.
func revocations(_ context.Context, r request, _ report.Query) (report.Result[report.Revoked], error) {
	out := report.Result[report.Revoked]{Rows: []report.Revoked{}}
	image := r.from.Image()
	// By link, tookOver is true if one of its mirrors has become writable, and oldest is its oldest mirror that has not.
	tookOver := map[string]bool{}
	oldest := map[string]*mirror.Topic{}
	for id, state := range image.Mirrors().Topics() {
		if t := image.Topic(id); t != nil && tenant.PrefixOf(t.Name) != r.Tenant {
			continue // A tenant that is copied whole changes sides by itself.
		}
		tookOver[state.Link] = tookOver[state.Link] || !state.IsReadOnly()
		if first := oldest[state.Link]; state.IsReadOnly() && !state.SourceIsDeleted() && (first == nil || state.BeganMs < first.BeganMs) {
			oldest[state.Link] = &mirror.Topic{Link: state.Link, State: state.State, BeganMs: state.BeganMs}
		}
	}
	for _, link := range image.Mirrors().Links() {
		if link.Prefix != r.Tenant || !tookOver[link.Name] {
			continue
		}
		row := report.Revoked{SourceClusterID: link.SourceClusterID, Taken: map[string]string{}, OldestMirror: oldest[link.Name]}
		// The link's ledger lists what it has copied. An ALLOW in it that the image lacks has been revoked, unless it was still being
		// created.
		for key, value := range metadata.LedgerOf(image, link.Name).Entries() {
			b, isACL := mirror.ParseACLKey(key)
			key = link.Prefix.CutFromText(key)
			switch {
			case !isACL || image.ACLIndex().Contains(b):
				row.Taken[key] = value
			case b.Permission == acl.Allow && value != mirror.ACLCreating:
				b.Principal = link.Prefix.CutFromPrincipal(b.Principal)
				row.ACLs = append(row.ACLs, mirror.ACLKey(b))
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}
