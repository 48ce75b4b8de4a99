package storetest

import (
	"bytes"
	"encoding/binary"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// Batches builds a segment of real record batches, one record each, so that it can be read with coldread as well.
func Batches(t testing.TB, topic uuid.UUID, base int64, batches, recordBytes int) (*objectstore.SegmentMetadata, *objectstore.SegmentData, []byte) {
	t.Helper()
	var log, offsets, times []byte
	since := 0
	for i := range batches {
		options := recordbatch.NewOptions()
		options.BaseOffset = base + int64(i)
		options.LeaderEpoch = 5
		b := recordbatch.NewBuilder(nil, options)
		b.Append(options.BaseOffset*1000, nil, randomBytes(recordBytes, options.BaseOffset))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		if since >= 4096 {
			offsets = binary.BigEndian.AppendUint32(offsets, uint32(i))
			offsets = binary.BigEndian.AppendUint32(offsets, uint32(len(log)))
			times = binary.BigEndian.AppendUint64(times, uint64(options.BaseOffset-1)*1000)
			times = binary.BigEndian.AppendUint32(times, uint32(i-1))
			since = 0
		}
		since += len(batch)
		log = append(log, batch...)
	}
	m := &objectstore.SegmentMetadata{
		TopicID: topic, Topic: "orders", ID: uuid.Random(), BaseOffset: base, EndOffset: base + int64(batches) - 1,
		MaxTimestampMs: (base + int64(batches) - 1) * 1000, SizeBytes: int64(len(log)),
		LeaderEpochs: []kafka.EpochStart{{Epoch: 5, StartOffset: 0}}, TxnIndexEmpty: true,
	}
	d := &objectstore.SegmentData{
		Log: bytes.NewReader(log), CRC32C: segmentobject.Checksum(log), HasCRC: true,
		Indexes: objectstore.Indexes{Offset: offsets, Time: times, LeaderEpochs: m.LeaderEpochs},
	}
	return m, d, log
}
