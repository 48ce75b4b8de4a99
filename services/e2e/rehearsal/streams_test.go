package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// streams adds up the orders of a shop with testdata/Totals.java.
type streams struct {
	pipeline
	owner tenant
}

const changelogTopic = "shop.totals-accounts-changelog"

func newStreams(t testing.TB, r *rehearsal) application {
	s := &streams{owner: r.shop, pipeline: pipeline{
		machine:     r.machine,
		login:       r.shop.app,
		inputTopic:  "shop.orders",
		outputTopic: "shop.totals",
		period:      100 * time.Millisecond,
		value:       func(number int) string { return fmt.Sprintf("account-%d %d", number%101, number) },
	}}
	r.shop.admin.run(t, "topics create %s %s -p 4", s.inputTopic, s.outputTopic)
	s.prepare(t, "Totals")
	return s
}

func (s *streams) results() []result {
	return []result{{"Streams", &s.progress, func(t testing.TB) string {
		return s.settle(t, func() error { return compareTotals(s.input, s.output) })
	}}}
}

func (s *streams) tables() (owner tenant, topics []string) { return s.owner, []string{changelogTopic} }

// reread compares the changelog with each account's last total.
func (s *streams) reread(t testing.TB) string {
	totals := map[string]string{}
	s.mu.Lock()
	for _, record := range s.output {
		totals[string(record.Key)] = string(record.Value)
	}
	s.mu.Unlock()
	client := s.login.client(t, kgo.ConsumeTopics(changelogTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), chosenScale().patience)
	defer cancel()
	table := map[string]string{}
	records := 0
	for !maps.Equal(table, totals) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(errors.Join(compareRows(totals, table), err))
		}
		records += fetches.NumRecords()
		for record := range fetches.RecordsAll() {
			table[string(record.Key)] = string(record.Value)
		}
	}
	return fmt.Sprintf("%d accounts in %d records", len(table), records)
}
