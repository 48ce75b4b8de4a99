package soak

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	timeout = 2 * time.Minute
	// minRounds leave room to restart each process once before the measurement, and once in each of the compared quarters.
	minRounds   = 28
	minDuration = 7 * time.Minute
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestSoak runs in rounds. Each restarts a process, replays old records, and then measures the steady load. After a warm-up
// the next quarter of the rounds is compared with the last.
func TestSoak(t *testing.T) {
	if os.Getenv("CHANCERY_SOAK_DURATION") == "" {
		t.Skip("run make soak")
	}
	duration, _ := time.ParseDuration(os.Getenv("CHANCERY_SOAK_DURATION"))
	rate, _ := strconv.Atoi(cmp.Or(os.Getenv("CHANCERY_SOAK_RATE"), "1000"))
	if duration < minDuration || rate < burstRecords {
		t.Fatalf("got a duration of %s and a rate of %d, want at least %s and %d", duration, rate, minDuration, burstRecords)
	}
	rounds := max(minRounds, int(duration/time.Minute))
	round := duration / time.Duration(rounds)
	ms := func(d time.Duration) *string { return new(fmt.Sprint(d.Milliseconds())) }
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Tiering: 2, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"rsm.config.cache.memory.bytes": "16777216", "rlmm.config.remote.log.metadata.topic.num.partitions": "4",
		"remote.log.manager.task.interval.ms": *ms(round / 6), "log.retention.check.interval.ms": *ms(round / 6),
		"log.cleaner.backoff.ms": *ms(round / 6), "log.segment.delete.delay.ms": *ms(round / 6), "log.roll.ms": *ms(round),
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
	}})
	retained := &stream{topic: "retained", partitions: 48, configs: map[string]*string{"retention.ms": ms(3 * round)}}
	compacted := &stream{topic: "compacted", partitions: 3, configs: map[string]*string{
		"cleanup.policy": new("compact"), "min.compaction.lag.ms": ms(2 * round), "min.cleanable.dirty.ratio": new("0.1"),
	}}
	tiered := &stream{topic: "tiered", partitions: 3, configs: map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": ms(round / 2), "retention.ms": ms(4 * round),
	}}
	streams := []*stream{retained, compacted, tiered, {topic: "transactions", partitions: 3, configs: retained.configs, transactional: true}}

	l := &load{t: t, bootstrap: p.Bootstrap, rate: rate}
	l.admin = kadm.NewClient(l.client())
	t.Cleanup(func() { l.admin.Close() })
	finish := l.start(streams)

	// The first process of each service is never restarted, so that its leaks add up.
	var restarted []string
	spared := map[string]bool{}
	for _, process := range p.Processes() {
		if spared[process.Service] {
			restarted = append(restarted, process.Name)
		}
		spared[process.Service] = true
	}
	t.Logf("%d rounds of %s at %d records/s on each of %d topics, restarting %v in turn", rounds, round, rate, len(streams), restarted)

	var samples []sample
	var coldBytes float64
	for i := 0; i < rounds && !t.Failed(); i++ {
		name := restarted[i%len(restarted)]
		if i%4 == 3 {
			p.Kill(name)
		} else {
			p.Stop(name)
		}
		p.Restart(name)
		// franz-go does not retry the coordinator lookup of DeleteGroups, which fails on an idle connection to the old process.
		l.admin.Close()
		l.admin = kadm.NewClient(l.client())
		l.awaitPreferredLeaders()
		l.churn(fmt.Sprint("churn-", i))
		l.replay(compacted, int32(i)%compacted.partitions)
		if _, missing := l.replay(tiered, int32(i)%tiered.partitions); missing > 0 {
			t.Errorf("tiered: %d records are missing", missing)
		}
		end := l.began.Add(time.Duration(i+1) * round)
		time.Sleep(time.Until(end.Add(-round * 2 / 3)))
		stall, window := slices.Max(append(l.takeLatencies(), 0)), max(time.Until(end), round/3)
		time.Sleep(window)
		latencies := l.takeLatencies()
		if len(latencies) == 0 {
			t.Fatalf("got no record in %s", window)
		}
		slices.Sort(latencies)
		perSecond, p99 := float64(len(latencies))/window.Seconds(), 1000*latencies[len(latencies)*99/100].Seconds()
		s := sample{{"clients", "ms per 1000 records", 1.05, 0}: 1e6 / perSecond, {"clients", "p99 ms", 1.5, 5}: p99}
		for _, process := range p.Processes() {
			metrics := scrape(t, process)
			s.addUsage(t, process.Name, metrics)
			coldBytes += metrics["remote_fetch_bytes_total"]
		}
		samples = append(samples, s)
		t.Logf("round %2d: %-13s longest delay %5.2f s; then %.0f records/s, p99 %.1f ms, %.0f MiB, %.0f files, %.0f goroutines",
			i+1, name, stall.Seconds(), perSecond, p99, s.total("resident MiB"), s.total("open files"), s.total("goroutines"))
	}
	if t.Failed() {
		return
	}
	finish()
	// Logs and caches fill, and a process connects to more storage nodes when it first stands in for another.
	warmUp := max(rounds/6, len(restarted))
	compare(t, samples[warmUp:][:rounds/4], samples[rounds-rounds/4:])
	starts, err := l.admin.ListStartOffsets(t.Context(), retained.topic, tiered.topic)
	ok(t, err)
	starts.Each(func(o kadm.ListedOffset) {
		if o.Offset <= 0 {
			t.Errorf("%s-%d: got the log start offset %d, want retention to have moved it", o.Topic, o.Partition, o.Offset)
		}
	})
	if first, missing := l.replay(compacted, 0); first+missing == 0 || coldBytes == 0 {
		t.Errorf("got %d compacted records and %.0f bytes from the remote tier, want some of both", first+missing, coldBytes)
	}
}

