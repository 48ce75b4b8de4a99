package console

import (
	"encoding/json"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

func (r *request) resetPage() (name string, p *page) {
	name = groupName(r.PathValue("group"))
	return name, &page{Template: "reset", Title: "Reset offsets", Data: fields{"Name": name, "Forms": kafkaadmin.PositionForms}}
}

func previewReset(r *request) (*page, error) {
	name, p := r.resetPage()
	if r.FormValue("to") == "" {
		return p, nil
	}
	p.Data["Reading"] = kafkaadmin.TimeReading(r.FormValue("to"), r.now.UTC())
	var plan kafkaadmin.ResetPlan
	plan, p.Problem = r.planReset(name)
	if p.Problem == nil {
		return p, r.showPlan(p, plan, targetsOf(plan))
	}
	return p, nil
}

func (r *request) planReset(name string) (plan kafkaadmin.ResetPlan, err error) {
	reset := kafkaadmin.Reset{Group: name}
	reset.To, err = kafkaadmin.ParsePosition(r.FormValue("to"), r.now.UTC())
	if err != nil {
		return plan, err
	}
	topics, err := lists.Try(strings.Fields(r.FormValue("topics")), func(text string) (string, error) { return r.resolve(tenantname.Topic, text) })
	if err != nil {
		return plan, asBadInput(err)
	}
	reset.Topics, err = lists.Try(topics, kafkaadmin.ParseSelection)
	if err != nil {
		return plan, err
	}
	return r.admin.PlanReset(r.Context(), reset)
}

// targetsOf pins a plan's offsets, so that what is applied is what was previewed even though "end" and "-1h" move.
func targetsOf(plan kafkaadmin.ResetPlan) kafkaadmin.SavedOffsets {
	targets := kafkaadmin.SavedOffsets{Group: plan.Group, Type: plan.Type}
	for _, c := range plan.Changes {
		targets.Offsets = append(targets.Offsets, kafkaadmin.SavedOffset{TopicPartition: c.TopicPartition, Offset: c.New})
	}
	return targets
}

// showPlan puts a plan on the page, with the offsets that its button will write.
func (r *request) showPlan(p *page, plan kafkaadmin.ResetPlan, next kafkaadmin.SavedOffsets) error {
	var total kafkaadmin.OffsetChange
	for _, c := range plan.Changes {
		total.Replayed += c.Replayed
		total.Skipped += c.Skipped
	}
	offsets, err := json.Marshal(next)
	p.Data["Plan"] = plan
	p.Data["Total"] = total
	p.Data["Offsets"] = string(offsets)
	p.Data["Table"] = paginate(r, plan.Changes, nil)
	return err
}

// applyReset writes the posted offsets and offers the replaced ones: undoing is the same request.
func applyReset(r *request) (*page, error) {
	name, p := r.resetPage()
	posted := []byte(r.PostFormValue("offsets"))
	var offsets kafkaadmin.SavedOffsets
	if err := json.Unmarshal(posted, &offsets); err != nil {
		return nil, badInput("The form has no valid offsets. Preview the reset again.")
	}
	if r.PostForm.Has("download") {
		return &page{fileName: "offsets.json", file: posted}, nil
	}
	offsets.Group = name
	plan, err := r.admin.PlanRestore(r.Context(), offsets)
	if err == nil {
		err = r.admin.ApplyReset(r.Context(), plan)
	}
	if r.PostForm.Has("undo") {
		return r.done(err, groupPath(name), "Restored the previous offsets of %s.", r.shown(name))
	}
	applied, err := r.done(err, "", "Reset the offsets of %s in %s.", r.shown(name), plural(len(plan.Changes), "partition"))
	if err != nil {
		return nil, err
	}
	p.Notice = applied.Notice
	p.Data["Applied"] = true
	return p, r.showPlan(p, plan, plan.Saved())
}
