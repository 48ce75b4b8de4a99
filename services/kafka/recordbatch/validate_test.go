package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/errcode"

	"pgregory.net/rapid"
)

// reseal recomputes the checksum after an edit.
func reseal(b []byte) []byte {
	Header(b).setCRC(ComputeCRC(b))
	return b
}

func TestValidateRefuses(t *testing.T) {
	c := NewCodecs()
	good := func() []byte { return build(t, nil, NewOptions(), simple(3)) }
	edit := func(f func(h Header)) []byte {
		b := good()
		f(b)
		return reseal(b)
	}
	zip := func(codec Compression) []byte {
		o := NewOptions()
		o.Codec = codec
		o.Level = 3
		return build(t, c, o, simple(3))
	}
	control := NewOptions()
	control.Control = true
	tests := []struct {
		name  string
		in    []byte
		rules func(r *Rules)
		want  errcode.Code
		atLog bool
	}{
		{"nothing", nil, nil, errcode.InvalidRecord, false},
		{"three bytes", []byte{1, 2, 3}, nil, errcode.InvalidRecord, false},
		{"magic 1", edit(func(h Header) { h[offsetMagic] = 1 }), nil, errcode.InvalidRecord, false},
		{"magic 3", edit(func(h Header) { h[offsetMagic] = 3 }), nil, errcode.CorruptMessage, false},
		{"garbage", bytes.Repeat([]byte{7}, 100), nil, errcode.CorruptMessage, false},
		{"two batches", append(good(), good()...), nil, errcode.InvalidRecord, false},
		{"a broken second batch", append(good(), bytes.Repeat([]byte{7}, 100)...), nil, errcode.CorruptMessage, false},
		{"bad CRC", func() []byte { b := good(); b[len(b)-1] ^= 1; return b }(), nil, errcode.CorruptMessage, false},
		{"too large", good(), func(r *Rules) { r.MaxMessageBytes = 100 }, errcode.MessageTooLarge, false},
		{"larger than a segment", good(), func(r *Rules) { r.SegmentBytes = 100 }, errcode.RecordListTooLarge, false},
		{"base offset", edit(func(h Header) { h.SetBaseOffset(1) }), nil, errcode.InvalidRecord, true},
		{"no records", edit(func(h Header) { h.setCount(0); h.setLastOffsetDelta(0) }), nil, errcode.InvalidRecord, true},
		{"negative count", edit(func(h Header) { h.setCount(-1) }), nil, errcode.InvalidRecord, true},
		{"negative last offset", edit(func(h Header) { h.setLastOffsetDelta(-1) }), nil, errcode.InvalidRecord, true},
		{"count and offsets differ", edit(func(h Header) { h.setCount(2) }), nil, errcode.InvalidRecord, true},
		{"fewer records", edit(func(h Header) { h.setCount(4); h.setLastOffsetDelta(3) }), nil, errcode.InvalidRecord, true},
		{"more records", edit(func(h Header) { h.setCount(2); h.setLastOffsetDelta(1) }), nil, errcode.InvalidRecord, true},
		{"huge count", edit(func(h Header) { h.setCount(math.MaxInt32); h.setLastOffsetDelta(math.MaxInt32 - 1) }), nil, errcode.InvalidRecord, true},
		{"control batch", build(t, nil, control, simple(1)), nil, errcode.InvalidRecord, true},
		{"producer without sequence", edit(func(h Header) { h.setProducer(1, 0, -1) }), nil, errcode.InvalidRecord, true},
		{"unknown codec", edit(func(h Header) { h.setAttributes(5) }), nil, errcode.UnknownServerError, true},
		{"not gzip", edit(func(h Header) { h.setAttributes(1) }), nil, errcode.UnknownServerError, true},
		{"zstd before version 7", zip(Zstd), func(r *Rules) { r.APIVersion = 6 }, errcode.UnsupportedCompressionType, false},
		{"no key", build(t, nil, NewOptions(), []rec{{key: []byte("k")}, {}}), func(r *Rules) { r.Compacted = true }, errcode.InvalidRecord, true},
		{"no key, header only", build(t, nil, NewOptions(), []rec{{}}), func(r *Rules) {
			r.Compacted = true
			r.HeaderOnly = true
		}, errcode.InvalidRecord, true},
		{"too early", good(), func(r *Rules) { r.NowMs = -3600000 }, errcode.InvalidTimestamp, true},
		{"too late", good(), func(r *Rules) { r.TimestampBeforeMaxMs = 1000 }, errcode.InvalidTimestamp, true},
		{"too late, header only", good(), func(r *Rules) {
			r.TimestampBeforeMaxMs = 1000
			r.HeaderOnly = true
		}, errcode.InvalidTimestamp, true},
		{"append time from a client", edit(func(h Header) { h.setAttributes(8) }), func(r *Rules) { r.TimestampType = LogAppendTime }, errcode.InvalidTimestamp, true},
		{"decompresses too far", zip(Gzip), func(r *Rules) { r.MaxDecompressedBytes = 100 }, errcode.InvalidRecord, true},
		{"too large once recompressed", zip(Gzip), func(r *Rules) {
			r.Recompress = true
			r.MaxMessageBytes = 150
		}, errcode.MessageTooLarge, false},
	}
	for _, tt := range tests {
		r := rules()
		if tt.rules != nil {
			tt.rules(r)
		}
		err := c.Validate(one(tt.in), r, new(Batch))
		var v *ValidationError
		if errcode.Of(err) != tt.want || !errors.As(err, &v) || v.AtLog != tt.atLog {
			t.Errorf("%s: got %v (at log: %v), want %v (%v)", tt.name, err, v != nil && v.AtLog, tt.want, tt.atLog)
		}
	}
}

