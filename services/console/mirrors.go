package console

import (
	"cmp"
	"math"
	"net/http"
	"net/url"
	"slices"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func mirrors(r *request) (*page, error) {
	data := fields{}
	all, gaps, err := r.admin.Mirrors(r.Context(), "")
	if err != nil {
		return nil, err
	}
	if r.tenant == "" {
		links := loadReport(r, report.Links, report.LinkQuery{})
		data["Links"] = links
		data["Standbys"], data["StandbyCount"], err = worstStandbys(r, links.Value.Rows, all)
		if err != nil {
			return nil, err
		}
	}
	type row = *kafkaadmin.Mirror
	rows := lists.Map(all, func(m kafkaadmin.Mirror) row { return &m })
	slices.SortStableFunc(rows, byShownName(r, func(m row) string { return m.Name }))
	data["Missing"] = append(gaps.Missing, kafkaadmin.UnknownLags(all)...)
	data["Count"] = len(all)
	data["Table"] = paginate(r, matching(r, rows, func(m row) string { return m.Name }), orders[row]{
		"lag":    by(func(m row) float64 { return number(m.LagRecords) }),
		"behind": by(func(m row) float64 { return number(m.LagSeconds) }),
	})
	return &page{Template: "mirrors", Title: "Mirrors", Data: data}, nil
}

// shownStandbys keeps the page short with thousands of tenants.
const shownStandbys = 20

// worstStandbys returns the tenants without a standby and those that are furthest behind, and how many tenants there are in all.
func worstStandbys(r *request, links []report.MirrorLink, mirrors []kafkaadmin.Mirror) ([]report.Standby, int, error) {
	rounds := r.admin.TenantRounds(r.Context(), links)
	if len(rounds) == 0 {
		return nil, 0, nil
	}
	tenants, err := r.admin.MirroredTenants(r.Context(), "", "")
	all := kafkaadmin.Standbys(rounds, tenants, mirrors)
	badness := func(s report.Standby) int64 {
		switch {
		case s.Problem != "":
			return math.MaxInt64
		case s.BehindMs < 0:
			return math.MaxInt64 - 1
		case s.Pending == "":
			return 0
		}
		return s.BehindMs
	}
	slices.SortStableFunc(all, func(a, b report.Standby) int { return cmp.Compare(badness(b), badness(a)) })
	return all[:min(len(all), shownStandbys)], len(all), err
}

func (r *request) mirror() (m *kafkaadmin.Mirror, missing []string, err error) {
	found, gaps, err := r.admin.Mirrors(r.Context(), "", r.PathValue("topic"))
	if err != nil {
		return nil, nil, err
	}
	if len(found) == 0 {
		return nil, nil, refuse(http.StatusNotFound, "Topic %.300q is not a mirror.", r.PathValue("topic"))
	}
	return &found[0], append(gaps.Missing, kafkaadmin.UnknownLags(found)...), nil
}

func mirrorPartitions(r *request) (*page, error) {
	m, missing, err := r.mirror()
	if err != nil {
		return nil, err
	}
	type row = *report.Copy
	rows := lists.Map(m.Copies, func(c report.Copy) row { return &c })
	table := paginate(r, rows, orders[row]{"lag": by(row.CurrentLag)})
	data := fields{"Mirror": m, "Missing": missing, "Table": table, "Stops": diagnose.Stops(m), "May": r.topicRights(m.Name)}
	if m.WithTenant {
		data["Owner"] = r.admin.TenantOf(r.Context(), tenant.PrefixOf(m.Name))
	}
	return &page{Template: "mirror", Title: r.shown(m.Name), Data: data}, nil
}

// changeMirror serves the changes that can be taken back. Those that end a mirror belong to the commands, with their previews.
func changeMirror(action mirror.Action, notice string) func(*request) (*page, error) {
	return func(r *request) (*page, error) {
		m, _, err := r.mirror()
		if err == nil && action == mirror.Pause && m.State == "paused" {
			return r.unchanged(mirrorPath(m.Name))
		}
		if err == nil {
			_, err = r.admin.ChangeMirrors(r.Context(), false, m.Change(action))
		}
		if err != nil {
			return nil, err
		}
		return &page{redirect: mirrorPath(m.Name), Notice: notice}, nil
	}
}

func mirrorPath(topic string) string { return "/mirrors/" + url.PathEscape(topic) }
