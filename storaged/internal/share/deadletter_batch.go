package share

import (
	"fmt"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

const (
	// copyErrorHeader says why a dead letter lacks the key and value that the group asked for. Kafka has no such header.
	copyErrorHeader = "__dlq.errors.copy.error"
	// Upper bounds of the lengths and deltas in an encoded record, and in each of its headers.
	recordOverheadBytes = 24
	headerOverheadBytes = 4
	// maxDecompressedBytes bounds a source batch that is unpacked to copy records from it.
	maxDecompressedBytes = 256 << 20
)

// letterBatch builds one record batch of dead letters.
type letterBatch struct {
	partition   *partition
	sourceTopic string
	maxBytes    int
	copying     bool
	timestampMs int64
	builder     *recordbatch.Builder
	uncopied    int64
	try         *forwarding
	// gaveUp means that a letter lacks its copy because the source stayed unreadable.
	gaveUp bool

	// The position in the source: letters ascend, so each batch is decoded once. record is nil past the batch's last.
	batches  recordbatch.Iterator
	batchEnd int64
	records  recordbatch.Records
	record   *recordbatch.Record
}

func newLetterBatch(p *partition, sourceTopic string, maxBytes int, copying bool, try *forwarding) *letterBatch {
	return &letterBatch{
		partition: p, sourceTopic: sourceTopic, maxBytes: maxBytes, copying: copying, timestampMs: p.manager.config.Clock.Now().UnixMilli(),
		builder: recordbatch.NewBuilder(nil, recordbatch.NewOptions()), try: try,
	}
}

// fill adds letters until the batch is full, and returns the offset below which all are in it.
func (b *letterBatch) fill(letters []sharewindow.DeadLetter) (offset int64, err error) {
	for _, l := range letters {
		for offset = l.FirstOffset; offset <= l.LastOffset; offset++ {
			if added, err := b.add(offset, b.headers(offset, l)); err != nil || !added {
				return offset, err
			}
		}
	}
	return offset, nil
}

func (b *letterBatch) headers(offset int64, l sharewindow.DeadLetter) []recordbatch.RecordHeader {
	message := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		message = "Offset rejected by client."
	}
	return []recordbatch.RecordHeader{
		{Key: "__dlq.errors.topic", Value: []byte(b.sourceTopic)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(b.partition.replica.Key().Partition), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(tenant.PrefixOf(b.partition.group.id).Cut(b.partition.group.id))},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(l.DeliveryCount), 10)},
		{Key: "__dlq.errors.message", Value: []byte(message)},
	}
}

// add appends the letter for the record at an offset, with a copy of the record if that is wanted and possible. It returns false if the
// letter has to wait for the next batch.
func (b *letterBatch) add(offset int64, headers []recordbatch.RecordHeader) (bool, error) {
	var key, value []byte
	var copyError string
	if b.copying {
		switch found, err := b.seek(offset); {
		// The letters so far are sent first. This one then leads the next batch, where its failures are timed.
		case err != nil && b.builder.Count() > 0:
			return false, nil
		case err != nil && !b.try.givesUp():
			return false, fmt.Errorf("read the record at offset %d: %w", offset, err)
		case err != nil:
			copyError = "The record cannot be read from the log."
			b.gaveUp = true
		case !found:
			copyError = "The record is no longer in the log, or cannot be decoded."
		case b.batches.Header().IsControl():
			return true, nil // a transaction marker, whose lock ran out along with those of its neighbours
		case b.try.form != withCopy || recordbatch.HeaderSize+encodedSize(b.record.Key, b.record.Value, b.afterOwnHeaders(headers)) > b.maxBytes:
			copyError = "The record exceeds max.message.bytes of the dead-letter topic."
		default:
			key = b.record.Key
			value = b.record.Value
			headers = b.afterOwnHeaders(headers)
		}
	}
	if copyError != "" && b.try.form != bare {
		headers = append(headers, recordbatch.RecordHeader{Key: copyErrorHeader, Value: []byte(copyError)})
	}
	if b.builder.Count() > 0 && b.builder.Size()+encodedSize(key, value, headers) > b.maxBytes {
		return false, nil
	}
	if copyError != "" {
		b.uncopied++
	}
	b.builder.Append(b.timestampMs, key, value, headers...)
	return true, nil
}

// afterOwnHeaders puts the source record's headers before a letter's. A record that was a dead letter before loses that letter's.
func (b *letterBatch) afterOwnHeaders(letter []recordbatch.RecordHeader) []recordbatch.RecordHeader {
	own := slices.DeleteFunc(b.record.Headers(), func(h recordbatch.RecordHeader) bool {
		return h.Key == copyErrorHeader || slices.ContainsFunc(letter, func(l recordbatch.RecordHeader) bool { return l.Key == h.Key })
	})
	return append(own, letter...)
}

func encodedSize(key, value []byte, headers []recordbatch.RecordHeader) int {
	size := recordOverheadBytes + len(key) + len(value)
	for _, h := range headers {
		size += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	return size
}

// seek moves forward to the source record at an offset, and reports whether there is one.
func (b *letterBatch) seek(offset int64) (bool, error) {
	for reread := false; b.batchEnd <= offset; {
		if b.batches.Next() {
			b.batchEnd = b.batches.Header().NextOffset()
			if b.batchEnd > offset {
				b.records = b.partition.manager.config.Codecs.Records(b.batches.Bytes(), maxDecompressedBytes)
				b.nextRecord()
			}
			continue
		}
		if reread || offset < b.partition.replica.View().LogStart {
			return false, nil
		}
		c, err := b.partition.readChunk(offset)
		if errcode.Of(err) == errcode.CorruptMessage {
			return false, nil
		} else if err != nil {
			return false, err
		}
		b.batches = recordbatch.Iterate(c.data)
		reread = true
	}
	for b.record != nil && b.record.Offset < offset {
		b.nextRecord()
	}
	return b.record != nil && b.record.Offset == offset, nil
}

func (b *letterBatch) nextRecord() {
	b.record = nil
	if b.records.Next() {
		b.record = b.records.Record()
	}
}
