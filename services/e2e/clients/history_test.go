package clients

import (
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
)

// TestHistory sees to it that the checker finds what it is there for.
func TestHistory(t *testing.T) {
	slots.Parallel(t)
	s := Source{Topic: "t", Producer: 1, Keys: 3}
	record := func(partition int32, offset int64, seq int) Consumed {
		return Consumed{Topic: "t", Partition: partition, Offset: offset, Key: s.Key(seq), Value: s.Value(seq)}
	}
	changed := record(0, 0, 0)
	changed.Value = slices.Clone(changed.Value)
	changed.Value[len(changed.Value)-1]++
	cases := []struct {
		name  string
		acked map[int]Position
		reads []Consumed
		rules Rules
		want  string
	}{
		{name: "all well", acked: map[int]Position{0: {0, 0}, 1: {1, 0}, 2: {2, -1}},
			reads: []Consumed{record(0, 0, 0), record(1, 0, 1), record(2, 0, 2)}},
		{name: "unacknowledged records may be there or not", acked: map[int]Position{0: {0, 0}}, reads: []Consumed{record(0, 0, 0), record(0, 1, 3)}},
		{name: "lost", acked: map[int]Position{0: {0, 0}, 1: {1, 0}}, reads: []Consumed{record(0, 0, 0)}, want: "record 1 of producer 1 was acknowledged"},
		{name: "duplicate", reads: []Consumed{record(0, 0, 0), record(0, 1, 0)}, want: "in the log twice"},
		{name: "duplicate allowed", reads: []Consumed{record(0, 0, 0), record(0, 1, 0)}, rules: Rules{Duplicates: true}},
		{name: "a duplicate at the acknowledged offset", acked: map[int]Position{0: {0, 1}}, reads: []Consumed{record(0, 0, 0), record(0, 1, 0)},
			rules: Rules{Duplicates: true}},
		{name: "no duplicate at the acknowledged offset", acked: map[int]Position{0: {0, 1}}, reads: []Consumed{record(0, 0, 0), record(0, 1, 3)},
			rules: Rules{Duplicates: true}, want: "acknowledged at t-0 offset 1 and read at t-0 offset 0"},
		{name: "elsewhere", acked: map[int]Position{0: {0, 7}}, reads: []Consumed{record(0, 0, 0)}, want: "acknowledged at t-0 offset 7 and read at t-0 offset 0"},
		{name: "reordered", reads: []Consumed{record(0, 0, 3), record(0, 1, 0)}, want: "record 0 of producer 1 comes after its record 3"},
		{name: "reordered allowed", reads: []Consumed{record(0, 0, 3), record(0, 1, 0)}, rules: Rules{reordered: true}},
		{name: "read twice", reads: []Consumed{record(0, 0, 0), record(0, 0, 0)}, want: "was read twice"},
		{name: "read twice allowed", reads: []Consumed{record(0, 0, 0), record(0, 0, 0)}, rules: Rules{Reread: true}},
		{name: "backwards", reads: []Consumed{record(0, 5, 0), record(0, 4, 3)}, want: "offset 4 was read after 5"},
		{name: "never sent", reads: []Consumed{record(0, 0, 10)}, want: "never sent here"},
		{name: "changed", reads: []Consumed{changed}, want: "has changed"},
		{name: "foreign", reads: []Consumed{{Topic: "t", Value: []byte("x")}}, want: "none of ours"},
		{name: "key in two partitions", reads: []Consumed{record(0, 0, 0), record(1, 0, 3)}, want: "is also in partition 0"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			h := NewHistory()
			h.Add(s)
			h.Sending(s, 10)
			for seq, at := range c.acked {
				h.Acked(s, seq, at)
			}
			for _, r := range c.reads {
				h.Read(r)
			}
			got := strings.Join(h.Check(c.rules), "\n")
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
