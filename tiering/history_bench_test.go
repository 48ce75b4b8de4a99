package tiering

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/passes"
)

const (
	archivePartitions = 1000
	archiveShards     = 50
	// benchCycle is after how many segments a partition's log looks the same again: remote.log.metadata.index.segments.
	benchCycle = 32
)

// BenchmarkHistory lets one instance take over an archive, read an old offset of each partition, and check the store.
//
//	go test ./tiering -run '^$' -bench History -benchtime 1x -timeout 1h
func BenchmarkHistory(b *testing.B) {
	for _, segments := range []int{1e6, 1e7} {
		b.Run(strconv.Itoa(segments), func(b *testing.B) {
			a := newArchive(b)
			a.convert(segments/archivePartitions - 2*benchCycle)
			logBytes := 0
			for range 2 * benchCycle {
				a.addSegments(1)
				a.maintain()
				logBytes += a.logBytes()
			}
			b.ReportMetric(float64(logBytes)/(2*benchCycle)/1e6, "log-MB")

			// The time depends on where the logs are between two rewrites, so it is averaged over a cycle too.
			var takeOvers, takeOversCPU time.Duration
			for range benchCycle {
				a.addSegments(1)
				a.maintain()
				a.stop()
				runtime.GC()
				began := time.Now()
				cpu := a.cpuTime()
				a.start()
				a.read(0)
				takeOvers += time.Since(began)
				takeOversCPU += a.cpuTime() - cpu
			}
			b.ReportMetric(takeOvers.Seconds()*1000/benchCycle, "take-over-ms")
			b.ReportMetric(takeOversCPU.Seconds()*1000/benchCycle, "take-over-CPU-ms")

			a.stop()
			debug.FreeOSMemory()
			peak := watchMemory()
			a.start()
			b.ReportMetric(a.bucket.count(func() { a.read(0) }), "first-read-requests")
			b.ReportMetric(a.bucket.count(a.maintain), "idle-requests")
			for p := range int32(archivePartitions) {
				a.read(p)
			}
			b.ReportMetric(a.bucket.count(a.check), "check-requests")
			b.ReportMetric(a.bucket.count(a.round), "round-requests")
			b.ReportMetric(float64(peak())/(1<<20), "peak-MiB")
		})
	}
}

// BenchmarkHistoryOfTenRetentions keeps 96 segments of each partition, and measures the shards' logs during the first and the tenth
// retention.
func BenchmarkHistoryOfTenRetentions(b *testing.B) {
	const kept, step = 96, 8
	a := newArchive(b)
	a.apply(topicConfig("retention.bytes", strconv.Itoa(kept*usualSegmentBytes)))
	for retention := 1; retention <= 10; retention++ {
		most := 0
		requests := a.bucket.count(func() {
			for range kept / step {
				a.addSegments(step)
				a.maintain()
				most = max(most, a.logBytes())
			}
		})
		if retention == 1 || retention == 10 {
			b.ReportMetric(float64(most)/1e6, fmt.Sprintf("log-MB-in-retention-%d", retention))
			b.ReportMetric(requests/kept/archivePartitions, fmt.Sprintf("requests/segment-in-retention-%d", retention))
		}
	}
	a.check()
}

// watchMemory samples what the runtime has taken from the system, until the returned function asks for the peak.
func watchMemory() func() uint64 {
	stop := make(chan struct{})
	result := make(chan uint64)
	go func() {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		for peak := uint64(0); ; {
			metrics.Read(samples)
			peak = max(peak, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-time.After(10 * time.Millisecond):
			case <-stop:
				result <- peak
				return
			}
		}
	}()
	return func() uint64 {
		close(stop)
		return <-result
	}
}

// archive is a converted cluster with one instance. It is also its metadata, and the node that leads everything.
type archive struct {
	storage.Node
	b      *testing.B
	s      *Server
	image  *metadata.Image
	bucket *syntheticBucket
	logs   [archiveShards]keptLog
	trims  [archiveShards]metashards.Trim
	starts [archivePartitions]int64
}

func (a *archive) Image() *metadata.Image             { return a.image }
func (a *archive) Ready() error                       { return nil }
func (a *archive) Await(context.Context, int64) error { return nil }
func (a *archive) Subscribe(metadata.Publisher)       {}

func (a *archive) must(err error) {
	a.b.Helper()
	if err != nil {
		a.b.Fatal(err)
	}
}

func (a *archive) cpuTime() time.Duration {
	var usage syscall.Rusage
	a.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func topicConfig(name, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "tiered", Name: name, Value: &value}
}

