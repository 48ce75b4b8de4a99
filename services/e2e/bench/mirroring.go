package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	generator "chancery.example/chancery.git/services/admin/load"
)

const (
	historyBytes       = 1 << 30
	historyRecordBytes = 1 << 10
	historyPartitions  = 6
	idlePartitions     = 10_000
)

// mirrorMakerProperties give MirrorMaker 2 large batches and fetches, and nothing to do but the copy.
const mirrorMakerProperties = `clusters=old,new
old.bootstrap.servers=%s
new.bootstrap.servers=%s
old->new.enabled=true
old->new.topics=mm2-.*
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
tasks.max=2
refresh.topics.interval.seconds=1
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
new.producer.batch.size=524288
new.producer.linger.ms=10
new.producer.send.buffer.bytes=-1
old.consumer.max.poll.records=5000
old.consumer.receive.buffer.bytes=-1
`

// mirroring measures links from Apache Kafka to one cluster.
type mirroring struct {
	options
	source, target *cluster
	// figures has the values of each figure by round, in the order of names.
	names   []string
	figures map[string][]float64
}

// measureMirroring copies a topic's history with a link and with MirrorMaker 2 in turns. The first round only warms the JVMs up.
func measureMirroring(ctx context.Context, o options, dir string) (err error) {
	// Topics are deleted instead of trimmed, and frequent checks of retention would be most of the idle partitions' cost.
	o.settings = append([]string{"log.segment.delete.delay.ms=0", "log.retention.check.interval.ms=300000"}, o.settings...)
	clusters, err := startChosen(ctx, o, dir)
	defer func() { err = errors.Join(err, stopAll(clusters)) }()
	if err != nil {
		return err
	}
	if len(clusters) != 2 || clusters[1].name != kafkaShape {
		return errors.New("--mirror-maker-jars needs --kafka-jars, and one shape in --only")
	}
	m := &mirroring{options: o, source: clusters[1], target: clusters[0], figures: map[string][]float64{}}
	if err := m.catchUps(ctx, dir); err != nil {
		return err
	}
	if err = m.lag(ctx); err == nil {
		err = m.idle(ctx)
	}
	for _, name := range m.names {
		values := slices.Sorted(slices.Values(m.figures[name]))
		fmt.Printf("%-52s %8.2f  (%.2f to %.2f)\n", name, values[len(values)/2], values[0], values[len(values)-1])
	}
	return err
}

func (m *mirroring) note(name string, value float64) {
	if m.figures[name] == nil {
		m.names = append(m.names, name)
	}
	m.figures[name] = append(m.figures[name], value)
}

func (m *mirroring) command(ctx context.Context, line string) error {
	args := append(strings.Fields(line), "-b", m.target.bootstrap[0], "--timeout", "5m")
	if out, err := exec.CommandContext(ctx, m.binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("chancery %s: %w: %s", line, err, out)
	}
	return nil
}

func (m *mirroring) catchUps(ctx context.Context, dir string) error {
	file := filepath.Join(dir, "mm2.properties")
	if err := os.WriteFile(file, fmt.Appendf(nil, mirrorMakerProperties, m.source.bootstrap[0], m.target.bootstrap[0]), 0o600); err != nil {
		return err
	}
	maker := &cluster{shape: shape{name: "MirrorMaker 2"}}
	if err := maker.spawn(exec.CommandContext(ctx, "java", "-Xms1g", "-Xmx1g", "-cp", filepath.Join(m.mirrorMakerJars, "*"),
		"org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "new")); err != nil {
		return err
	}
	var err error
	for round := 0; round <= m.rounds && err == nil; round++ {
		if err = m.catchUp(ctx, round, maker); round == 0 {
			m.names, m.figures = nil, map[string][]float64{}
		}
	}
	return errors.Join(err, maker.stop())
}

func history(c *cluster, topic string) generator.Load {
	return generator.Load{
		Client: []kgo.Opt{kgo.SeedBrokers(c.bootstrap...), kgo.ProducerBatchCompression(kgo.NoCompression())},
		Topic:  topic, RecordBytes: historyRecordBytes, MaxBytes: historyBytes,
	}
}

func ignore(int, time.Duration) {}

// catchUp is one round. MirrorMaker 2 is stopped with a signal except in its own turn.
func (m *mirroring) catchUp(ctx context.Context, round int, maker *cluster) error {
	copied, linked := fmt.Sprint("mm2-", round), fmt.Sprint("link-", round)
	if err := maker.servers[0].Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for _, topic := range []string{copied, linked} {
		if _, err := m.source.admin().CreateTopic(ctx, historyPartitions, 1, nil, topic); err != nil {
			return err
		}
		if err := history(m.source, topic).Produce(ctx, ignore); err != nil {
			return err
		}
	}
	clients, err := m.produceAndFetch(ctx, fmt.Sprint("clients-", round))
	if err != nil {
		return err
	}
	if err := m.command(ctx, fmt.Sprintf("links create %s --topics %[1]s --source %s", linked, m.source.bootstrap[0])); err != nil {
		return err
	}
	linkRate, linkCPU, err := m.watch(ctx, linked, m.target)
	if err = errors.Join(err, maker.servers[0].Process.Signal(syscall.SIGCONT)); err != nil {
		return err
	}
	makerRate, makerCPU, err := m.watch(ctx, copied, &cluster{pids: slices.Concat(m.target.pids, maker.pids)})
	if err != nil {
		return err
	}
	m.note("link, MB/s", linkRate)
	m.note("MirrorMaker 2, MB/s", makerRate)
	m.note("link against MirrorMaker 2, rate", linkRate/makerRate)
	m.note("link, CPU s/GiB", linkCPU)
	m.note("a produce and a fetch, CPU s/GiB", clients)
	m.note("link against a produce and a fetch, CPU", linkCPU/clients)
	m.note("MirrorMaker 2 with its destination, CPU s/GiB", makerCPU)
	if err := m.command(ctx, "mirrors failover --execute --link "+linked); err != nil {
		return err
	}
	_, err = m.source.admin().DeleteTopics(ctx, copied, linked)
	return errors.Join(err, m.command(ctx, "links delete "+linked), m.command(ctx, "topics delete "+linked+" "+copied))
}

// produceAndFetch returns the CPU seconds that the target spends on a client that writes a GiB, and one that reads it.
func (m *mirroring) produceAndFetch(ctx context.Context, topic string) (float64, error) {
	if _, err := m.target.admin().CreateTopic(ctx, historyPartitions, -1, nil, topic); err != nil {
		return 0, err
	}
	before := m.target.usage().cpuSeconds
	if err := history(m.target, topic).Produce(ctx, ignore); err != nil {
		return 0, err
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(m.target.bootstrap...), kgo.ConsumeTopics(topic))
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	for left := historyBytes / historyRecordBytes; left > 0; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		left -= fetches.NumRecords()
	}
	used := m.target.usage().cpuSeconds - before
	_, err = m.target.admin().DeleteTopic(ctx, topic)
	return used, err
}

