package compare

import (
	"cmp"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestReversal(t *testing.T) {
	open := [][2]int64{{80, 100}}
	for name, c := range map[string]struct {
		reversal
		// The logs part at offset 100, and this one starts at 10.
		sourceStart, skippedBelow int64
		end                       mirror.End
		overridden                []string
		aborted                   [][2]int64
		onlyHere                  bool
		cut                       int64
	}{
		"the same start":              {sourceStart: 10, cut: 100},
		"the new primary has deleted": {sourceStart: 50, end: mirror.End{Start: new(int64(10))}, cut: 100},
		"the standby was incomplete":  {sourceStart: 50, end: mirror.End{Start: new(int64(50))}, onlyHere: true, cut: 100},
		"its start is not known":      {sourceStart: 50, onlyHere: true, cut: 100},
		"a crash has undone a trim": {
			reversal: reversal{copiedWhole: true}, sourceStart: 120, end: mirror.End{Start: new(int64(50))}, cut: 100,
		},
		"protected": {
			reversal: reversal{protected: true}, sourceStart: 50, end: mirror.End{Start: new(int64)}, onlyHere: true, cut: 100,
		},
		"expired only here":             {sourceStart: 5, cut: 5},
		"expired only here, protected":  {reversal: reversal{protected: true}, sourceStart: 5, cut: 100},
		"the source is an archive":      {sourceStart: 5, overridden: []string{"retention.ms"}, cut: 100},
		"the link began later":          {sourceStart: 5, skippedBelow: 10, cut: 100},
		"an open transaction":           {sourceStart: 10, aborted: open, cut: 100},
		"an open transaction in a tier": {reversal: reversal{tiered: true}, sourceStart: 10, aborted: open, cut: 80},
		"aborted ones that overlap it": {
			reversal: reversal{tiered: true}, sourceStart: 10,
			aborted: [][2]int64{{20, 30}, {60, 75}, {70, 85}, {80, 130}}, cut: 60,
		},
		"one that the source has in part": {
			reversal: reversal{tiered: true}, sourceStart: 90, aborted: open, onlyHere: true, cut: 90,
		},
	} {
		c.sourceState = &mirror.Topic{FollowedStart: c.overridden == nil, Overridden: c.overridden}
		c.end.Offset = 100
		got := report.Comparison{
			StartOffset: 10, CommonOffset: 100, SourceStart: c.sourceStart, SkippedBelow: c.skippedBelow, SourceEnded: &c.end,
		}
		err := c.review(t.Context(), sourceLog{&log{aborted: c.aborted}}, &got)
		if cut := *cmp.Or(got.CopyFrom, &got.CommonOffset); err != nil || got.OnlyHere != c.onlyHere || cut != c.cut {
			t.Errorf("%s: got a cut at %d, keeping history: %v (%v); want %d, %v", name, cut, got.OnlyHere, err, c.cut, c.onlyHere)
		}
	}
}
