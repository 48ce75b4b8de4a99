package compare

import (
	"context"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

var sides = map[string]func(*Pair) *log{
	"here":  func(p *Pair) *log { return p.Local.(*log) },
	"there": func(p *Pair) *log { return p.Source.(sourceLog).log },
}

func TestComparisonsOutlastDeletions(t *testing.T) {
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
			p = trimmed("0a 0b 0c 0x", 3)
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

func TestVerifyPassesOverNothingThatBothLogsStillHave(t *testing.T) {
	for name, side := range sides {
		t.Run(name, func(t *testing.T) {
			before := strings.Repeat("0a ", 12)
			after := strings.Repeat(" 0a", 7)
			p := pairOf(before+"0b"+after, before+"0x"+after)
			p.SkippedBelow = 20
			side(p).laterStarts = []int64{5, 10}
			if got := p.Verify(t.Context(), report.Position{EndOffset: -1}); got.Error != "" || got.Offset != 12 || got.Difference == "" {
				t.Errorf("got %+v, want the difference at offset 12", got)
			}
		})
	}
}

// lateSource answers no read before the report's time is up.
type lateSource struct{ sourceLog }

func (lateSource) Read(ctx context.Context, _ int64, _ int32) (source.Chunk, error) {
	return source.Chunk{}, ctx.Err()
}

func TestFollowingTheStartIsNoProgress(t *testing.T) {
	there := parse("0a 0b 0c 0d")
	there.start = 3
	p := &Pair{Local: parse("0a 0b 0c 0d"), Source: lateSource{sourceLog{there}}, Codecs: recordbatch.NewCodecs()}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	at := report.Position{Offset: 1, EndOffset: 4}
	if got := p.Verify(ctx, at); got != (report.Check{Position: at}) {
		t.Errorf("got %+v, want the position unchanged", got)
	}
}

// distantSource takes so long to answer that the local start moves meanwhile.
type distantSource struct {
	sourceLog
	here *log
}

func (s distantSource) EpochEnd(ctx context.Context, epoch int32) (int32, int64, error) {
	s.here.start = min(s.here.start+2, s.here.end)
	return s.sourceLog.EpochEnd(ctx, epoch)
}

func TestCommonDoesNotChaseTheLocalStart(t *testing.T) {
	here := parse(strings.Repeat("0a ", 20))
	p := &Pair{Local: here, Source: distantSource{sourceLog{parse("0a 1x")}, here}, Codecs: recordbatch.NewCodecs()}
	got, err := p.Common(t.Context(), 1)
	if err != nil || got.Common != 1 || got.Start != 2 {
		t.Errorf("got %+v (%v), want the logs to part at offset 1, found in one round", got, err)
	}
}

func TestKeysThatAreDeletedFasterThanTheyAreReadAreNotCalledEqual(t *testing.T) {
	same := strings.Repeat("0a ", 40)
	p := pairOf(same, same)
	for start := range int64(40) {
		p.Source.(sourceLog).laterStarts = append(p.Source.(sourceLog).laterStarts, start+1)
	}
	if _, err := p.Keys(t.Context()); err == nil || !strings.Contains(err.Error(), "deleted faster") {
		t.Errorf("got %v, want an error that names the deletions", err)
	}
}
