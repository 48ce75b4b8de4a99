package console

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

func groups(r *request) (*page, error) {
	result, err := report.Lag.Get(r.Context(), r.kafka, report.LagQuery{Topics: r.Form["topic"], NotBegun: true})
	if err != nil {
		return nil, err
	}
	type row = report.GroupLag
	result.Rows = slices.DeleteFunc(result.Rows, func(g row) bool { return kafkaadmin.Unlisted(g.Group, r.FormValue("q")) })
	rows := matching(r, result.Rows, func(g row) string { return g.Group + " " + g.State })
	byName := byShownName(r, func(g row) string { return g.Group })
	slices.SortFunc(rows, func(a, b row) int {
		if lag := cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(b.Records, a.Records), cmp.Compare(b.NotBegunRecords, a.NotBegunRecords)); lag != 0 {
			return lag
		}
		return byName(a, b)
	})
	return &page{Template: "groups", Title: "Groups", Data: fields{"Result": result, "UnknownLag": unknownLagOf(rows), "Table": paginate(r, rows, orders[row]{
		"name":    byName,
		"state":   by(func(g row) string { return g.State }),
		"members": by(func(g row) int { return g.Members }),
		"lag":     by(func(g row) int64 { return g.Records }),
		"behind":  by(func(g row) float64 { return g.Seconds }),
	})}}, nil
}

func unknownLagOf(groups []report.GroupLag) []string {
	return kafkaadmin.UnknownLagNote(slices.ContainsFunc(groups, func(g report.GroupLag) bool { return g.Unknown > 0 }))
}

func group(r *request) (*page, error) {
	name := groupName(r.PathValue("group"))
	diagnosis := r.loadDiagnosis(sideTimeout, diagnose.Options{Groups: []string{name}})
	history := loadReport(r, report.LagHistory, report.GroupQuery{Groups: []string{name}})
	g, err := r.admin.Group(r.Context(), name)
	if err != nil && g.Type == "" {
		return nil, err
	}
	p := &page{Template: "group", Title: clip(r.shown(name), 300), Data: fields{"Group": g, "Err": err, "Diagnosis": diagnosis, "May": r.groupRights(name)}}
	blocked := g.BlockedTopics()
	p.Data["Blockers"] = r.loadBlockers(blocked...)
	p.Data["Blocked"] = len(blocked) > 0
	p.Data["UnknownLag"] = kafkaadmin.UnknownLagNote(g.LacksLag())
	p.Data["Clients"] = lists.Index(g.Members, func(m kafkaadmin.Member) (string, string) { return m.ID, m.ClientID })
	type row = kafkaadmin.GroupOffset
	switch tab := r.FormValue("tab"); {
	case tab == "members":
		p.Data["Members"] = paginate(r, g.Members, nil)
	case tab == "queue" && g.Type == kafkaadmin.ShareGroup:
		r.addQueue(p, name)
	default:
		slices.SortStableFunc(g.Offsets, byShownName(r, func(o row) string { return o.Topic }))
		p.Data["Offsets"] = paginate(r, g.Offsets, orders[row]{
			"lag":    by(func(o row) float64 { return number(o.Lag) }),
			"behind": by(func(o row) float64 { return number(o.LagSeconds) }),
		})
	}
	r.loading.Wait()
	p.Data["History"] = history
	p.Data["Plots"] = plotLag(history.Value.Rows, g, r.now)
	return p, nil
}

func deleteGroup(r *request) (*page, error) {
	name := groupName(r.PathValue("group"))
	if err := r.precheck(func() error { return r.admin.CheckGroupDeletion(r.Context(), name) }); err != nil {
		return nil, err
	}
	const consequence = "This deletes the group's offsets. Consumers that return start where their auto.offset.reset says."
	cost := func() kafkaadmin.Cost { return r.admin.OffsetsCost(r.Context(), []string{name}) }
	return r.confirmCost(confirmation{"Delete group", name, consequence, "delete", groupPath(name)}, cost, func() (*page, error) {
		_, err := r.admin.DeleteGroups(r.Context(), name)
		return r.done(err, "/groups", "Deleted group %s.", r.shown(name))
	})
}
