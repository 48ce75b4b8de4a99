package reports

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on recovery points, which are the cluster's backups in the object store: which topics can be restored, and what
// a restore would bring. Tiering instances read the points. The gateway adds the state of each topic from its image, and removes what the
// client may not see.

// restoredBackup makes report.RestoredBackup: one row if the metadata was restored from a backup, which says whether the operator has
// confirmed that.
func restoredBackup(_ context.Context, r request, _ report.Query) (out report.Result[report.BackupRestore], _ error) {
	image := r.from.Image()
	if stage := metadata.BackupStage(image); stage != "" && !metadata.RestoreStage(image).IsPending() {
		out.Rows = append(out.Rows, report.BackupRestore{Confirmed: !stage.IsPending()})
	}
	return out, nil
}

// restorable joins the points' topics with the restores and purges that tiering instances work on. The states are this gateway's,
// which has seen what its client has asked for.
func restorable(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.RestorableTopic], error) {
	out := reportrpc.Gather(ctx, r.from, mtls.Tiering, report.Restorable, q)
	image := r.from.Image()
	// The instance that writes the points adds a row without a topic.
	if !slices.ContainsFunc(out.Rows, func(t report.RestorableTopic) bool { return t.Topic == "" }) {
		if err := checkPointsAreKept(image); err != nil {
			return out, err
		}
		out.Missing = append(out.Missing, "no tiering instance has read the recovery points yet")
	}
	for id, state := range image.Mirrors().Topics() {
		if t := image.Topic(id); t != nil && state.Restore != nil && !state.Restore.Cluster {
			out.Rows = append(out.Rows, report.RestorableTopic{Topic: t.Name, TopicID: id.String()})
		}
	}
	out.Rows = merge(out.Rows, func(t *report.RestorableTopic) string { return t.TopicID + t.Topic }, func(into, from *report.RestorableTopic) {
		into.From = cmp.Or(into.From, from.From)
		into.To = cmp.Or(into.To, from.To)
		into.Percent = max(into.Percent, from.Percent)
		into.Failure = cmp.Or(into.Failure, from.Failure)
		into.Notes = append(into.Notes, from.Notes...)
		into.KeptUntil = cmp.Or(into.KeptUntil, from.KeptUntil)
		into.AwaitsUploads = into.AwaitsUploads || from.AwaitsUploads
	})
	selects := q.Selects(q.Topics)
	out.Rows = keep(out.Rows, func(t *report.RestorableTopic) bool {
		id, err := uuid.Parse(t.TopicID)
		state := image.Mirrors().Topic(id)
		switch {
		case err != nil || !selects(t.Topic):
			return false
		case metadata.IsPurged(image, t.Topic, id):
			t.State = report.TopicPurging
		case image.Topic(id) == nil:
			t.State = report.TopicDeleted
		case state.Restoring() != nil:
			t.State = report.TopicRestoring
		default:
			t.State = report.TopicExists
		}
		if state != nil && state.Restore != nil && !state.Restore.Cluster {
			t.Restore = &mirror.Restore{Point: state.Restore.Point, Topic: r.Tenant.Cut(state.Restore.Topic), Partial: state.Restore.Partial}
		}
		t.Failure = r.Tenant.CutFromText(t.Failure)
		t.Notes = keep(t.Notes, func(note *string) bool {
			*note = r.restoreNote(*note)
			return *note != ""
		})
		return r.reveal(acl.Describe, acl.Topic, &t.Topic)
	})
	slices.SortFunc(out.Rows, func(a, b report.RestorableTopic) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), a.To.Compare(b.To))
	})
	return out, nil
}

// checkPointsAreKept fails with PolicyViolation if recovery points are off, and with BrokerNotAvailable if nobody can tell. Only the
// tiering instances know, and one that was stopped is no longer registered.
func checkPointsAreKept(image metadata.Reader) error {
	keepsPoints := func(s *metadata.Service) bool { return s.Supports(metadata.KeepsPoints) }
	switch {
	case slices.ContainsFunc(image.Services(metadata.Tiering), keepsPoints):
		return nil
	case tieringOutage(image) == report.NoTieringInstance:
		return errcode.BrokerNotAvailable.Errorf("The recovery points are unknown, because %s. Start one.", report.NoTieringInstance)
	}
	return errcode.PolicyViolation.Errorf("The cluster keeps no recovery points: no tiering instance has recovery.points.enable=true.")
}

// restoreNote takes the name out of a note about a group that the client may not describe. It returns nothing for another
// tenant's group.
func (v Viewer) restoreNote(note string) string {
	rest := strings.TrimPrefix(note, report.GroupNote)
	if quoted, err := strconv.QuotedPrefix(rest); err == nil {
		group, _ := strconv.Unquote(quoted)
		if !v.Tenant.Owns(group) {
			return ""
		}
		if !v.reveal(acl.Describe, acl.Group, &group) {
			note = "a group" + rest[len(quoted):]
		}
	}
	return v.Tenant.CutFromText(note)
}

// restorePreview makes report.RestorePreview: what the restore of one topic would bring, or why it would fail.
func restorePreview(ctx context.Context, r request, q report.RestoreQuery) (out report.Result[report.TopicPreview], _ error) {
	if len(q.Topics) != 1 {
		return out, errcode.InvalidRequest.Errorf("This report needs one topic.")
	}
	if topic := q.Topics[0]; r.Access.Denies(acl.Read, acl.Topic, topic) {
		return out, errcode.TopicAuthorizationFailed.Errorf("A restore needs Read permission on topic %.249q.", r.Tenant.Cut(topic))
	}
	out, _ = reportrpc.AskOne(ctx, r.from, mtls.Tiering, report.RestorePreview, q)
	for i := range out.Rows {
		p := &out.Rows[i]
		p.Refusal = r.Tenant.CutFromText(p.Refusal)
		p.Damage = r.Tenant.CutFromText(p.Damage)
		p.NoRoom = r.tenantsRoom(q, p)
		if p.Doubt != "" && !r.isOperator() {
			p.Doubt = "a partition or a coordinator could not take part in its cut" // The reason may name another tenant's topic.
		}
	}
	return out, nil
}

// tenantsRoom says which limit of its tenant a restored topic would exceed; empty for none.
func (r request) tenantsRoom(q report.RestoreQuery, p *report.TopicPreview) string {
	if q.Restore == nil || p.Space == nil {
		return ""
	}
	name := r.Tenant.Add(q.Restore.Topic)
	if r.Access.Denies(acl.Create, acl.Topic, name) && r.needCluster(acl.Create) != nil {
		return "" // The restore will be refused, and the tenant's usage is not this client's business.
	}
	tally := r.from.Usage.Of(tenant.PrefixOf(name))
	needs := []struct {
		limit tenant.Limit
		bytes int64
	}{{tenant.LocalBytes, p.Space.LocalBytes * int64(p.Replicas)}, {tenant.RemoteBytes, p.Space.RemoteBytes}}
	for _, need := range needs {
		limit := tally.Limit(need.limit)
		if left := max(0, limit-tally.Used(need.limit)); limit > 0 && need.bytes > left {
			return fmt.Sprintf("the topic needs about %d bytes, and its tenant has %d left of %s=%d", need.bytes, left, need.limit.Key(), limit)
		}
	}
	return ""
}
