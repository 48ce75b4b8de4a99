package testkit

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/wait"
)

// RemoteCompaction has the configs of a topic that is compacted in the store within seconds. Its tombstones stay for a day.
var RemoteCompaction = []string{
	"cleanup.policy=compact", "remote.storage.enable=true", "local.retention.ms=300", "max.compaction.lag.ms=1000", "file.delete.delay.ms=200",
}

const (
	// versionKey ends each committed transaction, and so tells a reader where the table ends.
	versionKey = "version"
	tableKeys  = 30
)

// Table writes transactions to a compacted topic with one partition, and knows the value that each key must have.
// One goroutine may write while others read.
type Table struct {
	Topic string

	c        *Cluster
	random   *rand.Rand
	producer *kgo.Client

	mu      sync.Mutex
	version int
	values  map[string]string
}

// CreateTable creates a table's topic. Of two configs with one key, the later counts.
func (c *Cluster) CreateTable(topic string, replicas int16, configs ...[]string) *Table {
	c.t.Helper()
	c.CreateTopic(topic, 1, replicas, slices.Concat(configs...)...)
	return (&Table{values: map[string]string{}}).In(c, topic)
}

// In returns the table as it is now, for a topic that has a copy of it.
func (t *Table) In(c *Cluster, topic string) *Table {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &Table{Topic: topic, c: c, random: rand.New(rand.NewPCG(uint64(t.version), 0)), version: t.version, values: maps.Clone(t.values)}
}

// Commit writes records in a transaction. Each is key=value, or the key of a tombstone.
func (t *Table) Commit(records ...string) error {
	t.mu.Lock()
	t.version++
	records = append(slices.Clip(records), versionKey+"="+strconv.Itoa(t.version))
	for _, r := range records {
		if key, value, hasValue := strings.Cut(r, "="); hasValue {
			t.values[key] = value
		} else {
			delete(t.values, key)
		}
	}
	t.mu.Unlock()
	return t.transact(kgo.TryCommit, records)
}

// Abort replaces and deletes some keys in a transaction that it aborts.
func (t *Table) Abort() error { return t.transact(kgo.TryAbort, t.changes("aborted")) }

// Change aborts a transaction, and commits one that replaces and deletes some keys.
func (t *Table) Change() error {
	if err := t.Abort(); err != nil {
		return err
	}
	return t.Commit(t.changes("committed")...)
}

// Renew gives each key that Change may pick a value, so that none of their earlier tombstones matters to a reader.
func (t *Table) Renew() error {
	var records []string
	for i := range tableKeys {
		records = append(records, fmt.Sprint("k", i, "=renewed"))
	}
	return t.Commit(records...)
}

// KeepChanging changes the table until the returned function is called, or the test ends.
func (t *Table) KeepChanging() (stop func()) {
	ctx, cancel := context.WithCancel(t.c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			if err := t.Change(); err != nil && t.c.t.Context().Err() == nil {
				t.c.t.Errorf("change %s: %v", t.Topic, err)
				return
			}
		}
	})
	t.c.t.Cleanup(writer.Wait)
	return func() {
		cancel()
		writer.Wait()
	}
}

func (t *Table) changes(value string) (records []string) {
	for range tableKeys / 3 {
		r := fmt.Sprint("k", t.random.IntN(tableKeys))
		if t.random.IntN(4) > 0 {
			r += fmt.Sprint("=", value, "-", t.random.Uint32())
		}
		records = append(records, r)
	}
	return records
}

func (t *Table) transact(end kgo.TransactionEndTry, records []string) error {
	if t.producer == nil {
		t.producer = t.c.NewClient(kgo.TransactionalID("writer-of-"+t.Topic), kgo.DefaultProduceTopic(t.Topic), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	}
	var batch []*kgo.Record
	for _, r := range records {
		key, value, hasValue := strings.Cut(r, "=")
		record := &kgo.Record{Key: []byte(key)}
		if hasValue {
			record.Value = []byte(value)
		}
		batch = append(batch, record)
	}
	ctx, cancel := context.WithTimeout(t.c.t.Context(), wait.DefaultLimit)
	defer cancel()
	// An idempotent producer does not give up on a batch that it has sent.
	defer context.AfterFunc(ctx, t.producer.Close)()
	if err := t.producer.BeginTransaction(); err != nil {
		return err
	}
	if err := t.producer.ProduceSync(ctx, batch...).FirstErr(); err != nil {
		return err
	}
	return t.producer.EndTransaction(ctx, end)
}

// Scan is what one reader has made of a table's records, from the start on.
type Scan struct {
	// Records counts what it has taken.
	Records int

	table     *Table
	keys      map[string]bool
	got, want map[string]string
}

// NewScan returns a scan that has no record yet.
func (t *Table) NewScan() *Scan {
	return &Scan{table: t, keys: map[string]bool{}, got: map[string]string{}}
}

// Take applies the next record, and reports whether the table has more.
func (s *Scan) Take(key, value []byte) (more bool) {
	s.Records++
	s.keys[string(key)] = true
	if len(value) == 0 {
		delete(s.got, string(key))
	} else {
		s.got[string(key)] = string(value)
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if s.got[versionKey] != strconv.Itoa(s.table.version) {
		return true
	}
	s.want = maps.Clone(s.table.values)
	return false
}

// Err returns how the scan differs from the table.
func (s *Scan) Err() error {
	if s.want == nil {
		return fmt.Errorf("%s ends too early, after %d records, with version %q", s.table.Topic, s.Records, s.got[versionKey])
	}
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(s.got)), slices.Sorted(maps.Keys(s.want))) {
		if s.got[key] != s.want[key] {
			return fmt.Errorf("key %q of %s has the value %.40q, want %.40q", key, s.table.Topic, s.got[key], s.want[key])
		}
	}
	return nil
}