func TestValidateNamesRecords(t *testing.T) {
	c := NewCodecs()
	r := rules()
	r.Compacted = true
	err := c.Validate(one(build(t, nil, NewOptions(), []rec{{key: []byte("k")}, {}, {}})), r, new(Batch))
	var v *ValidationError
	if !errors.As(err, &v) || len(v.Records) != 2 || v.Records[0].Index != 1 ||
		v.Records[0].Message != "Compacted topic cannot accept message without key in topic partition t-3" {
		t.Fatalf("got %+v, want record errors for the missing keys", v)
	}
	const text = "One or more records have been rejected due to 2 record errors in total, and only showing the first three errors at " +
		"most: [RecordError(batchIndex=1, message='Compacted topic cannot accept message without key in topic partition t-3'), "
	if !strings.HasPrefix(v.Err.Text, text) {
		t.Fatalf("got %q, want the prefix %q", v.Err.Text, text)
	}
}

// TestValidateStamps checks what a leader changes in batches that pass.
func TestValidateStamps(t *testing.T) {
	c := NewCodecs()
	rapid.Check(t, func(t *rapid.T) {
		records := drawRecords(t)
		o := NewOptions()
		o.Codec = rapid.SampledFrom(allCodecs).Draw(t, "codec")
		o.Level = 3
		b := NewBuilder(c, o)
		for _, x := range records {
			b.Append(x.timestamp, x.key, x.value, x.headers...)
		}
		in, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		r := rules()
		r.TimestampType = rapid.SampledFrom([]TimestampType{CreateTime, LogAppendTime}).Draw(t, "timestamp type")
		r.Recompress = rapid.Bool().Draw(t, "recompress")
		r.Codec = rapid.SampledFrom(allCodecs).Draw(t, "topic codec")
		r.Level = rapid.IntRange(1, 9).Draw(t, "level")
		if rapid.Bool().Draw(t, "wrong max timestamp") {
			Header(in).setMaxTimestamp(12)
			reseal(in)
		}
		original := bytes.Clone(in)
		var got Batch
		if err := c.Validate(split(t, in), r, &got); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(original, in) {
			t.Fatal("the client's bytes were changed")
		}
		codec := o.Codec
		if r.Recompress {
			codec = r.Codec
		}
		got.Header().SetBaseOffset(100)
		got.Header().SetLeaderEpoch(6)
		out := got.Bytes()
		h := Header(out)
		maximum := r.NowMs
		if r.TimestampType == CreateTime {
			maximum = NoTimestamp
			for _, x := range records {
				maximum = max(maximum, x.timestamp)
			}
		}
		if !CheckCRC(out) || h.Compression() != codec || h.TimestampType() != r.TimestampType || h.MaxTimestamp() != maximum ||
			h.Count() != int32(len(records)) || h.LastOffset() != 99+int64(len(records)) || got.Rebuilt != (codec != o.Codec) {
			t.Fatalf("got %s with %s %d, valid: %v; want a valid %s batch of %d records with time %d", h, h.TimestampType(), h.MaxTimestamp(), CheckCRC(out), codec, len(records), maximum)
		}
		rs := c.Records(out, 1<<20)
		for i, want := range records {
			if !rs.Next() {
				t.Fatalf("got the end of the batch (%v), want a record", rs.Err())
			}
			x := rs.Record()
			if r.TimestampType == LogAppendTime {
				want.timestamp = r.NowMs
			}
			if x.Offset != 100+int64(i) || x.Timestamp != want.timestamp || !same(x.Key, want.key) || !same(x.Value, want.value) || len(x.Headers()) != len(want.headers) {
				t.Fatalf("record %d: %+v, want %+v", i, x, want)
			}
		}
	})
}

