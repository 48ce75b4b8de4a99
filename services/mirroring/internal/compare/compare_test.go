package compare

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// log is written as batches such as "0ab 1c.e": a leader epoch, and a value or a dot for each offset. A dash stands for an offset
// without a batch, "_" for an empty value, and "!" for a null one.
type log struct {
	batches    []recordbatch.Header
	start, end int64
	err        error
	// aborted has the first and the last offset of each aborted transaction.
	aborted [][2]int64
	// laterStarts are where deletions move the start, one just before each read.
	laterStarts []int64
}

func parse(text string) *log {
	l := new(log)
	for _, word := range strings.Fields(text) {
		if word == "-" {
			l.end++
			continue
		}
		opts := recordbatch.NewOptions()
		opts.BaseOffset = l.end
		opts.LeaderEpoch = int32(word[0] - '0')
		b := recordbatch.NewBuilder(nil, opts)
		for _, value := range word[1:] {
			switch value {
			case '.':
			case '_':
				b.AppendAt(l.end, 5, nil, []byte{})
			case '!':
				b.AppendAt(l.end, 5, nil, nil)
			default:
				b.AppendAt(l.end, 5, nil, []byte{byte(value)})
			}
			l.end++
		}
		batch, _ := b.Build()
		if b.Count() == 0 {
			batch = recordbatch.EmptyBatch(opts.BaseOffset, l.end-1, opts.LeaderEpoch)
		}
		l.batches = append(l.batches, batch)
	}
	return l
}

func (l *log) Describe(context.Context) (*storagev1.MirrorLog, error) {
	d := &storagev1.MirrorLog{StartOffset: l.start, EndOffset: l.end, HighWatermark: l.end}
	for i, h := range l.batches {
		if i == 0 || h.LeaderEpoch() != l.batches[i-1].LeaderEpoch() {
			d.Epochs = append(d.Epochs, &storagev1.EpochStart{Epoch: h.LeaderEpoch(), StartOffset: h.BaseOffset()})
		}
	}
	return d, nil
}

func (l *log) Read(_ context.Context, offset int64, _ int32) ([]byte, error) {
	if len(l.laterStarts) > 0 {
		l.start = l.laterStarts[0]
		l.laterStarts = l.laterStarts[1:]
	}
	if offset < l.start {
		return nil, errcode.OffsetOutOfRange.Err()
	}
	for _, h := range l.batches {
		if h.LastOffset() >= offset {
			return h, l.err
		}
	}
	return nil, l.err
}

func (l *log) FirstUncommitted(_ context.Context, offset int64) (int64, error) {
	first := offset
	for _, t := range l.aborted {
		if t[1] >= offset {
			first = min(first, t[0])
		}
	}
	return first, nil
}

type sourceLog struct{ *log }

func (l sourceLog) Bounds(context.Context) (int64, int64, error) { return l.start, l.end, nil }

func (l sourceLog) Read(ctx context.Context, offset int64, n int32) (source.Chunk, error) {
	batch, err := l.log.Read(ctx, offset, n)
	return source.Chunk{Batches: batch}, err
}

func (l sourceLog) EpochEnd(_ context.Context, epoch int32) (int32, int64, error) {
	found := epoch
	for _, h := range l.batches {
		if h.LeaderEpoch() > epoch {
			return found, h.BaseOffset(), nil
		}
		found = h.LeaderEpoch()
	}
	if found < epoch {
		return -1, -1, nil
	}
	return found, l.end, nil
}

func pairOf(here, there string) *Pair {
	return &Pair{Local: parse(here), Source: sourceLog{parse(there)}, Codecs: recordbatch.NewCodecs()}
}

