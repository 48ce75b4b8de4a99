//go:build jvm

package jvm

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// sourceKafka is a release of Apache Kafka that is mirrored.
type sourceKafka struct {
	release string
	prepare func(t *testing.T, properties ...string) *kafka
	// oldFormats says that it can still store formats 0 and 1, and tiers that it has a remote tier.
	oldFormats, tiers bool
}

func sourceKafkas() []sourceKafka {
	earlier := func(artifact, release string, oldFormats bool) sourceKafka {
		return sourceKafka{release: release, oldFormats: oldFormats, prepare: func(t *testing.T, properties ...string) *kafka {
			return newEarlierKafka(t, installEarlier(t, artifact, release), properties...)
		}}
	}
	current := sourceKafka{release: "4.4.0", tiers: true, prepare: func(t *testing.T, properties ...string) *kafka {
		k := installTools(t)
		s := newKafka(t, k, append(properties, "remote.log.storage.system.enable=true", "remote.log.storage.manager.class.name=DirectoryStore",
			"rsm.config.dir="+t.TempDir(), "remote.log.metadata.manager.listener.name=PLAINTEXT", "remote.log.manager.task.interval.ms=200",
			"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
			"rlmm.config.remote.log.metadata.topic.num.partitions=1", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0")...)
		s.tools = &tools{classPath: k.classPath + string(os.PathListSeparator) + k.compile(t), logging: k.logging}
		return s
	}}
	return []sourceKafka{earlier("kafka_2.12", "2.1.1", true), earlier("kafka_2.13", "2.8.2", true), earlier("kafka_2.13", "3.9.1", false), current}
}

// mirrored is an Apache Kafka and the Chancery that mirrors it.
type mirrored struct {
	t                   *testing.T
	source, destination string
	shell               *testkit.Shell
	topics              []string
}

// run runs a command on the destination, which must succeed.
func (m *mirrored) run(line string) result {
	m.t.Helper()
	return result{t: m.t, call: line, output: m.shell.Run(line)}.never(`^\[(exit status|signal:) `)
}

func (m *mirrored) client(address string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address))...)
	m.check(err)
	m.t.Cleanup(client.Close)
	return client
}

func (m *mirrored) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mirrored) create(topic string, configs map[string]string) {
	makeTopic(m.t, m.source, topic, 1, 1, configs)
	m.topics = append(m.topics, topic)
}

func numbered(topic string, n, valueBytes int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i % 7)), Value: fmt.Appendf(nil, "%0*d", valueBytes, i)})
	}
	return records
}