// TestValidateRecompressesAnySize: a batch that is recompressed has the records that were sent, however large their fields
// are beside the buffers on the way.
func TestValidateRecompressesAnySize(t *testing.T) {
	c := NewCodecs()
	var records []rec
	for size := 0; size < 2300; size += 29 {
		field := bytes.Repeat([]byte{byte('a' + size%26)}, size)
		records = append(records, rec{timestamp: 5, key: []byte("k"), value: field}, rec{timestamp: 6, key: field, value: []byte("v")},
			rec{timestamp: 7, headers: []RecordHeader{{Key: "h", Value: field}}})
	}
	r := rules()
	r.Recompress = true
	for _, from := range []Compression{None, Gzip} {
		o := NewOptions()
		o.Codec = from
		o.Level = 1
		in := build(t, c, o, records)
		for _, to := range allCodecs {
			r.Codec = to
			r.Level = 1
			var got Batch
			if err := c.Validate(one(in), r, &got); err != nil {
				t.Fatalf("recompressing %s to %s: %v", from, to, err)
			}
			rs := c.Records(got.Bytes(), 1<<20)
			for i, want := range records {
				if !rs.Next() {
					t.Fatalf("%s to %s: got the end of the batch (%v), want record %d", from, to, rs.Err(), i)
				}
				if x := rs.Record(); !same(x.Key, want.key) || !same(x.Value, want.value) || len(x.Headers()) != len(want.headers) ||
					len(want.headers) > 0 && !same(x.Headers()[0].Value, want.headers[0].Value) {
					t.Fatalf("%s to %s: record %d with fields of %d, %d bytes has become another one", from, to, i, len(want.key), len(want.value))
				}
			}
		}
	}
}

// TestValidateWrongDeltas: such records would be read at the offsets of other batches.
func TestValidateWrongDeltas(t *testing.T) {
	c := NewCodecs()
	for _, codec := range allCodecs {
		o := NewOptions()
		o.Codec = codec
		o.Level = 3
		b := NewBuilder(c, o)
		b.AppendAt(5, 10, []byte("a"), nil)
		b.AppendAt(300, 11, nil, bytes.Repeat([]byte("b"), 5000))
		b.lastDelta = 1
		in, _ := b.Build()
		var got Batch
		if err := c.Validate(one(in), rules(), &got); errcode.Of(err) != errcode.InvalidRecord {
			t.Errorf("validating a %s batch: got %v, want INVALID_RECORD", codec, err)
		}
	}
}

func TestValidateHeaderOnlySkipsRecords(t *testing.T) {
	c := NewCodecs()
	o := NewOptions()
	o.Codec = Zstd
	in := build(t, c, o, simple(3))
	broken := append(in[:len(in)-4:len(in)-4], 1, 2, 3, 4)
	reseal(broken)
	r := rules()
	if err := c.Validate(one(broken), r, new(Batch)); err == nil {
		t.Fatal("corrupt records were accepted, want an error")
	}
	r.HeaderOnly = true
	if err := c.Validate(one(broken), r, new(Batch)); err != nil {
		t.Fatal(err)
	}
}