func TestVerify(t *testing.T) {
	for _, c := range []struct {
		here, there                 string
		change                      func(*Pair)
		offset, batches, uncompared int64
		difference                  string
	}{
		{"0ab 1c", "0ab 1c", nil, 3, 2, 0, ""},
		{"0ab 1c", "0ab 1c 1d", nil, 3, 2, 0, "the source goes on to offset 4"},
		{"0ab 0c", "0ab 0c", func(p *Pair) { p.Local.(*log).start = 2 }, 0, 0, 0, "older records"},
		{"0ab 0c", "0ab 0c", func(p *Pair) {
			p.Local.(*log).start = 2
			p.SkippedBelow = 2
		}, 3, 1, 2, ""},
		{"- - 0c", "- - 0c", func(p *Pair) { p.Local.(*log).start = 2 }, 3, 1, 2, ""},
		{"0ab 1c", "0ab 1x", nil, 2, 1, 0, "the record differs"},
		{"0_! 1_", "0_ 0! 1!", nil, 2, 1, 0, "the record differs"},
		{"0abc", "0xbc", func(p *Pair) {
			p.Local.(*log).start = 1
			p.Source.(sourceLog).start = 1
		}, 3, 1, 0, ""},
		{"0ab 0c", "0ab 1c", nil, 2, 1, 0, "leader epoch"},
		{"1ab 1c", "1ab 0c", nil, 3, 2, 0, ""},
		{"0ab", "0a 0b", nil, 2, 1, 0, ""},
		{"0ab 0c", "0ab", nil, 2, 1, 0, "the source ends"},
		{"0a 0b 0c", "0a - 0c", nil, 1, 1, 0, "the source lacks"},
		{"0a - 0c", "0a 0b 0c", nil, 1, 1, 0, "missing here"},
		{"0a 0. 0c", "0a 0b 0c", nil, 1, 1, 0, "missing here"},
		{"0a -", "0a 0b", nil, 1, 1, 0, "missing here"},
		{"0a 0. 1c", "0a - 1c", nil, 3, 2, 0, ""},
		{"0a 0. 0c", "0a 0b 0c", func(p *Pair) { p.SkippedBelow = 2 }, 3, 2, 1, ""},
		{"- 0bc", "0abc", func(p *Pair) { p.SkippedBelow = 1 }, 3, 1, 1, ""},
		{"0abc 0d 0e", "0.bc - 0e", func(p *Pair) { p.SourceCompacts = true }, 5, 2, 2, ""},
		{"0.bc", "0abc", func(p *Pair) { p.SourceCompacts = true }, 0, 0, 0, "missing here"},
		{"0abc", "0.xc", func(p *Pair) { p.SourceCompacts = true }, 1, 0, 1, "the record differs"},
		{"0xy 0c", "0ab 0c", func(p *Pair) { p.Source.(sourceLog).start = 2 }, 3, 1, 2, ""},
		{"0ab", "0ab", func(p *Pair) { p.Source.(sourceLog).start = 2 }, 2, 0, 2, ""},
	} {
		p := pairOf(c.here, c.there)
		if c.change != nil {
			c.change(p)
		}
		var got report.Check
		synctest.Test(t, func(t *testing.T) { got = p.Verify(t.Context(), report.Position{EndOffset: -1}) })
		if got.Offset != c.offset || got.Batches != c.batches || got.Uncompared != c.uncompared || got.Error != "" ||
			!strings.Contains(got.Difference, c.difference) || (got.Difference == "") != (c.difference == "") {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestVerifyClaimsNothingThatItCouldNotRead(t *testing.T) {
	p := pairOf("0ab", "0ab")
	p.Source.(sourceLog).err = errors.New("away")
	if got := p.Verify(t.Context(), report.Position{EndOffset: -1}); got.Offset != 0 || got.Batches != 0 || got.Error != "away" {
		t.Errorf("got %+v, want the error at offset 0", got)
	}
}

func TestCommon(t *testing.T) {
	for _, c := range []struct {
		here, there        string
		promotedAt, common int64
		mismatch           bool
	}{
		{"0ab", "0ab 1c", -1, 2, false},
		{"0ab 0c", "0ab 1x", -1, 2, false},
		{"0a 2b 4c", "0a 1x 3y 5z", -1, 1, false},
		{"0a 5b", "0a 0x", -1, 1, false},
		{"3a", "1x 4y", -1, 0, false},
		{"0a 0b", "0x 0y", -1, 2, true},
		{"0ab", "0a 0bc", -1, 2, false},
		{"3a 3b", "3a 1b", -1, 2, false},
		{"0a 0..", "0a - 1.", -1, 3, false},
		// Both clusters have counted up to epoch 9.
		{"0a 9b 9c", "0a 9x 9c", 1, 1, false},
		{"0a 9b 9c", "0a 9b 9c", 1, 3, false},
	} {
		got, err := pairOf(c.here, c.there).Common(t.Context(), c.promotedAt)
		if err != nil || got.Common != c.common || (got.Mismatch != "") != c.mismatch {
			t.Errorf("got %+v (%v), want %+v", got, err, c)
		}
	}
}
