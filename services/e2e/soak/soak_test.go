package soak

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
	// A round takes a minute, or less if the run would otherwise have too few rounds for the comparison.
	minRound, maxRound = 15 * time.Second, time.Minute
	// restarts is the number of processes that are restarted in turn, and minDuration leaves room to restart each.
	restarts    = 11
	minDuration = 3 * time.Minute
	// comparedRounds leave room to restart each process once before the measurement, and once in each of the compared quarters.
	comparedRounds = 4 * restarts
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
	round := min(max(duration/comparedRounds, minRound), maxRound)
	rounds := int(duration / round)
	p, source := startClusters(t, round)
	kept := map[string]*string{"retention.ms": new(ms(3 * round))}
	retained := &stream{topic: "retained", route: direct, partitions: 48, configs: kept}
	compacted := &stream{topic: "compacted", route: direct, partitions: 3, configs: map[string]*string{
		"cleanup.policy": new("compact"), "min.compaction.lag.ms": new(ms(2 * round)), "min.cleanable.dirty.ratio": new("0.1"),
	}}
	tiered := &stream{topic: "tiered", route: direct, partitions: 3, configs: map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new(ms(round / 2)), "retention.ms": new(ms(4 * round)),
	}}
	relay := &stream{topic: "relayed", route: relayed, partitions: 3, configs: map[string]*string{
		"relay.enable": new("true"), "retention.ms": kept["retention.ms"],
	}}
	mirror := &stream{topic: "mirrored", route: mirrored, partitions: 6, configs: kept}
	streams := []*stream{retained, compacted, tiered, {topic: "transactions", route: transactional, partitions: 3, configs: kept}, relay, mirror}

	l := &load{t: t, bootstrap: p.Bootstrap, source: source.Bootstrap, shell: testkit.NewShell(t, p.Bootstrap[0]), rate: rate}
	l.admin = kadm.NewClient(l.client())
	t.Cleanup(func() { l.admin.Close() })
	finish := l.start(streams)

	restarted := toRestart(t, p)
	t.Logf("%d rounds of %s at %d records/s on each of %d topics, restarting %v in turn", rounds, round, rate, len(streams), restarted)

	var samples []sample
	done := newWork()
	for i := 0; i < rounds && !t.Failed(); i++ {
		l.unbalance(i, streams)
		name := restarted[i%restarts]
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
		l.replayInEachZone(p, tiered, int32(i)%tiered.partitions)
		end := l.began.Add(time.Duration(i+1) * round)
		time.Sleep(time.Until(end.Add(-round * 2 / 3)))
		stall, window := slices.Max(append(slices.Concat(slices.Collect(maps.Values(l.takeLatencies()))...), 0)), max(time.Until(end), round/3)
		time.Sleep(window)
		s := sample{}
		clients := s.addClients(t, l.takeLatencies(), window)
		for _, process := range p.Processes() {
			metrics := scrape(t, process)
			s.addUsage(t, process.Name, metrics)
			done.add(process, metrics, i >= rounds/2)
		}
		samples = append(samples, s)
		t.Logf("round %2d: %-13s longest delay %5.2f s; then %s%.0f MiB, %.0f files, %.0f goroutines",
			i+1, name, stall.Seconds(), clients, s.total("resident MiB"), s.total("open files"), s.total("goroutines"))
	}
	if t.Failed() {
		return
	}
	finish()
	done.check(t)
	if rounds >= comparedRounds {
		// Logs and caches fill, and a process connects to more storage nodes when it first stands in for another.
		warmUp := max(rounds/6, restarts)
		compare(t, samples[warmUp:][:rounds/4], samples[rounds-rounds/4:])
	} else {
		t.Logf("the end is not compared with the beginning, which takes a run of %s", comparedRounds*minRound)
	}
	l.checkRetention(retained, tiered, relay, mirror)
	if first, missing := l.replay(compacted, 0); first+missing == 0 {
		t.Error("got no compacted record, want some")
	}
}

// toRestart names all processes but the first of each service, whose leaks then add up.
func toRestart(t *testing.T, p *testkit.Playground) (names []string) {
	spared := map[string]bool{}
	for _, process := range p.Processes() {
		if spared[process.Service] {
			names = append(names, process.Name)
		}
		spared[process.Service] = true
	}
	if len(names) != restarts {
		t.Fatalf("got %v to restart, want %d processes", names, restarts)
	}
	return names
}

func (l *load) checkRetention(streams ...*stream) {
	starts, err := l.admin.ListStartOffsets(l.t.Context(), topicsOf(streams)...)
	ok(l.t, err)
	starts.Each(func(o kadm.ListedOffset) {
		if o.Offset <= 0 {
			l.t.Errorf("%s-%d: got the log start offset %d, want retention to have moved it", o.Topic, o.Partition, o.Offset)
		}
	})
}

func ms(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// startClusters starts the cluster under test in three zones, and in the test's own process the source of its mirror.
func startClusters(t *testing.T, round time.Duration) (*testkit.Playground, *testkit.All) {
	often := ms(round / 6)
	properties := map[string]string{
		"log.retention.check.interval.ms": often, "log.cleaner.backoff.ms": often, "log.segment.delete.delay.ms": often, "log.roll.ms": ms(round),
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
	}
	source := testkit.StartAll(t, testkit.AllOptions{Properties: maps.Clone(properties)})
	maps.Copy(properties, map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"rsm.config.cache.memory.bytes": "16777216", "rlmm.config.remote.log.metadata.topic.num.partitions": "4",
		"remote.log.manager.task.interval.ms": often,

		"relay.min.object.bytes": "0", "relay.retention.ms": ms(round),

		// Moves end within a round, and how full the machine's disk is does not matter.
		"balancer.mode": "full", "balancer.interval.ms": "500", "balancer.join.delay.ms": "2000", "balancer.cooldown.ms": often,
		"balancer.move.min.bytes.per.second": "16777216",
		"balancer.disk.high.percent":         "100", "balancer.disk.low.percent": "100", "balancer.disk.forecast.ms": "0",
	})
	return testkit.StartPlayground(t, testkit.PlaygroundOptions{Zones: 3, Storage: drainedNode, Tiering: 3, Mirroring: 2, Properties: properties}), source
}

// start runs the streams. finish stops the producers and waits until all their records have been consumed.
func (l *load) start(streams []*stream) (finish func()) {
	t := l.t
	for _, s := range streams {
		l.create(s)
	}
	l.takeLatencies()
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

// create makes a stream's topic. A mirrored one is made at the source, and comes here through a link.
func (l *load) create(s *stream) {
	if s.route != mirrored {
		_, err := l.admin.CreateTopic(l.t.Context(), s.partitions, 3, s.configs, s.topic)
		ok(l.t, err)
		return
	}
	source := kadm.NewClient(l.client(kgo.SeedBrokers(l.source)))
	defer source.Close()
	_, err := source.CreateTopic(l.t.Context(), s.partitions, 1, s.configs, s.topic)
	ok(l.t, err)
	l.run(fmt.Sprintf("links create %s --source %s --topics %[1]s -r 3", s.topic, l.source))
	wait.For(l.t, "the mirror "+s.topic, func() bool {
		topics, err := l.admin.ListTopics(l.t.Context())
		return err == nil && topics.Has(s.topic)
	})
}

// awaitPreferredLeaders waits for restarted replicas and running moves, and restores the leaders, so that rounds are comparable.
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
