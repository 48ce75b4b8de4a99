package console

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file has the page that resets a group's offsets: a preview, the change, and its undo. The forms carry the plan that they have
// shown, with the offsets to write and those that they replace. So the undo works on any gateway, and sending a form twice cannot overwrite the offsets that the undo
// restores.

// resetRoute is the address of all those forms.
const resetRoute = "/groups/{group}/reset"

func (r *request) resetPage() (name string, p *page) {
	name = groupName(r.PathValue("group"))
	_, hasUndo := r.lastUndo(name)
	return name, &page{Template: "reset", Title: "Reset offsets", Data: fields{"Name": name, "Forms": kafkaadmin.PositionForms, "HasUndo": hasUndo}}
}

func previewReset(r *request) (*page, error) {
	name, p := r.resetPage()
	if previous, ok := r.lastUndo(name); ok && r.Form.Has("back") {
		plan, err := r.admin.PlanRestore(r.Context(), previous.Offsets)
		if topic := plan.Recreated(previous.TopicIDs); topic != "" {
			err = r.errRecreated(topic)
		}
		return r.showPreview(p, plan, err)
	}
	if r.FormValue("to") == "" {
		return p, nil
	}
	p.Data["Reading"] = kafkaadmin.TimeReading(r.FormValue("to"), r.now.UTC())
	plan, err := r.planReset(name)
	return r.showPreview(p, plan, err)
}

func (r *request) planReset(name string) (plan kafkaadmin.ResetPlan, err error) {
	reset := kafkaadmin.Reset{Group: name}
	reset.To, err = kafkaadmin.ParsePosition(r.FormValue("to"), r.now.UTC())
	if err != nil {
		return plan, err
	}
	reset.Topics, err = kafkaadmin.ParseSelections(r.FormValue("topics"))
	if err != nil {
		return plan, err
	}
	for i, s := range reset.Topics {
		reset.Topics[i].Topic, err = r.resolve(tenantname.Topic, s.Topic)
		if err != nil {
			return plan, asBadInput(err)
		}
	}
	return r.admin.PlanReset(r.Context(), reset)
}

func (r *request) showPreview(p *page, plan kafkaadmin.ResetPlan, err error) (*page, error) {
	if err != nil {
		p.Problem = err
		return p, nil //nolint:nilerr // The page shows it, below the fields.
	}
	if refused := r.admin.PrecheckReset(r.Context(), plan).Refusal; refused != nil {
		p.Problem = refused
		p.Data["Refused"] = true
	}
	p.Data["Idle"] = plan.Idle()
	return r.showPlan(p, plan), nil
}

// showPlan puts a plan on the page. Its offsets are pinned, so that what is applied is what was previewed even though "end" and "-1h" move.
func (r *request) showPlan(p *page, plan kafkaadmin.ResetPlan) *page {
	var total kafkaadmin.OffsetChange
	for _, c := range plan.Changes {
		total.Replayed += c.Replayed
		total.Skipped += c.Skipped
		total.AtMost = total.AtMost || c.AtMost
	}
	p.Data["Plan"] = plan
	p.Data["Total"] = total
	p.Data["Table"] = paginate(r, plan.Changes, nil)
	return p
}

// postedPlan returns the plan that the form has shown.
func (r *request) postedPlan(name string) (kafkaadmin.ResetPlan, error) {
	plan, ok := kafkaadmin.UnpackPlan(name, r.PostFormValue("plan"))
	if !ok {
		return plan, badInput("The form has no valid offsets. Preview the reset again.")
	}
	return plan, nil
}

func (r *request) showApplied(p *page, shown kafkaadmin.ResetPlan) (*page, error) {
	p.Data["Applied"] = true
	return r.showPlan(p, shown), nil
}

func (r *request) errRecreated(topic string) error {
	return refuse(http.StatusConflict, "Nothing was changed: topic %s was deleted and created again, so those offsets mean other records now.", r.shown(topic))
}

// repeatedReset answers a reset that was sent before. The page still offers to go back to the offsets that the first one has replaced.
func (r *request) repeatedReset(warning string) (*page, error) {
	name, p := r.resetPage()
	shown, err := r.postedPlan(name)
	if err != nil {
		return nil, err
	}
	p.Warning = warning
	p.Data["Repeated"] = true
	return r.showApplied(p, shown)
}

