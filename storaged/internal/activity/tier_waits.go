package activity

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

func (m *Monitor) tierWaits(_ context.Context, q report.TopicsQuery) report.Result[report.TierWait] {
	selects := q.Selects(q.Topics)
	waits := slices.Concat(m.replicas.RecoveringLeaders(), m.replicas.UnconfirmedReplicas())
	return report.Result[report.TierWait]{Rows: slices.DeleteFunc(waits, func(w report.TierWait) bool { return !selects(w.Topic) })}
}
