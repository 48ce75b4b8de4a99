package console

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/diagnose"
	"chancery.example/chancery.git/services/lib/kafkaadmin"
)

// topRows is the length of the rankings on the health page.
const topRows = 6

func loadReport[T any](wg *sync.WaitGroup, r *request, kind report.Kind[T], q report.Query) *panel[report.Result[T]] {
	return load(wg, r, func(admin *kafkaadmin.Admin) (report.Result[T], error) {
		return kind.Get(r.Context(), admin.Client(), q)
	})
}

func (r *request) loadDiagnosis(wg *sync.WaitGroup, timeout time.Duration, o diagnose.Options) *panel[*diagnose.Diagnosis] {
	return load(wg, r, func(admin *kafkaadmin.Admin) (*diagnose.Diagnosis, error) {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		return diagnose.Run(ctx, admin.Client(), o)
	})
}

func health(r *request) (*page, error) {
	var wg sync.WaitGroup
	diagnosis, throughput := r.loadDiagnosis(&wg, requestTimeout, diagnose.Options{}), loadReport(&wg, r, report.Throughput, report.Query{})
	wg.Wait()
	data := fields{"Cluster": r.console.deps.ClusterID(), "Diagnosis": diagnosis, "Throughput": throughput}
	if d := diagnosis.Value; d != nil {
		data["Lag"], data["Hot"] = d.Lags[:min(len(d.Lags), topRows)], d.Loads[:min(len(d.Loads), topRows)]
	}
	return &page{Template: "health", Title: "Health", Data: data}, nil
}