func newArchive(b *testing.B) *archive {
	a := &archive{b: b, image: metadata.Empty("c"), bucket: newSyntheticBucket(b.TempDir())}
	_, marker := recovery.Parse(clustersettings.StoreMarker{ID: "marker"}.Request())
	records, err := clustersettings.DecideStoreMarker(a.image, marker)
	a.must(err)
	addTopic := func(name string, id uuid.UUID, partitions int32) {
		records = append(records, &metarecord.TopicRecord{Name: name, TopicID: id})
		for p := range partitions {
			records = append(records, &metarecord.PartitionRecord{TopicID: id, PartitionID: p, Replicas: []int32{9}, ISR: []int32{9}, Leader: 9})
		}
	}
	addTopic(internaltopic.RemoteLogMetadata, uuid.UUID{1}, archiveShards)
	addTopic("tiered", tieredID, archivePartitions)
	a.apply(append(records, clustersettings.Converted(), topicConfig("remote.storage.enable", "true"))...)
	a.start()
	b.Cleanup(a.stop)
	return a
}

func (a *archive) apply(records ...metarecord.Record) {
	delta, err := a.image.Apply(a.image.Offset()+int64(len(records)), 1, records...)
	a.must(err)
	a.image = delta.Image()
	if a.s != nil {
		a.s.publish(context.Background(), delta, a.image)
	}
}

// start gives all shards to a new instance, and returns when it has loaded them.
func (a *archive) start() {
	clock := clustertime.NewClock()
	logger := slog.New(slog.DiscardHandler)
	clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: true})
	config := Config{NodeID: 1, ClusterID: "c", Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "synthetic",
		"log.segment.delete.delay.ms": "0", "log.retention.ms": "-1", "remote.log.manager.task.interval.ms": "3600000",
		"remote.log.check.sample.bytes.per.second": "0", // Most synthetic segments have no bytes.
	}}
	deps := Deps{Clock: clock, Metadata: a, Nodes: func(int32) (storage.Node, error) { return a, nil }, Logger: logger}
	s := wire(config, deps, standIns{openLog: func(spec shards.Spec) statemachine.Log { return &a.logs[spec.Number] }})
	settings, err := s.settings.Store("c")
	a.must(err)
	store, err := segmentstore.New(a.bucket, settings.Store, segmentstore.Deps{Logger: logger})
	a.must(err)
	opened, err := s.store.Wrap(store, settings)
	a.must(err)
	s.use(opened)
	a.must(s.ownership.Claims().PutMarker(a.b.Context(), "marker"))
	var assignments []metarecord.Record
	for number := range int32(archiveShards) {
		epoch := a.image.Shard(metadata.RemoteLogShard, number).Epoch + 1
		assignments = append(assignments, &metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: number, Owner: 1, Epoch: epoch})
	}
	a.s = s
	a.trims = [archiveShards]metashards.Trim{}
	a.apply(assignments...)
	for len(s.shards.Serving()) < archiveShards {
		<-s.shards.Loaded()
	}
}

func (a *archive) stop() {
	a.s.shards.Drain(context.Background())
	a.must(a.s.closeStore())
	a.s = nil
}

func (a *archive) shardOf(p int32) (metashards.Shard, kafka.TopicIDPartition) {
	of := kafka.TopicIDPartition{TopicID: tieredID, Partition: p}
	o, err := a.s.shards.Of(of)
	a.must(err)
	return o, of
}

func (a *archive) pass(p int32) {
	o, of := a.shardOf(p)
	for unfinished := true; unfinished; {
		pass := a.s.passes.NewPass(passes.Job{Partition: of, Topic: "tiered", Shard: o}, a.image)
		pass.Outdated = func() bool { return false }
		pass.Report = func(keeper.Lag) {}
		a.must(a.s.passes.Pass(a.b.Context(), pass, a.image, &keeper.Lag{}))
		unfinished = pass.Unfinished()
	}
}

// convert gives each partition its first segments. Their numbers differ a little, so that the partitions are not in step.
func (a *archive) convert(segments int) {
	for p := range int32(archivePartitions) {
		o, of := a.shardOf(p)
		change := &remotelog.Change{Topic: "tiered", Partition: of}
		for range segments - int(p%benchCycle) {
			s := a.bucket.add(p)
			change.Segments = append(change.Segments, remotelog.Entry{Segment: s, State: s.State, CustomMetadata: s.CustomMetadata})
		}
		a.must(o.Write(a.b.Context(), change))
		a.pass(p)
		a.addTo(p, int(p%benchCycle))
		a.tendLog(o)
	}
}

// addTo writes what copies of segments write.
func (a *archive) addTo(p int32, count int) {
	o, of := a.shardOf(p)
	for range count {
		s := a.bucket.add(p)
		finished := &remotelog.SegmentUpdate{
			Topic: s.Topic, Partition: of, ID: s.ID, EventTimestampMs: s.EventTimestampMs + 1000, CustomMetadata: s.CustomMetadata, State: s.State,
		}
		s.State = remotelog.CopyStarted
		s.CustomMetadata = nil
		a.must(o.Write(a.b.Context(), s))
		a.must(o.Write(a.b.Context(), finished))
	}
}

