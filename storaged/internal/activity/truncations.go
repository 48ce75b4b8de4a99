package activity

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

func (m *Monitor) truncations(_ context.Context, q report.TopicsQuery) (out report.Result[report.Truncation]) {
	for _, r := range m.selected(q) {
		if l := r.Log(); l != nil && l.Losses().LostAll() {
			out.Rows = append(out.Rows, report.Truncation{TopicPartition: nameOf(r), Node: m.id, Leader: metadata.NoLeader, All: true})
		}
		if t := r.Activity.LastTruncation.Load(); t != nil && time.Since(t.At) < report.TruncationWindow {
			out.Rows = append(out.Rows, report.Truncation{
				TopicPartition: nameOf(r), Node: m.id, Leader: t.Leader, EndOffset: t.EndOffset, HighWatermark: t.HighWatermark,
				AgeSeconds: secondsSince(t.At),
			})
		}
	}
	return out
}
