package compactor

import (
	"cmp"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// nextTask returns the partition that gets a free slot, or nil. It picks the tenant that has used the slots least, and then that tenant's
// partition that has waited longest. A round may take hours, so while several tenants have compacted partitions, one tenant gets at most all
// slots but one. If there is only one slot, any tenant may have it.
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
