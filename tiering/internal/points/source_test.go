package points

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A trim leaves a log's start anywhere in a batch, and compaction leaves offsets between batches.
func TestACopyHasEveryBatchWithAnOffsetOfItsRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		from := rapid.Int64Range(0, 20).Draw(t, "from")
		end := rapid.Int64Range(from+1, 30).Draw(t, "end")
		var all, want []byte
		wantNext := from
		for offset := int64(0); offset < 25; {
			offset += rapid.Int64Range(0, 2).Draw(t, "compacted")
			o := recordbatch.NewOptions()
			o.BaseOffset = offset
			b := recordbatch.NewBuilder(nil, o)
			needed := false
			for range rapid.IntRange(1, 4).Draw(t, "records") {
				b.Append(1, nil, nil)
				needed = needed || (offset >= from && offset < end)
				offset++
			}
			batch, _ := b.Build() // Only codecs fail.
			all = append(all, batch...)
			if needed {
				want = append(want, batch...)
				wantNext = offset
			}
		}
		next := from
		if got, err := wholeBatches(all, from, end, &next); err != nil || !bytes.Equal(got, want) || next != wantNext {
			t.Fatalf("got %d bytes up to offset %d and %v, want %d up to %d", len(got), next, err, len(want), wantNext)
		}
	})
}
