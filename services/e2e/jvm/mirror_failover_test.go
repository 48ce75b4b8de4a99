//go:build jvm

package jvm

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/wait"
)

// writeDistinctWords writes lines of one word each, which never repeats, so that a repetition cannot hide a line that is skipped.
func (m *mirrored) writeDistinctWords() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	client := m.client(m.source)
	var writing sync.WaitGroup
	writing.Go(func() {
		defer client.Close()
		for i := 0; ctx.Err() == nil; i++ {
			word := fmt.Append(nil, "word-", i)
			client.Produce(ctx, &kgo.Record{Topic: linesTopic, Key: word, Value: word}, nil)
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() { cancel(); writing.Wait() }
}

// failedOver is a row of `mirrors failover -o json`.
type failedOver struct {
	Topic     string
	Partition int32
	EndOffset int64 `json:"end_offset"`
	NotCopied int64 `json:"not_copied"`
	Aborted   int   `json:"aborted_count"`
}

func TestFailoverUnderStreams(t *testing.T) {
	const application = "word-count"
	k := installTools(t)
	source := newKafka(t, k, "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "group.initial.rebalance.delay.ms=0")
	source.start(t)
	for topic, partitions := range map[string]int32{linesTopic: 2, countsTopic: 2, "behind": 1, "open": 1} {
		makeTopic(t, source.bootstrap, topic, partitions, 1, nil)
	}
	first := k.start(t, "WordCount", source.bootstrap, application, t.TempDir(), "classic", "1")
	m, _ := startMirroring(t, source.bootstrap, 1, nil)
	here := admin(t, m.destination)
	stopWriting := m.writeDistinctWords()
	m.run("chancery links create old --topics '.*' --source " + m.source)
	wait.Until(t, "the application's offsets to follow", func() error {
		if offsets, err := here.FetchOffsets(t.Context(), application); err != nil || len(offsets) < 2 {
			return fmt.Errorf("got %v (%w), want the input and the repartition topic; %s", offsets, err, m.shell.Run("chancery links describe old"))
		}
		return nil
	})

	// One loss and one open transaction are certain, whatever the application is doing at the kill.
	m.run("chancery mirrors pause behind")
	open := m.client(m.source, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	m.check(open.BeginTransaction())
	m.check(open.ProduceSync(t.Context(), numbered("open", 1, 1)...).FirstErr())
	produceAll(t, m.source, numbered("behind", 7, 1))
	client := m.client(m.destination)
	wait.For(t, "the mirrors to see that", func() bool {
		result, err := report.Mirrors.Get(t.Context(), client, report.MirrorsQuery{Topics: []string{"behind", "open"}})
		return err == nil && len(result.Rows) == 2 && result.Rows[0].Copies[0].SourceEnd == 7 && result.Rows[1].Copies[0].EndOffset == 1
	})
	source.kill(t)
	first.kill(t)
	stopWriting()

	var rows []failedOver
	m.check(json.Unmarshal([]byte(m.run("chancery mirrors failover --link old --execute -o json 2>/dev/null").output), &rows))
	ends, err := here.ListEndOffsets(t.Context())
	m.check(err)
	stable, err := here.ListCommittedOffsets(t.Context())
	m.check(err)
	ends.Each(func(end kadm.ListedOffset) {
		if lso, _ := stable.Lookup(end.Topic, end.Partition); end.Err != nil || lso.Offset != end.Offset {
			t.Errorf("%s:%d is stable up to %d, and ends at %d (%v)", end.Topic, end.Partition, lso.Offset, end.Offset, end.Err)
		}
	})

	second := k.start(t, "WordCount", m.destination, application, t.TempDir(), "classic", "1")
	second.awaitLine(t, `^restored `+application+`-words-seen-changelog-\d+ [1-9]`)
	awaitNoLag(t, m.destination, application, linesTopic)
	awaitNoLag(t, m.destination, application, application+"-words-repartition")
	second.stop(t)
	counted := map[string]bool{}
	for _, r := range readAll(t, m.destination, countsTopic, kgo.ReadCommitted()) {
		counted[string(r.Key)] = true
	}
	lines := readAll(t, m.destination, linesTopic, kgo.ReadCommitted())
	if skipped := slices.DeleteFunc(slices.Clone(lines), func(r *kgo.Record) bool { return counted[string(r.Value)] }); len(skipped) > 0 {
		t.Errorf("%d of %d lines were never counted, such as %s", len(skipped), len(lines), skipped[0].Value)
	}

	source.start(t)
	m.checkLoss(rows)
}

// checkLoss compares a failover's report with the source's log. The source may have taken more after its last answer.
func (m *mirrored) checkLoss(rows []failedOver) {
	t := m.t
	ends, err := admin(t, m.source).ListEndOffsets(t.Context())
	m.check(err)
	if len(rows) != 10 {
		t.Errorf("got %+v, want the 10 partitions of the test and the application", rows)
	}
	for _, row := range rows {
		end, _ := ends.Lookup(row.Topic, row.Partition)
		lost := end.Offset - row.EndOffset
		t.Logf("%+v; the source has %d more", row, lost)
		if row.NotCopied < 0 || row.NotCopied > lost || row.Topic == "behind" && (row.NotCopied != lost || lost == 0) || row.Topic == "open" && row.Aborted != 1 {
			t.Errorf("the failover has reported %+v, and the source ends at %d", row, end.Offset)
		}
		if row.Topic != linesTopic {
			continue
		}
		values := func(address string) (values []string) {
			for _, r := range readAll(t, address, row.Topic, kgo.ReadUncommitted()) {
				if r.Partition == row.Partition {
					values = append(values, string(r.Value))
				}
			}
			return values
		}
		if got := values(m.destination); !slices.Equal(got, values(m.source)[:row.EndOffset]) {
			t.Errorf("%s:%d has %d records, want the source's first %d", row.Topic, row.Partition, len(got), row.EndOffset)
		}
	}
}