func TestValidateControlFromCoordinator(t *testing.T) {
	r := rules()
	r.Origin = FromCoordinator
	r.Recompress = true
	r.Codec = Gzip
	var got Batch
	err := NewCodecs().Validate(one(MarkerBatch(1, 0, EndTxnMarker{Type: Commit}, 5)), r, &got)
	if err != nil || got.Rebuilt {
		t.Fatalf("got %v, rebuilt: %v; want a control batch to stay uncompressed", err, got.Rebuilt)
	}
}

func TestValidateAllocations(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector changes what is allocated")
	}
	c := NewCodecs()
	r := rules()
	for _, tt := range []struct {
		codec Compression
		most  float64
	}{{None, 0}, {LZ4, 1}, {Snappy, 1}, {Gzip, 1}, {Zstd, 1}} {
		o := NewOptions()
		o.Codec = tt.codec
		o.Level = 9
		buffers := one(build(t, c, o, simple(200)))
		batch := new(Batch)
		allocations := testing.AllocsPerRun(50, func() {
			if err := c.Validate(buffers, r, batch); err != nil {
				t.Fatal(err)
			}
		})
		t.Logf("%s: %v", tt.codec, allocations)
		if allocations > tt.most {
			t.Errorf("%s: got %v allocations, want at most %v", tt.codec, allocations, tt.most)
		}
	}
}

func FuzzValidate(f *testing.F) {
	c := NewCodecs()
	for _, codec := range allCodecs {
		o := NewOptions()
		o.Codec = codec
		o.Level = 3
		f.Add(build(f, c, o, simple(3)), false, int8(codec+1)%5)
	}
	f.Fuzz(func(t *testing.T, in []byte, recompress bool, codec int8) {
		if len(in) >= HeaderSize && binary.BigEndian.Uint32(in[offsetLength:]) == uint32(len(in)-LogOverhead) {
			in = reseal(bytes.Clone(in))
		}
		r := rules()
		r.MaxDecompressedBytes = 1 << 20
		r.TimestampAfterMaxMs = math.MaxInt64
		r.Recompress = recompress
		r.Codec = Compression(uint8(codec) % 5)
		r.Level = 3
		var got Batch
		if err := c.Validate(one(in), r, &got); err != nil {
			return
		}
		out := got.Bytes()
		if !CheckCRC(out) {
			t.Fatal("the stamped batch has a bad checksum")
		}
		rs := c.Records(out, 1<<20)
		for rs.Next() {
			rs.Record().Headers()
		}
		if rs.Err() != nil {
			t.Fatal("records passed that cannot be read:", rs.Err())
		}
	})
}

func BenchmarkValidate(b *testing.B) {
	c := NewCodecs()
	r := rules()
	for _, codec := range allCodecs {
		for _, n := range []int{1, 1000} {
			o := NewOptions()
			o.Codec = codec
			o.Level = 9
			buffers := one(build(b, c, o, simple(n)))
			name := codec.String() + "/1"
			if n > 1 {
				name = codec.String() + "/1000"
			}
			b.Run(name, func(b *testing.B) {
				b.SetBytes(int64(buffers.Len()))
				b.ReportAllocs()
				batch := new(Batch)
				for b.Loop() {
					if err := c.Validate(buffers, r, batch); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func TestTheDecompressedLimitBoundsEachRecord(t *testing.T) {
	c := NewCodecs()
	r := rules()
	r.MaxRecordBytes = 100
	large := func(size int) []rec { return append(simple(2), rec{value: make([]byte, size)}) }
	for name, tc := range map[string]struct {
		codec   Compression
		records []rec
		want    errcode.Code
	}{
		"many small records": {Zstd, simple(500), errcode.None},
		"at the limit":       {Zstd, large(92), errcode.None},
		"one byte more":      {Zstd, large(93), errcode.InvalidRecord},
		"a long length":      {Gzip, large(100_000), errcode.InvalidRecord},
		"not compressed":     {None, large(1000), errcode.None},
	} {
		o := NewOptions()
		o.Codec = tc.codec
		o.Level = 3
		if err := c.Validate(one(build(t, c, o, tc.records)), r, new(Batch)); errcode.Of(err) != tc.want {
			t.Errorf("%s: got %v, want %s", name, err, tc.want.Name())
		}
	}
}