func (t *Table) scan(isolation kgo.IsolationLevel) *Scan {
	t.c.t.Helper()
	reader := t.c.NewClient(kgo.ConsumeTopics(t.Topic), kgo.FetchIsolationLevel(isolation), kgo.MetadataMinAge(50*time.Millisecond))
	defer reader.Close()
	s := t.NewScan()
	for ctx := wait.Context(t.c.t); ; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.c.t.Fatalf("%v: %v", s.Err(), err)
		}
		for r := range fetches.RecordsAll() {
			if !s.Take(r.Key, r.Value) {
				return s
			}
		}
	}
}

// Check wants a read_committed consumer to get exactly the table. It returns the number of records that this took.
func (t *Table) Check() int {
	t.c.t.Helper()
	s := t.scan(kgo.ReadCommitted())
	t.c.Must(s.Err())
	return s.Records
}

// Compaction returns the state of the table's compaction in the store; zero while no instance reports it.
func (t *Table) Compaction() report.RemoteCompaction {
	result, _ := report.Tiering.Get(wait.Context(t.c.t), t.c.Client, report.TopicsQuery{}) // It then has no rows.
	for _, row := range result.Rows {
		if row.Topic == t.Topic && !row.Deleted {
			return row.Compaction
		}
	}
	return report.RemoteCompaction{}
}

// CheckCompacted waits for a round, and wants exactly the table from one record of each key.
func (t *Table) CheckCompacted() {
	t.c.t.Helper()
	t.AwaitRound()
	s := t.scan(kgo.ReadCommitted())
	t.c.Must(s.Err())
	if s.Records > len(s.keys) {
		t.c.t.Fatalf("%s has %d records of %d keys after a round, want one of each", t.Topic, s.Records, len(s.keys))
	}
}

// AwaitRound waits until a round in the store has covered all that the topic has now.
func (t *Table) AwaitRound() {
	t.c.t.Helper()
	var ends []int64
	wait.Until(t.c.t, "the end of "+t.Topic, func() (err error) {
		ends, err = t.c.EndOffsets(t.Topic)
		return err
	})
	wait.Until(t.c.t, "a round of "+t.Topic, func() error {
		if state := t.Compaction(); state.CleanOffset < ends[0] {
			return fmt.Errorf("got %+v, want the clean offset %d", state, ends[0])
		}
		return nil
	})
}

// AwaitPurged waits until the table has one record for each key, and neither a tombstone nor an aborted record.
func (t *Table) AwaitPurged() {
	t.c.t.Helper()
	wait.Until(t.c.t, t.Topic+" to have only its values", func() error {
		if s := t.scan(kgo.ReadUncommitted()); s.Records != len(s.want) {
			return fmt.Errorf("got %d records for %d keys, and the state %+v", s.Records, len(s.want), t.Compaction())
		}
		return nil
	})
	t.Check()
}

// CreateSparseTables returns tables whose remote segments begin and end with offsets that have no record. One has no remote record
// at all. Only the last has tombstones and aborted records: some in the store, behind its compacted part, and some on the disk.
func (c *Cluster) CreateSparseTables() []*Table {
	c.t.Helper()
	purging := []string{"delete.retention.ms=200"}
	emptied := c.CreateTable("emptied", 1, RemoteCompaction, purging)
	purged := c.CreateTable("purged", 1, RemoteCompaction, purging)
	marked := c.CreateTable("marked", 1, RemoteCompaction)
	tables := []*Table{emptied, purged, marked}
	for range 5 {
		c.Must(purged.Change())
		c.Must(marked.Change())
	}
	for _, t := range tables {
		c.Must(t.Abort())
	}
	for _, t := range tables {
		t.AwaitRound()
	}
	purged.AwaitPurged()

	c.SetTopicConfig(marked.Topic, "max.compaction.lag.ms", "3600000")
	c.SetTopicConfig(marked.Topic, "min.compaction.lag.ms", "3600000")
	c.Must(marked.Change())
	ends, err := c.EndOffsets(marked.Topic)
	c.Must(err)
	wait.Until(c.t, "an aborted transaction to be only remote", func() error {
		if starts, err := c.LocalStartOffsets(marked.Topic); err != nil || starts[0] < ends[0] {
			return fmt.Errorf("the local log starts at %v (%w), want %d", starts, err, ends[0])
		}
		return nil
	})
	for _, t := range tables {
		c.SetTopicConfig(t.Topic, "local.retention.ms", "3600000")
	}
	c.Must(emptied.Commit())
	c.Must(purged.Commit())
	c.Must(marked.Change())
	return tables
}
