package rehearsal

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

const tierTablesStep = "the compacted topics become tiered"

// tabled is an application with compacted topics.
type tabled interface {
	// tables returns those topics, and their tenant.
	tables() (owner tenant, topics []string)
	// reread demands the exact tables from a new reader, once the results have settled.
	reread(t testing.TB) string
}

// tierTables makes the compacted topics tiered. Without the lag, a round would wait a day for the recovery points before it.
func (r *rehearsal) tierTables(t testing.TB) {
	ms := chosenScale().localRetention.Milliseconds()
	for _, a := range r.applications {
		if a, is := a.(tabled); is {
			owner, topics := a.tables()
			for _, key := range []string{"segment.ms", "max.compaction.lag.ms"} { // A new tenant needs ten minutes.
				r.operator.run(t, "policies remove %s --tenant %s", key, owner.name)
			}
			for _, topic := range topics {
				owner.admin.run(t, "configs set topic %s remote.storage.enable=true local.retention.ms=%d segment.ms=%[2]d max.compaction.lag.ms=%d", topic, ms, 2*ms)
			}
		}
	}
}

// checkTables has each application's tables read again, after compaction has run in the store. That goes on beside the other checks.
func (r *rehearsal) checkTables(checks *sync.WaitGroup, when string) {
	for name, a := range r.applications {
		if a, is := a.(tabled); is {
			checks.Go(func() {
				r.check(name+tablesCheck+when, func(t testing.TB) string { return awaitCompacted(t, a) + "; " + a.reread(t) })
			})
		}
	}
}

// awaitCompacted waits until each partition has had a round, as its tenant sees it.
func awaitCompacted(t testing.TB, a tabled) string {
	owner, topics := a.tables()
	client := owner.admin.client(t)
	defer client.Close()
	var offsets int64
	await(t, "the compaction of "+strings.Join(topics, ", "), func() error {
		tiers, err := report.Tiering.Get(t.Context(), client, report.TopicsQuery{Topics: topics})
		if err != nil || len(tiers.Rows) < len(topics) {
			return errors.Join(err, fmt.Errorf("got %d tiered partitions", len(tiers.Rows)))
		}
		offsets = 0
		for _, s := range tiers.Rows {
			if s.Compaction.LastRoundMs == 0 || s.Compaction.CleanOffset == 0 {
				return fmt.Errorf("%s:%d has %+v, want a round", s.Topic, s.Partition, s.Compaction)
			}
			offsets += s.Compaction.CleanOffset
		}
		return nil
	})
	return fmt.Sprintf("%d offsets compacted", offsets)
}
