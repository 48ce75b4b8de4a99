package lifetime

import (
	"testing"
	"time"
)

func TestJudgeFindsPlantedFaults(t *testing.T) {
	now := time.Unix(1000, 0)
	history := func() *partition {
		p := &partition{records: []*record{
			{key: "a", outcome: committed, mirrored: true}, {key: "b", outcome: committed}, {key: "c", outcome: aborted},
			{key: "a", outcome: committed, tombstone: true}, {key: "b", outcome: committed}, {key: "d", outcome: open}, {key: "e", outcome: committed},
		}}
		for i, r := range p.records {
			r.id, r.offset, r.timestamp = i, int64(i), now.Add(time.Duration(i-10)*time.Second)
		}
		return p
	}
	read := func(ids ...int) (read []sighting) {
		for _, id := range ids {
			read = append(read, sighting{id, int64(id), true})
		}
		return read
	}
	for name, c := range map[string]struct {
		policy  policy
		archive bool
		read    []sighting
		want    string
	}{
		"everything":                         {read: read(0, 1, 3, 4)},
		"the first is missing":               {read: read(1, 3, 4), want: ruleLost},
		"the last is missing":                {read: read(0, 1, 3), want: ruleLost},
		"an aborted record":                  {read: read(0, 1, 2, 3, 4), want: ruleFalse},
		"an open transaction":                {read: read(0, 1, 3, 4, 5), want: ruleFalse},
		"a repeat":                           {read: read(0, 1, 1, 3, 4), want: ruleFalse},
		"a stranger":                         {read: read(0, 1, 3, 4, 9), want: ruleFalse},
		"another offset":                     {read: append(read(0, 1, 3), sighting{4, 5, true}), want: ruleFalse},
		"other bytes":                        {read: append(read(0, 1, 3), sighting{4, 4, false}), want: ruleFalse},
		"compacted":                          {policy: policy{compact: true}, read: read(4)},
		"a current value is compacted":       {policy: policy{compact: true}, read: read(0, 3), want: ruleLost},
		"a tombstone goes before its value":  {policy: policy{compact: true}, read: read(0, 4), want: ruleKeyReturns},
		"expired":                            {policy: policy{retention: 9 * time.Second}, read: read(3, 4)},
		"a hole among expired records":       {policy: policy{retention: 9 * time.Second}, read: read(0, 3, 4), want: ruleLost},
		"expired early":                      {policy: policy{retention: 9 * time.Second}, read: read(4), want: ruleLost},
		"over the size":                      {policy: policy{retentionBytes: 7 * maxOffsetBytes}, read: read(3, 4)},
		"within the size":                    {policy: policy{retentionBytes: 7 * maxOffsetBytes}, read: read(4), want: ruleLost},
		"an archive keeps what it has had":   {policy: policy{retention: 9 * time.Second}, archive: true, read: read(0, 3, 4)},
		"an archive expires with its source": {policy: policy{retention: 9 * time.Second}, archive: true, read: read(3, 4), want: ruleLost},
	} {
		p, got := history(), ""
		p.allowRemovals(c.policy, now)
		if v := p.judge(c.read, viewpoint{site: "east", archive: c.archive}); v != nil {
			got = v.rule
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
