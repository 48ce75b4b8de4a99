package activity

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func (m *Monitor) refusals(_ context.Context, q report.TopicsQuery) (out report.Result[report.Refusal]) {
	for _, r := range m.selected(q) {
		last := r.Activity.LastRefusal.Load()
		v := r.View()
		if last != nil && v.Leads() && time.Since(last.At) < report.RateWindow {
			out.Rows = append(out.Rows, report.Refusal{
				TopicPartition: nameOf(r), Node: m.id, Error: errcode.Of(last.Err).Name(), Message: last.Err.Error(),
				Count: last.Count, AgeSeconds: secondsSince(last.At), Recovered: v.LogEnd > last.LogEnd,
			})
		}
	}
	return out
}

func (m *Monitor) fullDisks(context.Context, report.Query) (out report.Result[report.FullDisk]) {
	if !m.replicas.Running() {
		return out
	}
	for _, d := range m.replicas.Dirs() {
		if u := d.Volume().Usage(); m.replicas.IsFull(d) {
			out.Rows = append(out.Rows, report.FullDisk{Node: m.id, Path: d.Path(), FreeBytes: u.Free, MinFreeBytes: u.Floor, Inodes: u.Inodes, FreeInodes: u.FreeInodes})
		}
	}
	return out
}
