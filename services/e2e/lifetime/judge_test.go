package lifetime

import (
	"maps"
	"testing"
	"time"
)

// history returns a partition whose record i has the id and offset i, and is 10-i seconds old.
func history(now time.Time) *partition {
	p := &partition{records: []*record{
		{key: "a", outcome: committed, mirrored: true}, {key: "b", outcome: committed}, {key: "c", outcome: aborted},
		{key: "a", outcome: committed, tombstone: true}, {key: "b", outcome: committed}, {key: "d", outcome: open}, {key: "e", outcome: committed},
	}}
	for i, r := range p.records {
		r.id = i
		r.offset = int64(i)
		r.timestamp = now.Add(time.Duration(i-10) * time.Second)
	}
	return p
}

func sightings(ids ...int) (read []sighting) {
	for _, id := range ids {
		read = append(read, sighting{id, int64(id), true})
	}
	return read
}

func ruleOf(v *violation) string {
	if v == nil {
		return ""
	}
	return v.rule
}

func TestJudgeFindsPlantedFaults(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		policy  policy
		archive bool
		read    []sighting
		want    string
	}{
		"everything":                         {read: sightings(0, 1, 3, 4)},
		"the first is missing":               {read: sightings(1, 3, 4), want: ruleLost},
		"the last is missing":                {read: sightings(0, 1, 3), want: ruleLost},
		"an aborted record":                  {read: sightings(0, 1, 2, 3, 4), want: ruleFalse},
		"an open transaction":                {read: sightings(0, 1, 3, 4, 5), want: ruleFalse},
		"a repeat":                           {read: sightings(0, 1, 1, 3, 4), want: ruleFalse},
		"a stranger":                         {read: sightings(0, 1, 3, 4, 9), want: ruleFalse},
		"another offset":                     {read: append(sightings(0, 1, 3), sighting{4, 5, true}), want: ruleFalse},
		"other bytes":                        {read: append(sightings(0, 1, 3), sighting{4, 4, false}), want: ruleFalse},
		"compacted":                          {policy: policy{compact: true}, read: sightings(4)},
		"a current value is compacted":       {policy: policy{compact: true}, read: sightings(0, 3), want: ruleLost},
		"a tombstone goes before its value":  {policy: policy{compact: true}, read: sightings(0, 4), want: ruleKeyReturns},
		"expired":                            {policy: policy{retention: 9 * time.Second}, read: sightings(3, 4)},
		"a hole among expired records":       {policy: policy{retention: 9 * time.Second}, read: sightings(0, 3, 4), want: ruleLost},
		"expired early":                      {policy: policy{retention: 9 * time.Second}, read: sightings(4), want: ruleLost},
		"over the size":                      {policy: policy{retentionBytes: 7 * maxOffsetBytes}, read: sightings(3, 4)},
		"within the size":                    {policy: policy{retentionBytes: 7 * maxOffsetBytes}, read: sightings(4), want: ruleLost},
		"an archive keeps what it has had":   {policy: policy{retention: 9 * time.Second}, archive: true, read: sightings(0, 3, 4)},
		"an archive expires with its source": {policy: policy{retention: 9 * time.Second}, archive: true, read: sightings(3, 4), want: ruleLost},
	} {
		p := history(now)
		p.allowRemovals(c.policy, now)
		got := ruleOf(p.judge(c.read, viewpoint{site: "east", archive: c.archive}, newTally(nil)))
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestJudgeCountsItsExcuses(t *testing.T) {
	now := time.Unix(1000, 0)
	for want, c := range map[excuse]struct {
		change func(*partition)
		read   []sighting
	}{
		excuseRepeat:      {func(p *partition) { p.records[1].mayRepeat = true }, []sighting{{0, 0, true}, {1, 1, true}, {1, 2, true}, {3, 3, true}, {4, 4, true}}},
		excuseGap:         {func(p *partition) { p.records[1].expired = true }, sightings(0, 3, 4)},
		excuseHistory:     {func(p *partition) { p.records[0].neverAt = "east" }, sightings(1, 3, 4)},
		excuseNothingOwed: {func(p *partition) { p.allowRemovals(policy{retention: time.Second}, now) }, nil},
	} {
		p := history(now)
		c.change(p)
		total := newTally(nil)
		wrong := p.judge(c.read, viewpoint{site: "east", gaps: true}, newTally(total))
		if wrong != nil || !maps.Equal(total.counts, map[excuse]int{want: 1}) {
			t.Errorf("got %v and the excuses:%v\nwant only: %s", wrong, total, want)
		}
	}
}

func TestJudgeFindsWhatMustGo(t *testing.T) {
	byTime := demand{policy: policy{retention: time.Second}, below: 5}
	bySize := demand{policy: policy{retentionBytes: 1000}, below: 5}
	byKey := demand{policy: policy{compact: true}, below: 5}
	locally := demand{tiered: true, remoteOnly: true, below: 5}
	old := []segment{{4, 100}, {5, 200}}
	current := map[int32][]segment{1: old[1:], 2: old[1:]}
	behind := map[int32][]segment{1: old[1:], 2: old}
	inOneZone := func(ids ...int) remains { return remains{reads: [][]sighting{sightings(4), sightings(ids...)}} }
	for name, c := range map[string]struct {
		demand demand
		left   remains
		want   string
	}{
		"expired":                    {byTime, remains{start: 5, replicas: current, objects: old[1:]}, ""},
		"the start stays":            {byTime, remains{start: 4, replicas: current}, ruleKept},
		"a follower's file stays":    {byTime, remains{start: 5, replicas: behind}, ruleKept},
		"an object stays":            {byTime, remains{start: 5, replicas: current, objects: old}, ruleKept},
		"only remote":                {locally, remains{replicas: current, objects: old}, ""},
		"a local copy stays":         {locally, remains{replicas: behind, objects: old}, ruleKept},
		"over the size by a segment": {bySize, remains{bytes: 1200, replicas: current}, ""},
		"over the size by more":      {bySize, remains{bytes: 1201, replicas: current}, ruleKept},
		"as large as its source":     {bySize, remains{bytes: 1500, replicas: current, sourceBytes: 1500}, ""},
		"larger than its source":     {bySize, remains{bytes: 1501, replicas: current, sourceBytes: 1500}, ruleKept},
		"compacted":                  {byKey, inOneZone(4, 5, 6), ""},
		"a replaced value stays":     {byKey, inOneZone(1, 4), ruleKept},
		"an aborted record stays":    {byKey, inOneZone(2, 4), ruleKept},
		"a tombstone stays":          {byKey, inOneZone(3, 4), ruleKept},
	} {
		if got := ruleOf(history(time.Time{}).judgeRemovals(c.left, c.demand)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyCompactionExplainsADifference(t *testing.T) {
	const lacks = "the source lacks the record"
	p := history(time.Time{})
	p.allowRemovals(policy{compact: true}, time.Time{})
	switchedOff := &topic{partitions: []*partition{p, history(time.Time{})}, policies: []policy{{}}}
	for d, want := range map[difference]excuse{
		{Offset: 1, Text: lacks}:                                  excuseVerifyCompacted,
		{Offset: 2, Text: lacks}:                                  excuseVerifyCompacted,
		{Offset: 4, Text: lacks}:                                  "",
		{Offset: 5, Text: lacks}:                                  "",
		{Offset: 8, Text: lacks}:                                  "",
		{Partition: 1, Offset: 2, Text: lacks}:                    "",
		{Offset: 1, Text: "the record differs from the source's"}: "",
		{Offset: 1, Text: "the source has older records"}:         "",
	} {
		if got := switchedOff.explain(d); got != want {
			t.Errorf("%+v: got %q, want %q", d, got, want)
		}
	}
}
