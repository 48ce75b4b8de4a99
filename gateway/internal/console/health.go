package console

import (
	"sync"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/diagnose"
)

// topRows is the length of the rankings on the health page.
const topRows = 6

func loadReport[T any](wg *sync.WaitGroup, r *request, kind report.Kind[T], q report.Query) *panel[report.Result[T]] {
	return load(wg, func() (report.Result[T], error) { return kind.Get(r.Context(), r.kafka, q) })
}

func (r *request) loadDiagnosis(wg *sync.WaitGroup, o diagnose.Options) *panel[*diagnose.Diagnosis] {
	return load(wg, func() (*diagnose.Diagnosis, error) { return diagnose.Run(r.Context(), r.kafka, o) })
}

func health(r *request) (*page, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	return &page{Template: "health", Title: "Health", Data: fields{
		"Cluster":    r.console.deps.ClusterID(),
		"Diagnosis":  r.loadDiagnosis(&wg, diagnose.Options{}),
		"Throughput": loadReport(&wg, r, report.Throughput, report.Query{}),
		"Lag":        loadReport(&wg, r, report.Lag, report.Query{Limit: topRows}),
		"Hot":        loadReport(&wg, r, report.HotPartitions, report.Query{Limit: topRows}),
	}}, nil
}
