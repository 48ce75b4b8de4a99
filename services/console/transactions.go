package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

func (r *request) loadBlockers(topics ...string) *panel[report.Result[kafkaadmin.Blocker]] {
	return load(r, func(admin *kafkaadmin.Admin) (report.Result[kafkaadmin.Blocker], error) {
		return admin.Blockers(r.Context(), topics...)
	})
}

func transactions(r *request) (*page, error) {
	type row = kafkaadmin.Transaction
	topics := r.Form["topic"]
	open := load(r, func(admin *kafkaadmin.Admin) (report.Result[kafkaadmin.Blocker], error) {
		return admin.OpenTransactions(r.Context(), 2*topRows, topics...)
	})
	all, err := r.admin.Transactions(r.Context())
	if topic := r.FormValue("topic"); topic != "" {
		all = lists.Filter(all, func(t row) bool { return t.WritesTo(topic) })
	}
	slices.SortStableFunc(all, byShownName(r, func(t row) string { return t.ID }))
	slices.SortStableFunc(all, by(func(t row) int64 {
		if !t.Open() || t.Started == nil {
			return math.MaxInt64
		}
		return t.Started.UnixMilli()
	}))
	rows := matching(r, all, func(t row) string {
		topics := lists.Map(t.Partitions, func(p kafkaadmin.TopicPartition) string { return r.shown(p.Topic) })
		return fmt.Sprint(t.ID, " ", t.State, " ", t.ProducerID, " ", strings.Join(topics, " "))
	})
	r.loading.Wait()
	open.Value.Rows = matching(r, open.Value.Rows, func(b kafkaadmin.Blocker) string { return fmt.Sprint(b.ID, " ", b.ProducerID, " ", r.shown(b.Topic)) })
	return &page{Template: "transactions", Title: "Transactions", Data: fields{"Open": open, "Err": err, "Count": len(all), "Table": paginate(r, rows, nil)}}, nil
}

// startedField names one transaction of an id by the Unix milliseconds at which it began. The list's link has it, and so has the form.
const startedField = "started"

func terminateTransaction(r *request) (*page, error) {
	id := r.FormValue("id")
	found, err := r.admin.Transactions(r.Context(), id)
	if len(found) == 0 {
		return nil, cmp.Or[error](err, kerr.TransactionalIDNotFound)
	}
	t := found[0]
	ended := refuse(http.StatusConflict, "Nothing was changed, because that transaction of %.300s has ended.", r.shown(id))
	if !t.Abortable() || t.Started == nil {
		return nil, ended
	}
	started := strconv.FormatInt(t.Started.UnixMilli(), 10)
	if cmp.Or(r.FormValue(startedField), started) != started {
		return nil, ended
	}
	r.hidden.Set(startedField, started)
	consequence := "This aborts the transaction that began at " + formatTime(*t.Started) + " UTC and fences its producer, which fails until it is restarted."
	return r.confirm(confirmation{"Terminate", id, consequence, "terminate", "/transactions"}, func() (*page, error) {
		err := r.admin.TerminateStarted(r.Context(), id, *t.Started)
		if errors.Is(err, kafkaadmin.ErrEnded) {
			err = refuse(http.StatusConflict, "That transaction of %.300s has ended meanwhile, and no other was terminated.", r.shown(id))
		}
		return r.done(err, "/transactions", "Terminated the transaction of %s.", r.shown(id))
	})
}

func abortTransaction(r *request) (*page, error) {
	tp, offset, err := r.location()
	if err != nil {
		return nil, err
	}
	if err := r.pinTopic(tp.Topic); err != nil {
		return nil, err
	}
	if err := r.precheck(func() error { _, err := r.admin.PlanAbort(r.Context(), tp, offset, false); return err }); err != nil {
		return nil, err
	}
	subject := fmt.Sprintf("the transaction at offset %d of %s", offset, r.shown(tp.Name()))
	const consequence = "Consumers with read_committed will skip its records and move on."
	return r.confirm(confirmation{"Abort", subject, consequence, "abort", "/transactions"}, func() (*page, error) {
		err := r.admin.AbortHanging(r.Context(), tp, offset, false)
		return r.done(err, "/transactions", "Aborted %s.", subject)
	})
}
