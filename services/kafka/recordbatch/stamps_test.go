package recordbatch

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestStampsAreThoseOfTheRecords(t *testing.T) {
	c := NewCodecs()
	rapid.Check(t, func(rt *rapid.T) {
		o := NewOptions()
		o.Codec = rapid.SampledFrom([]Compression{None, Gzip, Snappy, LZ4, Zstd}).Draw(rt, "codec")
		batch := build(t, c, o, drawRecords(rt))
		var got, want []int64
		for records := c.Records(batch, 1<<30); records.Next(); {
			want = append(want, records.Record().Offset, records.Record().Timestamp)
		}
		err := c.Stamps(batch, func(offset, timestampMs int64) bool { got = append(got, offset, timestampMs); return true })
		if err != nil || !slices.Equal(got, want) {
			rt.Fatalf("got %v and %v, want %v", got, err, want)
		}
	})
}
