package kafkaadmin

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/extensions/report"
)

// pretended is a replica whose records are like "a=1 . a=", one for each offset. A dot is none, and "a=" is a tombstone.
type pretended struct {
	records string
	// later are the records that arrive once the comparison has begun.
	later        string
	start, stuck int64
	retained     int64
}

func (p pretended) answer(from int64, reads bool) report.ReplicaContents {
	records := strings.Fields(p.records)
	if reads {
		records = append(records, strings.Fields(p.later)...)
	}
	end := int64(len(records))
	row := report.ReplicaContents{
		StartOffset: p.start, LocalStartOffset: p.start, RetainedOffset: max(p.start, p.retained), HighWatermark: end,
		StableOffset: cmp.Or(p.stuck, end), NextOffset: min(from+2, end),
	}
	for offset := from; reads && offset < row.NextOffset; offset++ {
		if key, value, ok := strings.Cut(records[offset], "="); ok {
			d := report.Digest{Offset: offset}
			copy(d.Key[:], key)
			copy(d.Value[:], value)
			row.Digests = d.AppendTo(row.Digests)
		}
	}
	return row
}

func TestVerifyReplicas(t *testing.T) {
	const whole = "a=1 b=1 a=2 b="
	for name, test := range map[string]struct {
		compacted        bool
		leader, follower pretended
		want             string
	}{
		"the same records":       {false, pretended{records: whole}, pretended{records: whole}, `^\|$`},
		"an aborted record":      {false, pretended{records: "a=1 . a=2"}, pretended{records: "a=1 b=1 a=2"}, `^\|has other records`},
		"compacted further":      {true, pretended{records: ". . a=2 ."}, pretended{records: whole}, `^\|$`},
		"a deleted key":          {true, pretended{records: ". . a=2 ."}, pretended{records: "a=1 b=1 a=2 ."}, `^\|.*1 more, 0 f.* 1$`},
		"the leader has kept it": {true, pretended{records: "a=1 b=1 . ."}, pretended{records: whole}, `^\|.*0 more, 1 fewer, 1 with`},
		"replaced meanwhile":     {true, pretended{records: ". b=1", later: "a=2"}, pretended{records: "a=1 b=1", later: "a=2"}, `^\|$`},
		"a lost marker":          {true, pretended{records: whole, stuck: 1}, pretended{records: whole}, `^has an open.*\|$`},
		"skipped history":        {false, pretended{records: whole}, pretended{records: whole, start: 2}, `^\|lacks the offsets 0 to 1`},
		"expired earlier":        {false, pretended{records: whole, retained: 3}, pretended{records: ". . a=2 b=", start: 2}, `^\|$`},
		"behind":                 {false, pretended{records: whole}, pretended{records: "a=1"}, `^\|it is behind`},
		"away":                   {false, pretended{records: whole}, pretended{}, `^\|its node is down`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := func(from map[int32]int64) (map[int32]report.ReplicaContents, error) {
					rows := map[int32]report.ReplicaContents{}
					for node, p := range map[int32]pretended{1: test.leader, 2: test.follower} {
						offset, reads := from[node]
						if row := p.answer(offset, reads); p.records != "" {
							row.Compacted = test.compacted
							rows[node] = row
						}
					}
					return rows, nil
				}
				checks, err := verifyReplicas(t.Context(), Partition{Leader: 1, Replicas: []int32{1, 2}}, read, func(int64) {})
				if err != nil {
					t.Fatal(err)
				}
				got := checks[0].Difference + checks[0].Error + "|" + checks[1].Difference + checks[1].Error
				if !regexp.MustCompile(test.want).MatchString(got) {
					t.Errorf("got %q, want %s", got, test.want)
				}
			})
		})
	}
}

func TestRecopyKeepsWhatMayBeTheLastCopy(t *testing.T) {
	type state struct {
		p       Partition
		rows    map[int32]report.ReplicaContents
		damages []report.Damage
	}
	for want, change := range map[string]func(*state){
		"": func(s *state) {
			s.p.ISR = []int32{1, 2}
			s.damages = []report.Damage{{Node: 3}}
		},
		"has no replica":         func(s *state) { s.p.Replicas = []int32{1, 2} },
		"only replica":           func(s *state) { s.p.Replicas = []int32{3} },
		"no leader":              func(s *state) { s.p.Leader = -1 },
		"node 3 leads":           func(s *state) { s.p.Leader = 3 },
		"node 2 is out of sync":  func(s *state) { s.p.ISR = []int32{1, 3} },
		"node 2 cannot be":       func(s *state) { delete(s.rows, 2) },
		"the leader starts at 5": func(s *state) { s.rows[1] = report.ReplicaContents{StartOffset: 5} },
		"node 1 has damaged":     func(s *state) { s.damages = []report.Damage{{Node: 1}} },
	} {
		s := state{p: Partition{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}}}
		s.rows = map[int32]report.ReplicaContents{1: {}, 2: {}, 3: {}}
		change(&s)
		err := checkRecopy(s.p, 3, s.rows, s.damages)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