func (a *archive) addSegments(count int) {
	for p := range int32(archivePartitions) {
		a.addTo(p, count)
	}
}

// maintain does what an instance does by itself in the hour between two segments.
func (a *archive) maintain() {
	for p := range int32(archivePartitions) {
		a.pass(p)
	}
	for _, o := range a.s.shards.Serving() {
		a.tendLog(o)
	}
}

func (a *archive) tendLog(o metashards.Shard) {
	for range 2 {
		a.trims[o.Number].At = time.Time{}
		a.must(a.s.shards.TendLog(a.b.Context(), o, &a.trims[o.Number]))
	}
}

func (a *archive) read(p int32) {
	const offset = readableSegment * segmentRecords
	got, err := a.s.reads.Read(a.b.Context(), &tieringv1.ReadRequest{
		TopicId: tieredID[:], Partition: p, FetchOffset: offset, LimitOffset: offset + segmentRecords, Epoch: -1, MaxBytes: 1, MinOne: true,
		NoReadAhead: true,
	})
	a.must(err)
	got.Records.Release()
	if got.EndOffset != offset+segmentRecords {
		a.b.Fatalf("read up to offset %d, want %d", got.EndOffset, offset+segmentRecords)
	}
}

func (a *archive) check() {
	report, err := a.s.fsck.Check(a.b.Context(), tieringclient.CheckOptions{})
	a.must(err)
	if want := a.bucket.segments(); report.Segments != want || len(report.Differences)+len(report.Errors) > 0 {
		a.b.Fatalf("got %d segments, %d differences and the errors %.500q, want %d and none", report.Segments, len(report.Differences), report.Errors, want)
	}
}

// round makes a round of the continuous check, without its pauses.
func (a *archive) round() {
	ctx := a.b.Context()
	a.s.passes.FindDue(ctx)
	a.s.checks.CheckAllNow()
	var running sync.WaitGroup
	for allStarted := false; !allStarted; {
		allStarted = a.s.checks.StartChecks(ctx, &running)
	}
	running.Wait()
	for _, p := range a.s.status.Partitions() {
		if p.Check.Ended.IsZero() || len(p.Check.Faults) > 0 {
			a.b.Fatalf("partition %d: got %+v, want a check without a finding", p.Partition, p.Check)
		}
	}
}

func (a *archive) logBytes() (total int) {
	for i := range a.logs {
		for _, batch := range a.logs[i].batches {
			total += len(batch)
		}
	}
	return total
}

func (a *archive) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	p := req.GetPartitions()[0].GetPartition()
	start := a.starts[p]
	end := a.bucket.folders[p].to * segmentRecords
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{{
		LogStartOffset: start, LocalLogStartOffset: end, LastStableOffset: end, HighWatermark: end, LogEndOffset: end, RemoteEndOffset: end,
		Epochs: []*storagev1.EpochStart{{StartOffset: start}}, Segments: []*storagev1.LocalSegment{{BaseOffset: end, EndOffset: end}},
	}}}, nil
}

func (a *archive) UpdateTier(_ context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	q := req.GetPartitions()[0]
	start := &a.starts[q.GetPartition()]
	*start = max(*start, q.GetLogStartOffset())
	return &storagev1.UpdateTierResponse{Partitions: []*storagev1.UpdateTierPartitionResult{{LogStartOffset: *start}}}, nil
}

func (a *archive) DeleteRecords(_ context.Context, req *storagev1.DeleteRecordsRequest) (*storagev1.DeleteRecordsResponse, error) {
	q := req.GetPartitions()[0]
	log := &a.logs[q.GetPartition()]
	for log.start < q.GetOffset() {
		log.start += int64(recordbatch.Header(log.batches[0]).Count())
		log.batches[0], log.batches = nil, log.batches[1:]
	}
	return &storagev1.DeleteRecordsResponse{}, nil
}

// keptLog is a shard's log in memory.
type keptLog struct {
	start   int64
	batches [][]byte
}

var _ statemachine.Log = (*keptLog)(nil)

func (l *keptLog) Load(_ context.Context, each func(recordbatch.Header, *recordbatch.Record) error) (int64, error) {
	offset := l.start
	codecs := recordbatch.NewCodecs()
	for _, batch := range l.batches {
		for records := codecs.Records(batch, math.MaxInt32); records.Next(); offset++ {
			record := records.Record()
			record.Offset = offset
			if err := each(recordbatch.Header(batch), record); err != nil {
				return 0, err
			}
		}
	}
	return offset, nil
}

func (l *keptLog) Append(_ context.Context, batches [][]byte, end int64, done func(int64, error)) {
	for _, batch := range batches {
		l.batches = append(l.batches, append([]byte(nil), batch...))
	}
	done(end, nil)
}
