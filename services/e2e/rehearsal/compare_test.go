package rehearsal

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// differences collects what is wrong with a result.
type differences []string

func (d *differences) add(format string, args ...any) { *d = append(*d, fmt.Sprintf(format, args...)) }

func (d *differences) err() error {
	if len(*d) == 0 {
		return nil
	}
	return fmt.Errorf("%s (differences: %d)", slices.Min(*d), len(*d))
}

// sending is a record that the test has sent. It may be missing if it has no time of acknowledgement.
type sending struct {
	value        string
	acknowledged time.Time
}

// compareInput demands each acknowledged record once, and nothing that was not sent.
func compareInput(sent map[string]sending, input []*kgo.Record) error {
	var d differences
	if len(input) == 0 {
		d.add("the input is empty")
	}
	seen := map[string]bool{}
	for _, record := range input {
		key := string(record.Key)
		if seen[key] {
			d.add("the input has record %s twice", key)
		}
		if s, known := sent[key]; !known || s.value != string(record.Value) {
			d.add("the input has record %s as %q, want %q", key, record.Value, s.value)
		}
		seen[key] = true
	}
	for key, s := range sent {
		if !s.acknowledged.IsZero() && !seen[key] {
			d.add("the input lacks the acknowledged record %s", key)
		}
	}
	return d.err()
}

// compareTotals demands that each order has raised its account's count by one and its sum by the amount, exactly once. Amounts are unique.
func compareTotals(orders, totals []*kgo.Record) error {
	type total struct{ count, sum int }
	var d differences
	uncounted := map[string]bool{}
	for _, order := range orders {
		uncounted[string(order.Value)] = true
	}
	latest := map[string]total{}
	for _, record := range totals {
		account := string(record.Key)
		before := latest[account]
		var after total
		_, err := fmt.Sscan(string(record.Value), &after.count, &after.sum)
		order := fmt.Sprintf("%s %d", account, after.sum-before.sum)
		if err != nil || after.count != before.count+1 || !uncounted[order] {
			d.add("%s goes from \"%d %d\" to %q, which no order explains", account, before.count, before.sum, record.Value)
		}
		delete(uncounted, order)
		latest[account] = after
	}
	for order := range uncounted {
		d.add("the order %q was never counted", order)
	}
	return d.err()
}

// compareJobs demands a result for each job. Results are not written in transactions, so a restore may keep one whose job it has lost.
func compareJobs(sent map[string]sending, jobs, results []*kgo.Record) error {
	var d differences
	done := map[string]bool{}
	for _, record := range results {
		key := string(record.Key)
		if s, known := sent[key]; !known || s.value != string(record.Value) {
			d.add("job %s has the result %q, want %q", key, record.Value, s.value)
		}
		done[key] = true
	}
	for _, job := range jobs {
		if !done[string(job.Key)] {
			d.add("job %s was never done", job.Key)
		}
	}
	return d.err()
}

// compareEffort demands that most jobs were done once. A worker holds one job at a time, so no event may repeat more than a few.
func compareEffort(results []*kgo.Record) error {
	times := map[string]int{}
	repeated := 0
	for _, record := range results {
		times[string(record.Key)]++
		if times[string(record.Key)] == 2 {
			repeated++
		}
	}
	if repeated > len(times)/4 {
		return fmt.Errorf("%d of %d jobs were done more than once, want at most a quarter", repeated, len(times))
	}
	return nil
}

type span struct{ from, to time.Time }

func (s span) overlaps(other span) bool { return !s.to.Before(other.from) && !other.to.Before(s.from) }

// compareRepeats demands that a job was done only once, unless there was a disturbance between its creation and its last result.
func compareRepeats(jobs, results []*kgo.Record, disturbed []span) (judged int, err error) {
	doneAt := map[string][]time.Time{}
	for _, record := range results {
		doneAt[string(record.Key)] = append(doneAt[string(record.Key)], record.Timestamp)
	}
	var d differences
	anyLong := false
	for _, job := range jobs {
		times := doneAt[string(job.Key)]
		if len(times) == 0 {
			continue
		}
		life := span{job.Timestamp, slices.MaxFunc(times, time.Time.Compare)}
		if slices.ContainsFunc(disturbed, life.overlaps) {
			continue
		}
		judged++
		anyLong = anyLong || string(job.Value) == longJobMs
		if len(times) > 1 {
			d.add("job %s of %s ms was done %d times in a calm cluster, first at %s", job.Key, job.Value, len(times), times[0].Format(time.TimeOnly))
		}
	}
	if !anyLong {
		d.add("no long job was left undisturbed")
	}
	return judged, d.err()
}

// compareRows demands that the topics give the same rows as the tables.
func compareRows(tables, topics map[string]string) error {
	var d differences
	if len(tables) == 0 {
		d.add("the tables are empty")
	}
	for key, want := range tables {
		if topics[key] != want {
			d.add("row %s is %q, want %q", key, topics[key], want)
		}
	}
	for key := range topics {
		if _, exists := tables[key]; !exists {
			d.add("row %s is in no table", key)
		}
	}
	return d.err()
}

// offsets has an offset for each partition of some topics.
type offsets map[string][]int64

// compareEnds demands that each partition ends within two bounds.
func compareEnds(got, least, most offsets) error {
	var d differences
	for topic := range least {
		if len(got[topic]) != len(least[topic]) {
			d.add("%s has %d partitions, want %d", topic, len(got[topic]), len(least[topic]))
			continue
		}
		for partition, end := range got[topic] {
			if want := least[topic][partition]; end < want {
				d.add("%s-%d ends at %d, want at least %d", topic, partition, end, want)
			}
			if want := most[topic][partition]; end > want {
				d.add("%s-%d ends at %d, want at most %d", topic, partition, end, want)
			}
		}
	}
	return d.err()
}

// compareGoroutines demands that the last third of each service's samples comes back to about the level of the first third.
func compareGoroutines(samples map[string][]int) error {
	var d differences
	for service, counts := range samples {
		third := (len(counts) + 2) / 3
		before := slices.Max(counts[:third])
		after := slices.Min(counts[len(counts)-third:])
		if after > before+before/5+20 {
			d.add("the goroutines of %s have grown from %d to %d", service, before, after)
		}
	}
	return d.err()
}
