//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
)

var (
	tableMiB      = flag.Int("table-mib", 2048, "the size of the table that BenchmarkCompaction rewrites; 2 GiB have 5 million keys")
	tableRewrites = flag.Int("rewrites", 5, "how often it is rewritten")
	smallKeys     = flag.Int("small-keys", 50_000_000, "the number of keys in the table of small records")
)

const (
	// tableRecordBytes is a key with its value, and smallValueBytes the value in the other table.
	tableRecordBytes, smallValueBytes = (2 << 30) / 5_000_000, 8
	// tableSegments is how many segments one version of a table takes.
	tableSegments = 16
	tableReads    = 3
	passInterval  = time.Second
	// compactionPatience bounds each wait.
	compactionPatience = 30 * time.Minute
)

// compacting is a cluster with one process of each service, and its part of the bucket.
type compacting struct {
	deployment
	b       *testing.B
	tiering testkit.Process
	// store has the settings of the object store.
	store map[string]string
	lines []string
}

// BenchmarkCompaction measures compaction in the object store. Its intervals are seconds, and the rest has its defaults.
func BenchmarkCompaction(b *testing.B) {
	b.Run("rewrites", benchmarkRewrites)
	b.Run("small-keys", benchmarkSmallKeys)
}

// benchmarkRewrites lets compaction catch up after each version, as it would at the pace of an application.
func benchmarkRewrites(b *testing.B) {
	key := filepath.Join(b.TempDir(), "recovery.key")
	testkit.Must(b, os.WriteFile(key, []byte(rand.Text()+rand.Text()), 0o600))
	c := startCompacting(b, map[string]string{
		"recovery.points.enable": "true", "recovery.points.key.file": key,
		"recovery.points.interval.ms": "10000", "recovery.points.retention.ms": "20000",
	})
	table := newKeyedTable("table", *tableMiB<<20/tableRecordBytes, tableRecordBytes-tableKeyBytes)
	c.create(table, "cleanup.policy=compact")
	stopWatching := c.watchRemoteBytes(table)
	for range 1 + *tableRewrites {
		c.write(table)
		c.awaitRest(table)
	}
	size := float64(table.bytes())
	c.note("the table", "%s with %d keys, rewritten %d times", phrase.Size(size), table.keys, *tableRewrites)
	c.note("its remote segments at their largest", "%.2f times the table", float64(stopWatching())/size)
	c.note("the bucket, without what recovery points keep", "%.2f times the table; the goal is 2.5", float64(c.segmentBytesInBucket())/size)
	c.noteTraffic(table)

	plain := newKeyedTable("plain", table.keys, table.valueBytes)
	c.create(plain, "cleanup.policy=delete")
	c.write(plain)
	c.awaitOnlyRemote(plain)
	c.noteReads(table, plain)
	c.notePeakMemory()
}

// benchmarkSmallKeys holds compaction back until both versions are in the store, so that a round meets all keys at once.
func benchmarkSmallKeys(b *testing.B) {
	c := startCompacting(b, nil)
	table := newKeyedTable("small", *smallKeys, smallValueBytes)
	c.create(table, "cleanup.policy=compact", "min.compaction.lag.ms=86400000", "min.cleanable.dirty.ratio=0")
	c.write(table)
	c.write(table)
	c.awaitOnlyRemote(table)
	began := time.Now()
	altered, err := c.admin().AlterTopicConfigs(b.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "min.compaction.lag.ms"}}, table.topic)
	testkit.Must(b, err)
	testkit.Must(b, altered[0].Err)
	c.awaitTiers(table, "to be clean", 0, func(s report.TierState) bool { return s.Compaction.CleanOffset > 0 && s.Compaction.DirtyBytes == 0 })
	c.note("the table", "%d keys of %d bytes, written twice", table.keys, tableKeyBytes)
	c.note("the time until it is clean", "%.1f s, in %.0f rounds", time.Since(began).Seconds(), c.metric("chancery_tiering_compaction_rounds_total"))
	c.noteTraffic(table)
	if records, _ := c.read(table); records != table.keys {
		b.Fatalf("got %d records, want one for each of %d keys", records, table.keys)
	}
	c.note("a new consumer", "gets the exact table, with one record for each key")
	c.notePeakMemory()
}

