package compactor

import (
	"cmp"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// nextTask returns the partition for a free slot: of the tenant that has had the least time, the one that has waited longest.
// A round may take hours, so no tenant gets all slots while another one has compacted partitions.
func nextTask(tasks map[kafka.TopicIDPartition]*task, slots int, time *fairqueue.WorkerTime) (next *task) {
	free := slots
	tenants := map[tenant.Prefix]bool{}
	running := map[tenant.Prefix]int{}
	for _, t := range tasks {
		tenants[t.tenant()] = true
		if t.running {
			running[t.tenant()]++
			free--
		}
	}
	for _, t := range tasks {
		takesAll := len(tenants) > 1 && running[t.tenant()] >= max(1, slots-1)
		if free <= 0 || t.running || t.dueSince.IsZero() || takesAll {
			continue
		}
		if next == nil || cmp.Or(cmp.Compare(time.Usage(t.tenant()), time.Usage(next.tenant())), t.dueSince.Compare(next.dueSince)) < 0 {
			next = t
		}
	}
	return next
}
