package compare

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestComparisonsOutlastDeletions(t *testing.T) {
	sides := map[string]func(*Pair) *log{
		"here":  func(p *Pair) *log { return p.Local.(*log) },
		"there": func(p *Pair) *log { return p.Source.(sourceLog).log },
	}
	for name, side := range sides {
		t.Run(name, func(t *testing.T) {
			trimmed := func(there string, starts ...int64) *Pair {
				p := pairOf("0a 0b 0c 0d", there)
				p.SkippedBelow = 3
				side(p).laterStarts = starts
				return p
			}
			p := trimmed("0a 0b 0c 0d 1e", 4)
			found, err := p.Common(t.Context(), 4)
			if err != nil || found.Mismatch != "" || max(found.Start, found.SourceStart) != 4 || found.Common != 4 {
				t.Errorf("Common: got %+v (%v), want the new start, and the logs to part at the promotion", found, err)
			}
			p = trimmed("0a 0b 0c 0x", 1, 2, 3)
			if got := p.Verify(t.Context(), report.Position{EndOffset: -1}); got.Error != "" || got.Offset != 3 || got.Difference == "" {
				t.Errorf("Verify: got %+v, want the difference at offset 3", got)
			}
			p = trimmed("0a 0b 0c 0d", 4)
			if difference, err := p.Keys(t.Context()); difference != "" || err != nil {
				t.Errorf("Keys: got %q (%v), want no difference", difference, err)
			}
		})
	}
}

func TestARefusalThatNoDeletionExplainsEndsAComparison(t *testing.T) {
	p := pairOf("0ab", "0ab")
	p.Source.(sourceLog).err = errcode.OffsetOutOfRange.Err()
	if _, err := p.Common(t.Context(), -1); errcode.Of(err) != errcode.OffsetOutOfRange {
		t.Errorf("got %v, want the refusal", err)
	}
}
