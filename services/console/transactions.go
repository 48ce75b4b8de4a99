package console

import (
	"fmt"
	"math"
	"slices"
	"strings"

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
	open := loadReport(r, report.OpenTransactions, report.TopicsQuery{Topics: r.Form["topic"], Query: report.Query{Limit: 2 * topRows}})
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
	return &page{Template: "transactions", Title: "Transactions", Data: fields{"Open": open, "Err": err, "Count": len(all), "Table": paginate(r, rows, nil)}}, nil
}

func terminateTransaction(r *request) (*page, error) {
	id := r.FormValue("id")
	if err := r.precheck(func() error { _, err := r.admin.Transactions(r.Context(), id); return err }); err != nil {
		return nil, err
	}
	const consequence = "This aborts the open transaction and fences its producer, which fails until it is restarted."
	return r.confirm(confirmation{"Terminate", id, consequence, "terminate", "/transactions"}, func() (*page, error) {
		return r.done(r.admin.Terminate(r.Context(), id), "/transactions", "Terminated the transaction of %s.", r.shown(id))
	})
}

func abortTransaction(r *request) (*page, error) {
	tp, offset, err := r.location()
	if err != nil {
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
