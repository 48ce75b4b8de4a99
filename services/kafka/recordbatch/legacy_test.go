package recordbatch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
)

func oldMessage(magic, attributes byte, offset, timestamp int64, key, value []byte) []byte {
	body := []byte{magic, attributes}
	if magic == 1 {
		body = binary.BigEndian.AppendUint64(body, uint64(timestamp))
	}
	for _, field := range [][]byte{key, value} {
		size := len(field)
		if field == nil {
			size = -1
		}
		body = append(binary.BigEndian.AppendUint32(body, uint32(size)), field...)
	}
	entry := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(entry, crc32.ChecksumIEEE(body)), body...)
}

// oldWrapper has the offsets 10 and 13, as after compaction.
func oldWrapper(c *Codecs, magic byte, codec Compression, attributes byte) []byte {
	first := int64(10 * (1 - magic))
	inner := slices.Concat(oldMessage(magic, 0, first, 100, []byte("k"), nil), oldMessage(magic, 0, first+3, 103, nil, []byte{}))
	value, _ := c.Compress(nil, codec, 1, inner)
	if magic == 0 && codec == LZ4 {
		value[6] = byte(xxh32(value[:6]) >> 8)
	}
	return oldMessage(magic, byte(codec)|attributes, 13, 500, nil, value)
}

func listRecords(c *Codecs, batch []byte) (text string) {
	records := c.Records(batch, 1<<20)
	for records.Next() {
		r := records.Record()
		text += fmt.Sprintf("%d@%d %#v %#v;", r.Offset, r.Timestamp, r.Key, r.Value)
	}
	return fmt.Sprint(text, " ", records.Err(), " ", CheckCRC(batch))
}

func TestUpgrade(t *testing.T) {
	c := NewCodecs()
	check := func(entry []byte, codec Compression, want string) {
		t.Helper()
		batch, err := c.Upgrade(entry, 1<<20)
		if err != nil || Header(batch).Compression() != codec || listRecords(c, batch) != want+" <nil> true" {
			t.Errorf("%x: got %s (%v), want %s with %s", entry, listRecords(c, batch), err, want, codec)
		}
	}
	check(oldMessage(0, 0, 5, 0, nil, []byte{1}), None, "5@-1 []byte(nil) []byte{0x1};")
	check(oldMessage(1, 0, 5, 77, []byte{}, nil), None, "5@77 []byte{} []byte(nil);")
	const both = "10@%d []byte{0x6b} []byte(nil);13@%d []byte(nil) []byte{};"
	for _, codec := range []Compression{Gzip, Snappy, LZ4} {
		check(oldWrapper(c, 0, codec, 0), codec, fmt.Sprintf(both, -1, -1))
		check(oldWrapper(c, 1, codec, 0), codec, fmt.Sprintf(both, 100, 103))
		check(oldWrapper(c, 1, codec, attributeLogAppendTime), codec, fmt.Sprintf(both, 500, 500))
	}
}

func TestUpgradeRefuses(t *testing.T) {
	c := NewCodecs()
	wrap := func(inner ...[]byte) []byte {
		value, _ := c.Compress(nil, Gzip, 1, slices.Concat(inner...))
		return oldMessage(1, byte(Gzip), 13, 0, nil, value)
	}
	one := oldMessage(1, 0, 0, 0, nil, []byte("v"))
	damaged := oldMessage(1, 0, 0, 0, nil, []byte("v"))
	damaged[len(damaged)-1]++
	for name, entry := range map[string][]byte{
		"cut off": one[:len(one)-1], "checksum": damaged, "inner checksum": wrap(damaged), "empty": wrap(), "equal offsets": wrap(one, one),
		"compressed twice": wrap(wrap(one)), "zstd": oldWrapper(c, 1, Zstd, 0), "too large": wrap(oldMessage(1, 0, 0, 0, nil, make([]byte, 2000))),
	} {
		if batch, err := c.Upgrade(entry, 1000); err == nil {
			t.Errorf("%s: got %s, want an error", name, Header(batch))
		}
	}
}

func FuzzUpgrade(f *testing.F) {
	c := NewCodecs()
	f.Add(oldMessage(0, 0, 5, 0, nil, []byte{1}))
	for _, codec := range []Compression{Gzip, Snappy, LZ4} {
		f.Add(oldWrapper(c, 0, codec, 0))
		f.Add(oldWrapper(c, 1, codec, 0))
	}
	f.Fuzz(func(t *testing.T, entry []byte) {
		entry = slices.Clone(entry)
		if len(entry) > offsetMagic { // Otherwise nothing would get past the checksum.
			Header(entry).setLength(len(entry))
			binary.BigEndian.PutUint32(entry[LogOverhead:], crc32.ChecksumIEEE(entry[offsetMagic:]))
		}
		batch, err := c.Upgrade(entry, 1<<20)
		if err != nil {
			return
		}
		records := c.Records(batch, 2<<20)
		for records.Next() {
		}
		if h := Header(batch); records.Err() != nil || !CheckCRC(batch) || h.BaseOffset() < 0 || h.NextOffset() <= h.BaseOffset() {
			t.Errorf("got %s, %v", h, records.Err())
		}
	})
}

func TestTrimBelow(t *testing.T) {
	c := NewCodecs()
	for _, codec := range []Compression{None, Gzip, Snappy, LZ4, Zstd} {
		opts := NewOptions()
		opts.BaseOffset = 10
		opts.Codec = codec
		opts.ProducerID = 4
		opts.BaseSequence = 20
		opts.Transactional = true
		b := NewBuilder(c, opts)
		b.AppendAt(10, 100, nil, []byte{1})
		b.AppendAt(12, 102, nil, []byte{2})
		b.lastDelta = 4
		batch, _ := b.Build()
		for offset, want := range map[int64]string{11: "12@102 []byte(nil) []byte{0x2};", 13: ""} {
			got, err := c.TrimBelow(batch, offset, 1000)
			if h := Header(got); err != nil || listRecords(c, got) != want+" <nil> true" || h.BaseOffset() != offset || h.LastOffset() != 14 ||
				h.LastSequence() != 24 || h.ProducerID() != 4 || !h.IsTransactional() {
				t.Errorf("%s from %d: got %s (%v), want %s up to offset 14 and sequence 24", codec, offset, listRecords(c, got), err, want)
			}
		}
	}
}