// applyReset handles the page's buttons: preview again, download the previous offsets, undo, or apply. It applies only what the preview
// has shown. If the fields or the group have changed since, it shows a new preview instead.
func applyReset(r *request) (*page, error) {
	name, p := r.resetPage()
	edited := func(field string) bool {
		return strings.TrimSpace(r.PostFormValue(field)) != strings.TrimSpace(r.PostFormValue("previewed-"+field))
	}
	if r.PostForm.Has("preview") || edited("to") || edited("topics") {
		again := &page{redirect: r.with("to", r.PostFormValue("to"), "topics", r.PostFormValue("topics"))}
		if !r.PostForm.Has("preview") {
			again.Warning = "Nothing was changed, because the fields were edited after the preview. This is the new preview."
		}
		return again, nil
	}
	shown, err := r.postedPlan(name)
	switch {
	case err != nil:
		return nil, err
	case r.PostForm.Has("download"):
		file, err := json.Marshal(shown.Saved())
		return &page{fileName: "offsets.json", file: file}, err
	case r.PostForm.Has("undo"):
		return r.undoReset(p, shown)
	}
	plan, err := r.admin.PlanRestore(r.Context(), shown.Targets())
	switch topic := plan.Recreated(shown.TopicIDs()); {
	case err != nil:
		return nil, err
	case topic != "":
		return r.showPreview(p, plan, r.errRecreated(topic))
	case plan.Idle() && !shown.Idle():
		return r.repeatedReset("The group has these offsets already, so nothing was changed.")
	case plan.Idle():
		return r.unchanged(groupPath(name))
	case !plan.Repeats(shown):
		p.Problem = refuse(http.StatusConflict, "Nothing was changed, because the group or its topics have changed since the preview. This is the new preview.")
		return r.showPreview(p, plan, nil)
	case plan.Blocked() != nil:
		p.Problem = plan.Blocked()
		return r.showPreview(p, plan, nil)
	}
	r.keepUndo(plan)
	applied, err := r.done(r.admin.ApplyReset(r.Context(), plan), "", "Reset the offsets of %s in %s.", r.shown(name), plural(len(plan.Changes), "partition"))
	if err != nil { // Some partitions may have their new offsets.
		p.Problem = err
		p.Data["Repeated"] = true
	} else {
		p.Notice = applied.Notice
	}
	return r.showApplied(p, plan)
}

// undoReset makes the checks of applyReset: the topics must be the same, and the group must stand where the reset has left it.
func (r *request) undoReset(p *page, shown kafkaadmin.ResetPlan) (*page, error) {
	plan, err := r.admin.PlanRestore(r.Context(), shown.Saved())
	switch topic := plan.Recreated(shown.TopicIDs()); {
	case err != nil:
	case shown.Irreversible() != "":
		err = refuse(http.StatusConflict, "Nothing was changed. %s", shown.Irreversible())
	case topic != "":
		return r.showPreview(p, plan, r.errRecreated(topic))
	case plan.Idle():
		return r.unchanged(groupPath(shown.Group))
	case !plan.Undoes(shown):
		p.Problem = refuse(http.StatusConflict, "Nothing was changed, because the group has moved on or was deleted since the reset. "+
			"This is the preview of a return to the previous offsets.")
		return r.showPreview(p, plan, nil)
	default:
		err = r.admin.ApplyReset(r.Context(), plan)
	}
	if err != nil {
		p.Problem = err
		return r.showApplied(p, shown)
	}
	if _, ok := r.lastUndo(shown.Group); ok {
		r.clearCookie(undoCookie)
	}
	if slices.ContainsFunc(plan.Changes, func(c kafkaadmin.OffsetChange) bool { return c.Clamped }) {
		return r.done(nil, groupPath(shown.Group), "Some previous offsets of %s are no longer in the log, and became the nearest ones. The others are restored.", r.shown(shown.Group))
	}
	return r.done(nil, groupPath(shown.Group), "Restored the previous offsets of %s.", r.shown(shown.Group))
}

// undo is the way back from the browser's last reset, for a user who has left its page. It is kept in a cookie for a day, and the page
// "Reset offsets" offers it. A reset that is too large for the cookie can be taken back only with the file from the button "Save
// previous offsets".
type undo struct {
	Principal string
	Offsets   kafkaadmin.SavedOffsets
	TopicIDs  map[string]string
}

// maxUndoBytes keeps the headers within what proxies take. It is enough for about 200 partitions.
const maxUndoBytes = 1400

func (r *request) keepUndo(plan kafkaadmin.ResetPlan) {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestCompression) // The level is valid.
	err := json.NewEncoder(w).Encode(undo{r.principal, plan.Saved(), plan.TopicIDs()})
	if err != nil || w.Close() != nil || packed.Len() > maxUndoBytes || plan.Irreversible() != "" {
		r.clearCookie(undoCookie)
		return
	}
	_ = r.setCookie(undoCookie, packed.Bytes(), submissionLifetime) // Bytes can always be sealed.
}

func (r *request) lastUndo(group string) (last undo, ok bool) {
	var packed []byte
	ok = r.readCookie(undoCookie, &packed) && json.NewDecoder(flate.NewReader(bytes.NewReader(packed))).Decode(&last) == nil
	return last, ok && last.TopicIDs != nil && last.Principal == r.principal && last.Offsets.Group == group
}
