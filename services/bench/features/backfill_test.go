package features_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// backfillRecords are 4 GiB: four fetches for each of 1,024 partitions, and sixteen times the cache.
	backfillRecords     = 1 << 18
	backfillRecordBytes = 16_000
)

// BenchmarkBackfill has one consumer read the same amount of history from 16 and from 1,024 partitions. Fetches and caches have their
// default sizes, and each record is a batch.
//
//	make bench-backfill
func BenchmarkBackfill(b *testing.B) {
	given := os.Getenv("CHANCERY_TEST_STORE")
	if given == "" {
		b.Skip("run make bench-backfill, or set CHANCERY_TEST_STORE")
	}
	rates := map[int32]float64{}
	for _, partitions := range []int32{16, 1024} {
		b.Run(fmt.Sprint(partitions, "-partitions"), func(b *testing.B) {
			var delivered, downloaded, requests, seconds float64
			for range b.N {
				p := startWithHistory(b, given, partitions)
				gets := func(metric string) float64 { return testkit.ProcessMetric(b, p.Process("tiering-1"), metric) }
				const bytesMetric, requestsMetric = `chancery_objectstore_topic_bytes_total{op="get",topic="history"}`,
					`chancery_objectstore_topic_requests_total{op="get",topic="history"}`
				bytesBefore := gets(bytesMetric)
				requestsBefore := gets(requestsMetric)
				began := time.Now()
				delivered += readHistory(b, p)
				seconds += time.Since(began).Seconds()
				downloaded += gets(bytesMetric) - bytesBefore
				requests += gets(requestsMetric) - requestsBefore
			}
			rates[partitions] = delivered / seconds
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rates[partitions]/1e6, "MB/s")
			b.ReportMetric(downloaded/delivered, "downloaded/delivered")
			b.ReportMetric(requests/delivered*(1<<30), "GETs/GiB")
			if narrow := rates[16]; narrow > 0 {
				b.ReportMetric(rates[partitions]/narrow, "rate/rate-of-16")
			}
		})
	}
}

// startWithHistory starts a cluster whose topic has all its records in the store only.
func startWithHistory(b *testing.B, store string, partitions int32) *testkit.Playground {
	properties := tiered.Properties()
	maps.Copy(properties, map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.prefix": rand.Text(), "rsm.config.region": "us-east-1",
		"remote.log.manager.task.interval.ms": "10000", "log.retention.check.interval.ms": "5000", "log.segment.delete.delay.ms": "0",
	})
	for pair := range strings.FieldsSeq(store) {
		key, value, _ := strings.Cut(pair, "=")
		properties["rsm.config."+key] = value
	}
	p := testkit.StartPlayground(b, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties})
	cl := benchCluster{bootstrap: p.Bootstrap}.client(b, kgo.ProducerBatchMaxBytes(16<<10))
	adm := kadm.NewClient(cl)
	_, err := adm.CreateTopic(b.Context(), partitions, 1, map[string]*string{"remote.storage.enable": new("true")}, "history")
	testkit.Must(b, err)

	value := make([]byte, backfillRecordBytes)
	records := make([]*kgo.Record, 4096)
	rand.Read(value)
	for range backfillRecords / len(records) {
		for i := range records {
			records[i] = &kgo.Record{Topic: "history", Partition: int32(i) % partitions, Value: value}
		}
		testkit.Must(b, cl.ProduceSync(b.Context(), records...).FirstErr())
	}
	_, err = adm.AlterTopicConfigs(b.Context(), []kadm.AlterConfig{{Name: "local.retention.ms", Value: new("1000")}}, "history")
	testkit.Must(b, err)
	for partition := range partitions {
		// The usual patience is too short for the upload on a slow machine. The benchmark's timeout bounds it.
		wait.Within(b.Context(), b, fmt.Sprintf("partition %d to leave the disk", partition), func() (bool, error) {
			start, err := tiered.TryOffsetAt(b.Context(), cl, "history", partition, tiered.EarliestLocal)
			return err == nil && start >= int64(backfillRecords/partitions), err
		})
	}
	return p
}

// readHistory returns the bytes of the records' values.
func readHistory(b *testing.B, p *testkit.Playground) (bytes float64) {
	cl := benchCluster{bootstrap: p.Bootstrap}.client(b, kgo.ConsumeTopics("history"))
	for got := 0; got < backfillRecords; {
		fetches := cl.PollFetches(b.Context())
		testkit.Must(b, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			got++
			bytes += float64(len(r.Value))
		})
	}
	return bytes
}
