package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// The history is a tiered topic with a segment for each past hour. It is the operator's, because a tenant's timestamps roll no segments.
const (
	historyName       = "history"
	historyTopic      = "audit"
	historyPartitions = 4
)

func historyValue(partition int32, hour int64) string {
	return fmt.Sprintf("hour %d of %d", hour, partition)
}

// ageHistory returns when all but the last hour are only in the store.
func (r *onChart) ageHistory(t testing.TB) {
	hours := chosenScale().historyHours
	r.operator.run(t, "topics create %s -p %d -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=1000 -c segment.ms=1800000",
		historyTopic, historyPartitions)
	client := r.operator.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer client.Close()
	now := time.Now()
	for hour := range hours {
		var records []*kgo.Record
		for partition := range int32(historyPartitions) {
			records = append(records, &kgo.Record{
				Topic: historyTopic, Partition: partition, Value: []byte(historyValue(partition, hour)),
				Timestamp: now.Add(time.Duration(hour-hours) * time.Hour),
			})
		}
		testkit.Must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	}
	await(t, "the history to leave the disks", func() error {
		starts, err := kadm.NewClient(client).ListLocalLogStartOffsets(t.Context(), historyTopic)
		for partition := range int32(historyPartitions) {
			if got := starts[historyTopic][partition].Offset; got < hours-1 {
				err = errors.Join(err, fmt.Errorf("partition %d is on the disk from offset %d on", partition, got))
			}
		}
		return err
	})
}

func (r *onChart) awaitIndexedHistory(t testing.TB) {
	await(t, "the index objects", func() error {
		if got := r.cluster.store.indexObjects.Load(); got < historyPartitions {
			return fmt.Errorf("got %d, want one for each of %d partitions", got, historyPartitions)
		}
		return nil
	})
}

// readHistory demands each hour at its offset.
func (r *onChart) readHistory(t testing.TB) string {
	s := chosenScale()
	client := r.operator.client(t, kgo.ConsumeTopics(historyTopic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), s.patience)
	defer cancel()
	var next [historyPartitions]int64
	for read := int64(0); read < historyPartitions*s.historyHours; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("at the offsets %v: %v", next, err)
		}
		for _, record := range fetches.Records() {
			hour := next[record.Partition]
			if want := historyValue(record.Partition, hour); record.Offset != hour || string(record.Value) != want {
				t.Fatalf("got %q at offset %d, want %q", record.Value, record.Offset, want)
			}
			next[record.Partition]++
			read++
		}
	}
	return fmt.Sprintf("%d segments", historyPartitions*s.historyHours)
}
