package kafkaadmin

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// highestTimestamp asks ListOffsets for the record with the highest timestamp.
const highestTimestamp = -3

// TopicUsages says who uses some topics, or all but the cluster's own. Gateways do not see dead letters being written, nor what
// came before their start. So the newest record's timestamp counts as a write too.
func (a *Admin) TopicUsages(ctx context.Context, names ...string) (out report.Result[report.TopicUsage], _ error) {
	topics, err := a.Topics(ctx, names...)
	if err != nil {
		return out, err
	}
	out, err = report.TopicUsages.Get(ctx, a.Client(), report.TopicsQuery{Topics: names})
	if err != nil {
		return out, err
	}
	byName := lists.Index(topics, func(t Topic) (string, Topic) { return t.Name, t })
	if len(names) == 0 {
		out.Rows = slices.DeleteFunc(out.Rows, func(u report.TopicUsage) bool { return byName[u.Topic].Internal || HoldsClusterState(u.Topic) })
	}
	rows := map[string]*report.TopicUsage{}
	var quiet []Partition
	for i, u := range out.Rows {
		rows[u.Topic] = &out.Rows[i]
		if u.Write == nil || *u.Write > time.Minute.Seconds() {
			quiet = append(quiet, byName[u.Topic].Partitions...)
		}
	}
	err = a.lookUpOffsets(ctx, quiet, highestTimestamp, ReadUncommitted, func(tp TopicPartition, _, timestampMs int64) {
		if row := rows[tp.Topic]; row != nil && timestampMs >= 0 {
			age := max(0, time.Since(time.UnixMilli(timestampMs)))
			row.Add(report.LastUse{Write: new(age.Round(time.Second).Seconds())})
		}
	})
	if err != nil {
		out.Missing = append(out.Missing, "the newest records of some partitions are unknown: "+err.Error())
	}
	return out, nil
}

// HoldsClusterState reports whether the cluster itself uses a topic, which no gateway counts as a client's use.
func HoldsClusterState(topic string) bool {
	return CheckOrdinary(topic) != nil || tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic
}