func startCompacting(b *testing.B, more map[string]string) *compacting {
	c := &compacting{b: b, store: s3.External(b)}
	if c.store == nil {
		b.Skip("run make bench-compaction, or set CHANCERY_TEST_STORE")
	}
	c.store["prefix"] = rand.Text()
	interval := fmt.Sprint(passInterval.Milliseconds())
	properties := map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "s3",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
		"remote.log.manager.task.interval.ms": interval, "log.retention.check.interval.ms": interval,
		"log.initial.task.delay.ms": interval, "log.segment.delete.delay.ms": interval,
	}
	for key, value := range c.store {
		properties["rsm.config."+key] = value
	}
	maps.Copy(properties, more)
	p := testkit.StartPlayground(b, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties})
	c.tiering = p.Process("tiering-1")
	c.pids = []int{c.tiering.PID}
	c.bootstrap = p.Bootstrap
	testkit.Must(b, c.connect())
	b.Cleanup(c.client.Close)
	b.Cleanup(c.print)
	return c
}

func (c *compacting) note(measure, format string, args ...any) {
	c.lines = append(c.lines, measure+"\t"+fmt.Sprintf(format, args...))
}

func (c *compacting) print() {
	tw := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	fmt.Fprintf(tw, "\n%s\n\n", strings.Join(c.lines, "\n"))
}

// create makes a tiered topic whose records leave the disk at once.
func (c *compacting) create(table *keyedTable, more ...string) {
	configs := map[string]*string{}
	segmentBytes := fmt.Sprint("segment.bytes=", min(max(1<<20, table.bytes()/tableSegments), 1<<30))
	for _, pair := range append(more, "remote.storage.enable=true", "local.retention.ms=1000", segmentBytes) {
		key, value, _ := strings.Cut(pair, "=")
		configs[key] = &value
	}
	_, err := c.admin().CreateTopic(c.b.Context(), tablePartitions, 1, configs, table.topic)
	testkit.Must(c.b, err)
}

func (c *compacting) write(table *keyedTable) {
	testkit.Must(c.b, table.writeVersion(c.b.Context(), c.target))
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), "wrote version", table.versions, "of", table.topic)
}

func (c *compacting) read(table *keyedTable) (records int, seconds float64) {
	ctx, cancel := context.WithTimeout(c.b.Context(), compactionPatience)
	defer cancel()
	began := time.Now()
	records, err := table.read(ctx, c.target)
	testkit.Must(c.b, err)
	return records, time.Since(began).Seconds()
}

func (c *compacting) awaitOnlyRemote(table *keyedTable) {
	pollUntil(c.b, compactionPatience, table.topic+" to leave the disk", passInterval/4, func(ctx context.Context) error {
		starts, err := c.admin().ListLocalLogStartOffsets(ctx, table.topic)
		if local := int64(table.versions*table.keys) - sumOfOffsets(starts); err != nil || local > 0 {
			return fmt.Errorf("%d records are left (%w)", local, err)
		}
		return nil
	})
}

// awaitRest waits until no round is due, and the replaced objects are gone. The state is a pass behind, so it must last for some.
func (c *compacting) awaitRest(table *keyedTable) {
	c.awaitOnlyRemote(table)
	c.awaitTiers(table, "to need no round", 3*passInterval, func(s report.TierState) bool {
		wait := s.Compaction.WaitsFor
		return s.Compaction.Enabled && s.DeleteLagSegments == 0 && (wait == "" || wait == report.WaitsForDirtyRatio)
	})
}

// awaitTiers waits until all partitions have met a condition for some time.
func (c *compacting) awaitTiers(table *keyedTable, what string, lasting time.Duration, met func(report.TierState) bool) {
	lastUnmet := time.Now()
	pollUntil(c.b, compactionPatience, table.topic+" "+what, passInterval/4, func(ctx context.Context) error {
		tiers, err := c.tiers(ctx, table)
		if err != nil || len(lists.Filter(tiers, met)) != tablePartitions {
			lastUnmet = time.Now()
			return fmt.Errorf("got %+v (%w)", tiers, err)
		}
		if time.Since(lastUnmet) < lasting {
			return errors.New("the state has not lasted")
		}
		return nil
	})
}

