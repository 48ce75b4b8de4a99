package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the pages of recovery points, which are earlier states of the cluster in the bucket. They list the topics that can be
// restored from those. The console restores nothing itself, and shows the command for that.

// restorable returns the topics in the recovery points. It fails with PolicyViolation if those are off. Without a tiering instance it
// returns an empty result that says so, and the page is still shown.
func (r *request) restorable(ctx context.Context, q report.TopicsQuery) (report.Result[report.RestorableTopic], error) {
	result, err := report.Restorable.Get(ctx, r.kafka, q)
	if errcode.Of(err) == errcode.BrokerNotAvailable {
		return report.Lacking[report.RestorableTopic](report.NoTieringInstance), nil
	}
	return result, err
}

func recoveryPoints(r *request) (*page, error) {
	data := fields{}
	result, err := r.restorable(r.Context(), report.TopicsQuery{})
	if err != nil && errcode.Of(err) != errcode.PolicyViolation { // That one says that points are off.
		return nil, err
	}
	// Only the operator may see the state of the points.
	if state, err := report.Recovery.Get(r.Context(), r.kafka, report.Query{}); err == nil && len(state.Rows) > 0 {
		data["State"] = &state.Rows[0]
		// Points refer to remote segments, which have a check of their own.
		tiers := loadReport(r, report.Tiering, report.TopicsQuery{})
		r.loading.Wait()
		data["Tiers"] = tiers
		data["Faulty"] = report.SummarizeChecks(tiers.Value.Rows).Faulty
	}
	report.LinkRestores(result.Rows)
	type row = report.RestorableTopic
	rows := matching(r, result.Rows, func(t row) string { return t.Topic })
	slices.SortStableFunc(rows, byShownName(r, func(t row) string { return t.Topic }))
	existing := lists.Filter(rows, func(t row) bool { return t.State == report.TopicExists || t.IsBack() })
	deleted := lists.Filter(rows, func(t row) bool { return t.State != report.TopicExists && !t.IsBack() })
	slices.SortStableFunc(deleted, func(a, b row) int { return cmp.Or(cmp.Compare(b.State, a.State), b.To.Compare(a.To)) }) // Work in progress comes first.
	rows = deleted
	if r.FormValue("existing") != "" {
		rows = existing
	}
	data["Off"] = err != nil
	data["Result"] = result
	data["Table"] = paginate(r, rows, nil)
	data["Deleted"] = len(deleted)
	// A topic that is back under its name also has the row of its former id.
	data["Existing"] = len(lists.Filter(existing, func(t row) bool { return t.State == report.TopicExists }))
	data["Orphans"] = r.orphans(deleted...)
	return &page{Template: "recovery", Title: "Recovery", Data: data}, nil
}

// orphans returns the ids of the deleted topics whose tenants are deleted too; none if the user may not list the tenants.
func (r *request) orphans(topics ...report.RestorableTopic) map[string]bool {
	ofTenants := lists.Filter(topics, func(t report.RestorableTopic) bool {
		return t.State != report.TopicExists && tenant.PrefixOf(t.Topic) != ""
	})
	if r.tenant != "" || len(ofTenants) == 0 {
		return nil
	}
	tenants, err := report.Tenants.Get(r.Context(), r.kafka, report.TenantQuery{})
	if err != nil {
		return nil
	}
	exists := lists.Index(tenants.Rows, func(t report.Tenant) (tenant.Prefix, bool) { return tenant.Prefix(t.Configs[tenant.PrefixKey]), true })
	return lists.Index(ofTenants, func(t report.RestorableTopic) (string, bool) { return t.TopicID, !exists[tenant.PrefixOf(t.Topic)] })
}

// pointTime has the milliseconds, without which the time would select the recovery point before.
func pointTime(t time.Time) string { return t.UTC().Format(time.DateTime + ".000") }

func (r *request) topicExists(name string) bool {
	found, _ := r.admin.Topics(r.Context(), name) // The command says so too if the name is taken.
	return len(found) > 0
}

// restoredName returns a free name for a topic that cannot have its old one.
func (r *request) restoredName(old string) string {
	name := old + "-restored"
	for n := 2; r.topicExists(name); n++ {
		name = fmt.Sprintf("%s-restored-%d", old, n)
	}
	return name
}

// restorableTopic is the page of one topic, with the commands that restore it. It selects the topic by its id too, because several
// deleted topics may have had one name.
func restorableTopic(r *request) (*page, error) {
	name := r.FormValue("name")
	result, err := r.restorable(r.Context(), report.TopicsQuery{Topics: []string{name}})
	if err != nil {
		return nil, err
	}
	t, found := lists.Find(result.Rows, func(t report.RestorableTopic) bool {
		return t.TopicID == r.FormValue("id") && !t.To.IsZero() && t.State != report.TopicPurging
	})
	switch {
	case !found && len(result.Missing) > 0:
		return nil, refuse(http.StatusServiceUnavailable, "%s.", strings.Join(result.Missing, "; "))
	case !found:
		return nil, refuse(http.StatusNotFound, "No recovery point has this topic %.300q.", r.shown(name))
	}
	taken := r.topicExists(name)
	orphan := r.orphans(t)[t.TopicID]
	// No topic's name needs quotes in a shell, but one may begin with a hyphen.
	shown := r.shown(t.Topic)
	command := "chancery topics restore --at " + t.To.UTC().Format("2006-01-02T15:04:05.000Z")
	switch {
	case orphan: // No new topic may have the prefix of a deleted tenant.
		command += " --as=" + r.restoredName(tenant.PrefixOf(name).Cut(name))
	case taken:
		command += " --as=" + r.shown(r.restoredName(name))
	}
	return &page{Template: "restorable", Title: "Restore " + shown, Data: fields{
		"Topic": t, "Lacks": kafkaadmin.NotRestored(t.To), "Taken": taken, "Orphan": orphan, "Preview": command + " -- " + shown, "Execute": command + " --execute -- " + shown,
	}}, nil
}
