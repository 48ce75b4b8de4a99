package main

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	generator "chancery.example/chancery.git/services/admin/load"
)

// castagnoli is the polynomial of a record batch's checksum.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// buildBatch builds an uncompressed batch with at most batchBytes of records but at least one.
func buildBatch(batchBytes, recordBytes int) []byte {
	rng := rand.New(rand.NewPCG(1, 2))
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for ; len(b.Records)+recordBytes+16 <= batchBytes || b.NumRecords == 0; b.NumRecords++ {
		record := kmsg.Record{OffsetDelta: b.NumRecords, Value: generator.Text(rng, recordBytes)}
		record.Length = int32(len(record.AppendTo(nil)) - 1) // A length of 0 takes one byte.
		b.Records = record.AppendTo(b.Records)
		b.LastOffsetDelta = record.OffsetDelta
	}
	return seal(b.AppendTo(nil))
}

// compress returns a batch with its records compressed.
func compress(batch []byte, codec kgo.CompressionCodec) ([]byte, error) {
	compressor, err := kgo.DefaultCompressor(codec)
	if err != nil || compressor == nil {
		return batch, err
	}
	records, used := compressor.Compress(new(bytes.Buffer), batch[batchHeaderBytes:])
	b := append(bytes.Clone(batch[:batchHeaderBytes]), records...)
	binary.BigEndian.PutUint16(b[21:], uint16(used))
	return seal(b), nil
}

// seal sets a batch's length and checksum.
func seal(b []byte) []byte {
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], castagnoli))
	return b
}
