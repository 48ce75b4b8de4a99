package share

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

// Queue is this node's part of report.Queue. It loads no share-partition, because that would fix a new group's start offset.
func (m *Manager) Queue(_ context.Context, q report.GroupQuery) (out report.Result[report.QueuePartition]) {
	if len(q.Groups) != 1 || !q.Tenant.Owns(q.Groups[0]) {
		return out
	}
	for _, p := range m.partitionsOf(q.Groups[0]) {
		p.mu.Lock()
		if p.window != nil && p.closed == nil {
			row := p.window.Report(m.now())
			row.Topic = p.replica.Topic()
			row.Partition = p.replica.Key().Partition
			out.Rows = append(out.Rows, row)
		}
		p.mu.Unlock()
	}
	return out
}
