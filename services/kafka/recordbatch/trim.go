package recordbatch

import "chancery.example/chancery.git/services/kafka/errcode"

// TrimBelow rebuilds a batch so that it begins at an offset within it. The other records keep their offsets, timestamps and
// sequence numbers. Limit bounds what the batch is decompressed to.
func (c *Codecs) TrimBelow(batch []byte, offset int64, limit int) ([]byte, error) {
	if !CheckCRC(batch) {
		return nil, errcode.CorruptMessage.Errorf("the checksum of %s is wrong", headerOf(batch))
	}
	h := Header(batch)
	if offset < h.BaseOffset() || offset > h.LastOffset() {
		return nil, errcode.OffsetOutOfRange.Errorf("offset %d is not in %s", offset, h)
	}
	opts := NewOptions()
	opts.BaseOffset = offset
	opts.LeaderEpoch = h.LeaderEpoch()
	opts.Codec = h.Compression()
	opts.Level = defaultLevel(opts.Codec)
	opts.ProducerID = h.ProducerID()
	opts.ProducerEpoch = h.ProducerEpoch()
	opts.Transactional = h.IsTransactional()
	opts.Control = h.IsControl()
	if h.BaseSequence() != NoSequence {
		opts.BaseSequence = IncrementSequence(h.BaseSequence(), int32(offset-h.BaseOffset()))
	}
	if h.TimestampType() == LogAppendTime {
		opts.AppendTimeMs = h.MaxTimestamp()
	}
	if horizon, ok := h.DeleteHorizon(); ok {
		opts.DeleteHorizonMs = horizon
	}
	b := NewBuilder(c, opts)
	records := c.Records(batch, limit)
	for records.Next() {
		if r := records.Record(); r.Offset >= offset {
			b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers()...)
		}
	}
	if err := records.Err(); err != nil {
		return nil, err
	}
	b.lastDelta = int32(h.LastOffset() - offset)
	if b.count == 0 {
		b.opts.Codec = None
	}
	return b.Build()
}