// fill writes a topic for each thing that a log can hold, and returns the producer whose transaction is still open.
func (m *mirrored) fill(s sourceKafka) *kgo.Client {
	t := m.t
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	m.create("codecs", map[string]string{"retention.ms": "123456789"})
	for _, codec := range codecs {
		produceAll(t, m.source, numbered("codecs", 50, 100), kgo.ProducerBatchCompression(codec))
	}
	if s.oldFormats {
		for _, format := range []string{"0.9.0", "0.10.2"} {
			topic := "format-" + format
			m.create(topic, map[string]string{"message.format.version": format})
			for _, codec := range codecs[:4] {
				produceAll(t, m.source, numbered(topic, 50, 100), kgo.ProducerBatchCompression(codec), kgo.DisableIdempotentWrite())
			}
		}
	}
	m.create("compacted", map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0.01"})
	wait.For(t, "the source to compact", func() bool {
		produceAll(t, m.source, numbered("compacted", 20, 10))
		return m.read(m.source, "compacted", kgo.ReadUncommitted())[0].offset > 0
	})
	if s.tiers {
		m.create("tiered", map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.bytes": "1"})
		produceAll(t, m.source, numbered("tiered", 400, 10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		wait.Until(t, "the source to tier", func() error {
			starts, err := admin(t, m.source).ListLocalLogStartOffsets(t.Context(), "tiered")
			if start, _ := starts.Lookup("tiered", 0); err != nil || start.Offset <= 0 {
				return fmt.Errorf("the local log starts at %d (%w)", start.Offset, err)
			}
			return nil
		})
	}
	m.create("ledger", nil)
	producer := m.client(m.source, kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	for _, value := range []string{"aborted", "committed", "open"} {
		m.check(producer.BeginTransaction())
		m.check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "ledger", Value: []byte(value)}).FirstErr())
		if value != "open" {
			m.check(producer.EndTransaction(t.Context(), value == "committed"))
		}
	}
	return producer
}

type readRecord struct {
	offset     int64
	key, value string
	control    bool
}

// read returns a topic's records and markers, up to the end that an isolation level sees now.
func (m *mirrored) read(address, topic string, isolation kgo.IsolationLevel) (records []readRecord) {
	ctx, cancel := context.WithTimeout(m.t.Context(), stateTime)
	defer cancel()
	client := m.client(address, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords())
	defer client.Close()
	list := kadm.NewClient(client).ListEndOffsets
	if isolation == kgo.ReadCommitted() {
		list = kadm.NewClient(client).ListCommittedOffsets
	}
	ends, err := list(ctx, topic)
	m.check(err)
	for end, _ := ends.Lookup(topic, 0); len(records) == 0 || records[len(records)-1].offset < end.Offset-1; {
		fetches := client.PollFetches(ctx)
		m.check(fetches.Err())
		for r := range fetches.RecordsAll() {
			records = append(records, readRecord{r.Offset, string(r.Key), string(r.Value), r.Attrs.IsControl()})
		}
	}
	return records
}

// awaitEqual waits, because each side compacts in its own time.
func (m *mirrored) awaitEqual(topic string) {
	for _, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		wait.Until(m.t, "equal records in "+topic, func() error {
			got := m.read(m.destination, topic, isolation)
			want := m.read(m.source, topic, isolation)
			if topic == "compacted" { // The mirror may keep records that the source has removed since.
				got = slices.DeleteFunc(got, func(r readRecord) bool { return !slices.Contains(want, r) })
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %d records up to %.80v, want %d up to %.80v", len(got), got[max(len(got)-1, 0):], len(want), want[len(want)-1])
			}
			return nil
		})
	}
}

// checkConverted compares with what was written, because franz-go cannot read the source's lz4 in format 0.
func (m *mirrored) checkConverted(topic string) {
	var want []readRecord
	for i, r := range slices.Repeat(numbered(topic, 50, 100), 4) {
		want = append(want, readRecord{int64(i), string(r.Key), string(r.Value), false})
	}
	if got := m.read(m.destination, topic, kgo.ReadUncommitted()); !slices.Equal(got, want) {
		m.t.Errorf("%s has %d records, which are not the %d that were written", topic, len(got), len(want))
	}
}

func TestMirrorApacheKafka(t *testing.T) {
	for _, s := range sourceKafkas() {
		t.Run(s.release, func(t *testing.T) {
			source := s.prepare(t, "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "auto.create.topics.enable=false")
			source.start(t)
			p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
				Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 2, NoNodePorts: true,
				Properties: map[string]string{"default.replication.factor": "3", "mirroring.sync.interval.ms": "300", "offsets.topic.num.partitions": "2"},
			})
			m := &mirrored{t: t, source: source.bootstrap, destination: p.Bootstrap[0], shell: testkit.NewShell(t, p.Bootstrap[0])}
			open := m.fill(s)
			var offsets kadm.Offsets
			offsets.Add(kadm.Offset{Topic: "codecs", At: 80, LeaderEpoch: 0, Metadata: "mine"})
			m.check(admin(t, m.source).CommitAllOffsets(t.Context(), "readers", offsets))

			m.run("chancery links create old --topics '.*' --source " + m.source).says(`^codecs +1 +250 +-$`).never("__")
			m.run("chancery mirrors list --wait " + strings.Join(m.topics, " "))
			for _, topic := range m.topics {
				if strings.HasPrefix(topic, "format-") {
					m.checkConverted(topic)
				} else {
					m.awaitEqual(topic)
				}
			}
			m.run("chancery mirrors verify").counts(len(m.topics), ` equal$`)
			m.run("chancery configs get topic codecs retention.ms -o json").says(`"123456789"`)
			m.checkIdentity(s)

			// A restart gives the source's partitions new leader epochs.
			m.check(open.EndTransaction(t.Context(), kgo.TryCommit))
			source.stop(t)
			source.start(t)
			produceAll(t, m.source, numbered("codecs", 10, 10))
			m.run("chancery mirrors list --link old --wait && chancery mirrors promote --link old --unfenced --execute").counts(len(m.topics), ` promoted `)
			m.awaitEqual("codecs")
			m.awaitEqual("ledger")
			m.run("chancery produce codecs next && chancery consume codecs --from 260").says(`^0 +260 .* next$`)
			committed, err := admin(t, m.destination).FetchOffsets(t.Context(), "readers")
			if got, _ := committed.Lookup("codecs", 0); err != nil || got.At != 80 || got.Metadata != "mine" || got.LeaderEpoch != -1 {
				t.Errorf("the group is at %+v (%v), want offset 80 with its metadata and no leader epoch", got, err)
			}
		})
	}
}

// checkIdentity checks the topic ids, and that only batches of the old formats were changed.
func (m *mirrored) checkIdentity(s sourceKafka) {
	theirs, err := admin(m.t, m.source).ListTopics(m.t.Context())
	m.check(err)
	ours, err := admin(m.t, m.destination).ListTopics(m.t.Context())
	m.check(err)
	partitions := m.run("chancery mirrors list --partitions -o wide")
	for _, topic := range m.topics {
		if id := theirs[topic].ID; id != ours[topic].ID && s.release != "2.1.1" {
			m.t.Errorf("%s has the id %s, want %s", topic, ours[topic].ID, id)
		}
		changed := `0 +0`
		if strings.HasPrefix(topic, "format-") {
			changed = `\d+ +[1-9]\d*`
		}
		partitions.says(`^` + regexp.QuoteMeta(topic) + `:0 .* ` + changed + `$`)
	}
}