func (c *compacting) tiers(ctx context.Context, table *keyedTable) ([]report.TierState, error) {
	result, err := report.Tiering.Get(ctx, c.client, report.TopicsQuery{Topics: []string{table.topic}})
	return result.Rows, err
}

// watchRemoteBytes samples the size of the segments in the log, until stop returns the largest.
func (c *compacting) watchRemoteBytes(table *keyedTable) (stop func() int64) {
	ctx, cancel := context.WithCancel(c.b.Context())
	result := make(chan int64, 1)
	go func() {
		largest := int64(0)
		for pause(ctx, passInterval/4, nil) == nil {
			tiers, _ := c.tiers(ctx, table) // The waits report a failure that lasts.
			largest = max(largest, lists.Sum(tiers, func(s report.TierState) int64 { return s.RemoteBytes }))
		}
		result <- largest
	}()
	return func() int64 {
		cancel()
		return <-result
	}
}

// segmentBytesInBucket asks the store itself, so that it also counts objects that tiering has forgotten.
func (c *compacting) segmentBytesInBucket() (bytes int64) {
	endpoint, err := url.Parse(c.store["endpoint"])
	testkit.Must(c.b, err)
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(c.store["access.key"], c.store["secret.key"], ""), Region: c.store["region"], Secure: endpoint.Scheme == "https",
	})
	testkit.Must(c.b, err)
	for o := range client.ListObjects(c.b.Context(), c.store["bucket"], minio.ListObjectsOptions{Prefix: c.store["prefix"] + "/v1/", Recursive: true}) {
		testkit.Must(c.b, o.Err)
		bytes += o.Size
	}
	return bytes
}

// metric adds up tiering's series of a name that have one of some values of the label op, or all without any.
func (c *compacting) metric(name string, ops ...string) (sum float64) {
	for line := range strings.Lines(testkit.Metrics(c.b, c.tiering.Addresses["admin"])) {
		hasOp := slices.ContainsFunc(ops, func(op string) bool { return strings.Contains(line, `op="`+op+`"`) })
		if strings.HasPrefix(line, name+"{") && (hasOp || len(ops) == 0) {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			testkit.Must(c.b, err)
			sum += value
		}
	}
	return sum
}

// noteTraffic counts everything since the start, also the first uploads and recovery points.
func (c *compacting) noteTraffic(table *keyedTable) {
	const bytes, requests = "chancery_objectstore_bytes_total", "chancery_objectstore_requests_total"
	produced := float64(table.versions) * float64(table.bytes())
	downloaded := c.metric(bytes, "get")
	c.note("downloads for each produced byte", "%.2f, of which compaction has %.2f",
		downloaded/produced, c.metric("chancery_tiering_compaction_read_bytes_total")/produced)
	c.note("uploads for each produced byte", "%.2f, of which compaction has %.2f",
		(c.metric(bytes)-downloaded)/produced, c.metric("chancery_tiering_compaction_written_bytes_total")/produced)
	gib := produced / (1 << 30)
	c.note("requests for each produced GiB", "%.0f, of which %.0f are GETs and %.0f are PUTs",
		c.metric(requests)/gib, c.metric(requests, "get")/gib, c.metric(requests, "put", "upload_part")/gib)
}

// noteReads compares the medians of reads that take turns. The compacted topic may have more records than its table.
func (c *compacting) noteReads(table, plain *keyedTable) {
	var records int
	var times, plainTimes [tableReads]float64
	for i := range tableReads {
		records, times[i] = c.read(table)
		_, plainTimes[i] = c.read(plain)
	}
	slices.Sort(times[:])
	slices.Sort(plainTimes[:])
	rate := float64(table.bytes()) / (1 << 20) / times[tableReads/2]
	plainRate := float64(plain.bytes()) / (1 << 20) / plainTimes[tableReads/2]
	c.note("a new consumer of a topic that is not compacted", "%.0f MiB/s", plainRate)
	c.note("a new consumer of the table", "%.0f MiB/s of the exact table, from %.2f records for each key; %.0f %% as fast, and the goal is 80",
		rate, float64(records)/float64(table.keys), 100*rate/plainRate)
}

func (c *compacting) notePeakMemory() {
	testkit.Must(c.b, c.alive())
	c.note("tiering's peak memory", "%.0f MiB; the goal is 1024", c.usage().peakMiB)
}