// await returns when a topic has at least a number of records in the target, and how many it has.
func (m *mirroring) await(ctx context.Context, topic string, records int64) (have int64, err error) {
	for have < records && err == nil {
		err = pause(ctx, 20*time.Millisecond, nil)
		ends, _ := m.target.admin().ListEndOffsets(ctx, topic) // The topic may not exist yet.
		have = 0
		ends.Each(func(o kadm.ListedOffset) { have += max(o.Offset, 0) })
	}
	return have, err
}

// watch measures a copy from a tenth of the history on, so that finding the topic does not count. It returns MB/s and CPU s/GiB.
func (m *mirroring) watch(ctx context.Context, topic string, counted *cluster) (rate, cpu float64, err error) {
	const records = historyBytes / historyRecordBytes
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	first, err := m.await(ctx, topic, records/10)
	began, before := time.Now(), counted.usage().cpuSeconds
	if err == nil {
		_, err = m.await(ctx, topic, records)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("the copy of %s: %w", topic, err)
	}
	bytes := float64(records-first) * historyRecordBytes
	return bytes / 1e6 / time.Since(began).Seconds(), (counted.usage().cpuSeconds - before) / (bytes / (1 << 30)), nil
}

// lag measures from a record's sending at the source to a consumer of the mirror, at 2,000 records a second.
func (m *mirroring) lag(ctx context.Context) error {
	const topic = "live"
	if _, err := m.source.admin().CreateTopic(ctx, historyPartitions, 1, nil, topic); err != nil {
		return err
	}
	if err := errors.Join(m.command(ctx, "links create live --topics live --source "+m.source.bootstrap[0]), m.command(ctx, "mirrors list --wait live")); err != nil {
		return err
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(m.target.bootstrap...), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer reader.Close()
	live := history(m.source, topic)
	live.BytesPerSecond, live.MaxBytes = 2000*historyRecordBytes, 0
	running, stop := context.WithTimeout(ctx, m.warmUp+m.measureTime)
	defer stop()
	produced := make(chan error, 1)
	go func() { produced <- live.Produce(running, ignore) }()
	var meter generator.Meter
	for warm := time.Now().Add(m.warmUp); running.Err() == nil; {
		for r := range reader.PollFetches(running).RecordsAll() {
			if time.Now().After(warm) {
				meter.Observe(len(r.Value), generator.Age(r.Value))
			}
		}
	}
	figures := meter.Take()
	m.note("from the source's producer to a consumer, p99 ms", figures.Quantile(0.99).Seconds()*1000)
	m.note("from the source's producer to a consumer, max ms", figures.Max.Seconds()*1000)
	return <-produced
}

// idle measures what a link adds to the cost of the same partitions as ordinary ones.
func (m *mirroring) idle(ctx context.Context) error {
	const topics = 10
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprint("idle-", i))
		if _, err := m.source.admin().CreateTopic(ctx, idlePartitions/topics, 1, nil, names[i]); err != nil {
			return err
		}
	}
	percent := func(lines ...string) (float64, error) {
		for _, line := range lines {
			if err := m.command(ctx, line); err != nil {
				return 0, err
			}
		}
		err := pause(ctx, 10*time.Second, nil)
		before := m.target.usage().cpuSeconds
		err = errors.Join(err, pause(ctx, time.Minute, nil))
		return (m.target.usage().cpuSeconds - before) / time.Minute.Seconds() * 100, err
	}
	linked, err := percent("links create idle --unchecked --topics idle-.* --source "+m.source.bootstrap[0], "mirrors list --wait "+strings.Join(names, " "))
	if err != nil {
		return err
	}
	ordinary, err := percent("mirrors failover --execute --link idle", "links delete idle")
	m.note("10,000 idle mirror partitions, % of a core", linked)
	m.note("the same without their link, % of a core", ordinary)
	return err
}