// start runs the streams. finish stops the producers and waits until all their records have been consumed.
func (l *load) start(streams []*stream) (finish func()) {
	t := l.t
	for _, s := range streams {
		_, err := l.admin.CreateTopic(t.Context(), s.partitions, 3, s.configs, s.topic)
		ok(t, err)
	}
	producing, stop := context.WithCancel(t.Context())
	var producers, consumers sync.WaitGroup
	t.Cleanup(func() { stop(); producers.Wait(); consumers.Wait() })
	l.began = time.Now()
	for i, s := range streams {
		s.next = make([]int64, s.partitions)
		report := func(doing string, err error) {
			if err != nil && t.Context().Err() == nil {
				t.Errorf("%s %s: %v", doing, s.topic, err)
			}
		}
		producer := l.producer(s)
		consumer := l.client(kgo.ConsumerGroup(s.topic), kgo.ConsumeTopics(s.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		t.Cleanup(func() { producer.Close(); consumer.Close() })
		stagger := time.Duration(i) * burstRecords * time.Second / time.Duration(l.rate*len(streams))
		producers.Go(func() { report("produce to", l.produce(producing, producer, s, stagger)) })
		consumers.Go(func() { report("consume", l.consume(t.Context(), consumer, s)) })
	}
	return func() {
		stop()
		producers.Wait()
		for _, s := range streams {
			wait.For(t, "the last records of "+s.topic, func() bool { return s.consumed.Load() == s.produced.Load() })
			t.Logf("%s: %d records verified", s.topic, s.consumed.Load())
		}
	}
}

// awaitPreferredLeaders brings the cluster back to the same layout after each restart, so that rounds are comparable.
func (l *load) awaitPreferredLeaders() {
	wait.For(l.t, "all replicas to be in sync under their preferred leaders", func() bool {
		metadata, err := l.admin.Metadata(l.t.Context())
		inSync, preferred := err == nil, true
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			inSync = inSync && len(p.ISR) == len(p.Replicas)
			preferred = preferred && p.Leader == p.Replicas[0]
		})
		if inSync && !preferred {
			l.admin.ElectLeaders(l.t.Context(), kadm.ElectPreferredReplica, nil) // The next poll shows the outcome.
		}
		return inSync && preferred
	})
}
