package console

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has what the handlers of forms share. One handler serves both the GET that shows a form and the POST that sends it, and
// passes the change to submit, edit or confirm as a function.

// submit shows a form, and runs change once it is posted. After a failure the form returns with what the user entered.
func (r *request) submit(form *page, change func() (*page, error)) (*page, error) {
	if !r.posted() {
		return form, nil
	}
	var next *page
	next, form.Problem = change()
	if form.Problem == nil {
		return next, nil
	}
	return form, nil
}

// The hidden fields in which a form says what it has shown.
const (
	wasField     = "was"
	subjectField = "subject-id"
)

// edit is submit for a form that opens with current values. If the form comes back unedited, nothing is written. Writing its values
// would fix inherited ones in place, or undo what somebody else has changed meanwhile.
func (r *request) edit(form *page, current url.Values, back string, change func() (*page, error)) (*page, error) {
	was := cmp.Or(r.PostFormValue(wasField), current.Encode())
	r.hidden.Set(wasField, was)
	if !r.posted() {
		maps.Copy(r.Form, current)
	}
	return r.submit(form, func() (*page, error) {
		entered := maps.Clone(r.PostForm)
		for _, name := range []string{formIDField, wasField, subjectField, "confirm"} {
			entered.Del(name)
		}
		if entered.Encode() == was {
			return r.unchanged(back)
		}
		return change()
	})
}

// unchanged ends a form that had nothing to do.
func (r *request) unchanged(next string) (*page, error) {
	return &page{redirect: next, Warning: "Nothing was changed, because the form asked for nothing new."}, nil
}

// pin ties a form to the id of the topic or tenant that it is about. It refuses the form if that was replaced by another of the same
// name since the form was shown.
func (r *request) pin(subject, id string) error {
	r.hidden.Set(subjectField, id)
	if shown := r.PostFormValue(subjectField); shown != "" && shown != id {
		return refuse(http.StatusConflict, "Nothing was changed: %s was deleted and created again after this form was opened.", subject)
	}
	return nil
}

// pinTopic is pin for a form that has only a topic's name. What else is wrong with the topic is left to the change.
func (r *request) pinTopic(name string) error {
	if found, _ := r.admin.Topics(r.Context(), name); len(found) > 0 {
		return r.pin("topic "+r.shown(name), found[0].ID)
	}
	return nil
}

// precheck runs a check before a form asks for a confirmation, and returns its refusal. Once the form is sent, the cluster decides.
func (r *request) precheck(check func() error) error {
	if r.posted() {
		return nil
	}
	if err := check(); !kafkaadmin.Unanswered(err) {
		return err
	}
	return nil
}

// mayAlterCluster is a check for precheck.
func (r *request) mayAlterCluster() error {
	if !r.clusterRights().Alter {
		return kerr.ClusterAuthorizationFailed
	}
	return nil
}

// confirmation describes a change that cannot be undone. The user has to type word.
type confirmation struct{ verb, subject, consequence, word, back string }

func (c confirmation) form(r *request) *page {
	data := fields{"Verb": c.verb, "Consequence": c.consequence, "Word": r.shown(c.word), "Back": c.back}
	return &page{Template: "confirm", Title: c.verb + " " + clip(r.shown(c.subject), 300), Data: data}
}

// confirmCost is confirm for a change that destroys records or offsets. The cost is measured only if the form is shown.
func (r *request) confirmCost(c confirmation, cost func() kafkaadmin.Cost, change func() (*page, error)) (*page, error) {
	p, err := r.confirm(c, change)
	if err == nil && p.Template == "confirm" {
		p.Data["Cost"] = cost()
	}
	return p, err
}

// confirm shows a form that has the user type a word, and runs change once it is posted with that word.
func (r *request) confirm(c confirmation, change func() (*page, error)) (*page, error) {
	return r.submit(c.form(r), func() (*page, error) {
		if err := r.checkTyped(c.word); err != nil {
			return nil, err
		}
		return change()
	})
}

