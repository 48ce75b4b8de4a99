package syncer

import (
	"context"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// measureTables reads the sizes of the new topics that are compacted and tiered at the source. Their mirrors may have to be on
// disks, and the controller then leaves out those that do not fit.
func (f *topicFollower) measureTables(ctx context.Context, r *topicRound) {
	tables := lists.Filter(r.fresh, func(name string) bool { return r.topics[name].IsTable() })
	if len(tables) == 0 || f.link.Start() != mirror.Earliest { // A later start copies an unknown part.
		return
	}
	rows, isChancery, err := askChancery(ctx, f.remote, report.Tiering, report.TopicsQuery{Topics: tables})
	if err == nil && !isChancery {
		return
	}
	bytes := map[string]int64{}
	measured := map[string]int{}
	for _, row := range rows {
		if row.Measured() && !row.Deleted {
			bytes[row.Topic] += row.RemoteBytes + row.CopyLagBytes
			measured[row.Topic]++
		}
	}
	why := "the source's tiering has not measured it yet"
	if err != nil {
		why = err.Error()
	}
	for _, name := range tables {
		t := r.topics[name]
		t.TableBytes = bytes[name]
		r.topics[name] = t
		if measured[name] < len(t.Epochs) {
			r.skipped[name] = "it is compacted and tiered, and the disk space for its mirror is not known: " + why
			r.unfinished[f.link.TenantOf(name)] = true
		}
	}
}
