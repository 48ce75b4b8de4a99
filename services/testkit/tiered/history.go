package tiered

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// HoursOfHistory is the number of hours that FillHistory writes.
const HoursOfHistory = 70

// WithOneShard returns the settings of a cluster whose remote log metadata is in one log, and whose store is a directory.
func WithOneShard(store string) map[string]string {
	properties := Properties()
	maps.Copy(properties, map[string]string{
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": store,
	})
	return properties
}

// FillHistory creates a topic with a remote segment of one record for each past hour, and returns the time of the first.
func FillHistory(t *testing.T, bootstrap []string, topic string) time.Time {
	t.Helper()
	CreateTopic(t, bootstrap, topic, 1, 1, map[string]*string{"segment.ms": new("60000"), "retention.ms": new("-1")})
	cl := testkit.ClientOf(t, bootstrap)
	began := time.Now().Add(-HoursOfHistory * time.Hour)
	for hour := range int64(HoursOfHistory + 1) {
		record := &kgo.Record{Topic: topic, Value: Value(hour), Timestamp: began.Add(time.Duration(hour) * time.Hour)}
		if err := cl.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	AwaitOffset(t, bootstrap, topic, 0, EarliestLocal, HoursOfHistory)
	return began
}

// AwaitTrim returns when the shard's log no longer has the records that first listed the history.
func AwaitTrim(t *testing.T, bootstrap []string) {
	t.Helper()
	AwaitOffset(t, bootstrap, "__remote_log_metadata", 0, Earliest, HoursOfHistory)
}