func (r *request) checkTyped(word string) error {
	if typed := strings.TrimSpace(r.PostFormValue("confirm")); typed != word && typed != r.shown(word) {
		return badInput("Nothing was changed, because you typed %.300q. Type %s to confirm.", typed, r.shown(word))
	}
	return nil
}

// integer parses a number within bounds; empty text is 0.
func integer(label, text string, least, most int64) (int64, error) {
	n, ok := units.Count(text)
	if text != "" && (!ok || n < least || n > most) {
		return 0, badInput("%s must be a number from %d to %d, not %.40q.", label, least, most, text)
	}
	return n, nil
}

// multiline returns a text area's content. Browsers submit its line breaks as CRLF.
func (r *request) multiline(name string) string {
	return strings.ReplaceAll(r.FormValue(name), "\r\n", "\n")
}

// pairs parses lines of name=value. The spaces around a name or a value are no part of it.
func pairs(label, text string) (out []kgo.RecordHeader, err error) {
	for i, line := range strings.Split(text, "\n") {
		if name, value, ok := strings.Cut(line, "="); ok {
			out = append(out, kgo.RecordHeader{Key: strings.TrimSpace(name), Value: []byte(strings.TrimSpace(value))})
		} else if strings.TrimSpace(line) != "" {
			return nil, badInput("%s, line %d: expected name=value, not %.40q.", label, i+1, line)
		}
	}
	return out, nil
}

// postedSettings joins the settings that have fields of their own with the further settings.
func (r *request) postedSettings(keys ...string) ([]kgo.RecordHeader, error) {
	settings, err := pairs("Further settings", r.multiline("configs"))
	if err != nil {
		return nil, err
	}
	for i, s := range settings {
		if slices.ContainsFunc(settings[:i], func(earlier kgo.RecordHeader) bool { return earlier.Key == s.Key }) {
			return nil, badInput("The setting %.200s is twice under Further settings. Remove one of them.", s.Key)
		}
	}
	for _, key := range keys {
		value := strings.TrimSpace(r.PostFormValue(key))
		if value == "" {
			continue
		}
		if slices.ContainsFunc(settings, func(s kgo.RecordHeader) bool { return s.Key == key }) {
			return nil, badInput("The setting %s is both in its own field and under Further settings. Remove one of them.", key)
		}
		settings = append(settings, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return settings, errors.Join(lists.Map(settings, func(s kgo.RecordHeader) error { return checkHasUnit(s.Key, string(s.Value)) })...)
}

// checkHasUnit refuses a retention, a quota on bytes or a tenant's limit on bytes that is a bare number.
func checkHasUnit(key, text string) error {
	if l, isLimit := tenant.LimitOf(key); isLimit && l.Definition().Unit.IsSize() || strings.HasSuffix(key, "_byte_rate") {
		if n, isBare := units.Count(strings.TrimSuffix(strings.TrimSpace(text), "/s")); isBare && n > 0 {
			return badInput("The limit %s needs a unit, because %.40q alone would mean bytes. Type a size such as 100GiB or 10MiB.", key, text)
		}
	}
	if !units.LacksUnit(key, text) {
		return nil
	}
	unit := units.Of(key)
	return badInput("The setting %s needs a unit, because %.40q alone would mean %s. Type a value such as %s, or -1 for no limit.",
		key, strings.TrimSpace(text), unit, unit.Examples())
}

// location reads the topic, partition and offset in the path.
func (r *request) location() (tp kafkaadmin.TopicPartition, offset int64, err error) {
	partition, err := integer("The partition", r.PathValue("partition"), 0, math.MaxInt32)
	if err == nil {
		offset, err = integer("The offset", r.PathValue("offset"), 0, math.MaxInt64-1)
	}
	return kafkaadmin.TopicPartition{Topic: r.PathValue("topic"), Partition: int32(partition)}, offset, err
}
