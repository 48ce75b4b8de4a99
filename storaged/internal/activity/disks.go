package activity

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

func (m *Monitor) hungDisks(context.Context, report.Query) (out report.Result[report.HungDisk]) {
	if !m.replicas.Running() {
		return out
	}
	for _, d := range m.replicas.Dirs() {
		if s := d.Watch().State(); s.Hung {
			out.Rows = append(out.Rows, report.HungDisk{Node: m.id, Path: d.Path(), Operation: s.Op.String(), Seconds: s.Waited.Seconds()})
		} else if s.Troubled() {
			out.Rows = append(out.Rows, report.HungDisk{Node: m.id, Path: d.Path(), TrustedInSeconds: s.Probation.Seconds()})
		}
	}
	return out
}

func (m *Monitor) damages(_ context.Context, q report.TopicsQuery) (out report.Result[report.Damage]) {
	selects := q.Selects(q.Topics)
	for _, f := range m.replicas.Damage() {
		if selects(f.Replica.Topic()) {
			out.Rows = append(out.Rows, report.Damage{
				TopicPartition: nameOf(f.Replica), Node: m.id, StartOffset: f.StartOffset, EndOffset: f.EndOffset,
				NoCopy: f.NoCopy, Reason: f.Reason, Failure: f.Failure,
			})
		}
	}
	return out
}

func (m *Monitor) strays(context.Context, report.Query) report.Result[report.Stray] {
	return report.Result[report.Stray]{Rows: m.replicas.Strays()}
}
