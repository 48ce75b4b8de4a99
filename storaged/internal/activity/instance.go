package activity

import "chancery.example/chancery.git/services/extensions/report"

// InstanceLoad describes the node's disks and followers. It waits for no replica, since it is asked when they are slow.
func (m *Monitor) InstanceLoad() report.InstanceLoad {
	row := report.InstanceLoad{ID: m.id}
	if !m.replicas.Running() {
		return row
	}
	for _, d := range m.replicas.Dirs() {
		if busy := d.Watch().BusyRatio(); busy >= row.DiskBusyRatio {
			row.Disk = d.Path()
			row.DiskBusyRatio = busy
		}
	}
	var longest float64
	for follower, wait := range m.ackWaits() {
		row.AckWaits = append(row.AckWaits, *wait)
		if waited := float64(wait.Appends) * wait.MeanWaitMs; waited > longest {
			longest = waited
			row.SlowestFollower = &follower
		}
	}
	return row
}
