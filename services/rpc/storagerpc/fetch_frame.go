package storagerpc

import (
	"encoding/binary"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

// fetchFrame is a FetchFrame: a fetch, or a request to complete an earlier one immediately.
type fetchFrame struct {
	id     uint64
	cancel bool
	files  fileTarget
	req    *storage.FetchRequest
}

var _ transport.Message = (*fetchFrame)(nil)

// MarshalBuffers writes the frame into one buffer.
func (f *fetchFrame) MarshalBuffers(pool *transport.Buffers) (mem.BufferSlice, error) {
	if f.req == nil {
		b := appendBool(appendNumber(make([]byte, 0, 16), 1, f.id), 2, f.cancel)
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	share, err := appendShare(nil, f.req.Share)
	if err != nil {
		return nil, err
	}
	size := 128 + len(f.req.RackID) + 56*len(f.req.Partitions) + len(share) + binary.MaxVarintLen64*len(f.req.CheckedSessions)
	return mem.BufferSlice{pool.Build(size, func(b []byte) []byte { return append(f.encode(b), share...) })}, nil
}

func (f *fetchFrame) encode(b []byte) []byte {
	r := f.req
	b = appendNumber(b, 1, f.id)
	b = appendBool(b, 2, f.cancel)
	b = appendZigZag(b, 3, int64(r.ReplicaID))
	b = appendZigZag(b, 4, r.ReplicaEpoch)
	b = appendNumber(b, 5, uint64(r.MaxWaitMs))
	b = appendNumber(b, 6, uint64(r.MinBytes))
	b = appendNumber(b, 7, uint64(r.MaxBytes))
	b = appendNumber(b, 8, uint64(r.Isolation))
	b = appendString(b, 9, r.RackID)
	b = appendNumber(b, 10, uint64(r.MetadataOffset))
	b = appendBool(b, relayField, r.TakesReferences)
	b = appendNumber(b, 22, uint64(r.WithholdAboveBytes))
	b = appendPacked(b, 23, r.CheckedSessions)
	if x := r.Session; x != nil {
		b = appendNumber(b, 12, x.ID)
		b = appendNumber(b, 13, uint64(x.Epoch))
		for i := range x.Forgotten {
			var mark int
			b, mark = openNested(b, 14)
			b = appendTopicID(b, x.Forgotten[i].TopicID)
			b = appendNumber(b, 2, uint64(x.Forgotten[i].Partition))
			b = closeNested(b, mark)
		}
	}
	if f.files.number != 0 {
		b = protowire.AppendBytes(protowire.AppendTag(b, 16, protowire.BytesType), f.files.token[:])
		b = appendNumber(b, 17, f.files.number)
	}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		var mark int
		b, mark = openNested(b, 11)
		b = appendTopicID(b, p.TopicID)
		b = appendNumber(b, 2, uint64(p.Partition))
		b = appendZigZag(b, 3, int64(p.CurrentLeaderEpoch))
		b = appendNumber(b, 4, uint64(p.FetchOffset))
		b = appendZigZag(b, 5, int64(p.LastFetchedEpoch))
		b = appendZigZag(b, 6, p.LogStartOffset)
		b = appendNumber(b, 7, uint64(p.MaxBytes))
		b = appendBool(b, 8, p.HasConsumers)
		b = appendNumber(b, 9, uint64(p.Truncations))
		b = appendNumber(b, 10, uint64(p.SharedBytes))
		b = appendNumber(b, 11, uint64(p.CountedBytes))
		b = closeNested(b, mark)
	}
	return b
}

// UnmarshalBuffers reads a frame.
func (f *fetchFrame) UnmarshalBuffers(data mem.BufferSlice) error {
	// A partition takes at least 24 bytes, usually 45.
	*f = fetchFrame{req: &storage.FetchRequest{Partitions: make([]storage.FetchPartition, 0, 1+data.Len()/32)}}
	_, err := decodeFrame(data, 0, f)
	return err
}

func (f *fetchFrame) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		f.id = v
	case 2:
		f.cancel = protowire.DecodeBool(v)
	case 3:
		f.req.ReplicaID = zigZag32(v)
	case 4:
		f.req.ReplicaEpoch = protowire.DecodeZigZag(v)
	case 5:
		f.req.MaxWaitMs = int32(v)
	case 6:
		f.req.MinBytes = int32(v)
	case 7:
		f.req.MaxBytes = int32(v)
	case 8:
		f.req.Isolation = int8(v)
	case 10:
		f.req.MetadataOffset = int64(v)
	case 12:
		f.session().ID = v
	case 13:
		f.session().Epoch = int32(v)
	case 17:
		f.files.number = v
	case relayField:
		f.req.TakesReferences = protowire.DecodeBool(v)
	case 22:
		f.req.WithholdAboveBytes = int32(v)
	case 23:
		f.req.CheckedSessions = append(f.req.CheckedSessions, v)
	}
}

// session returns the fetch's session, creating it when the first session field is decoded.
func (f *fetchFrame) session() *storage.FetchSession {
	if f.req.Session == nil {
		f.req.Session = &storage.FetchSession{}
	}
	return f.req.Session
}

func (f *fetchFrame) bytes(field protowire.Number, b []byte) error {
	switch field {
	case 9:
		return toString(b, &f.req.RackID)
	case 23:
		return decodePacked(b, &f.req.CheckedSessions)
	case shareField:
		return decodeShare(b, f.req)
	case 11:
		f.req.Partitions = append(f.req.Partitions, storage.FetchPartition{})
		p := &f.req.Partitions[len(f.req.Partitions)-1]
		return decodeNested(b, (*fetchPartitionDecoder)(p))
	case 16:
		if len(b) != channelTokenBytes {
			return errToken
		}
		copy(f.files.token[:], b)
	case 14:
		x := f.session()
		x.Forgotten = append(x.Forgotten, kafka.TopicIDPartition{})
		return decodeNested(b, (*partitionKeyDecoder)(&x.Forgotten[len(x.Forgotten)-1]))
	}
	return nil
}

// partitionKeyDecoder reads one PartitionKey.
type partitionKeyDecoder kafka.TopicIDPartition

func (d *partitionKeyDecoder) number(field protowire.Number, v uint64) {
	if field == 2 {
		d.Partition = int32(v)
	}
}

func (d *partitionKeyDecoder) bytes(field protowire.Number, b []byte) error {
	if field == 1 {
		return toTopicID(b, &d.TopicID)
	}
	return nil
}

// fetchPartitionDecoder reads one FetchPartition.
type fetchPartitionDecoder storage.FetchPartition

func (d *fetchPartitionDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 2:
		d.Partition = int32(v)
	case 3:
		d.CurrentLeaderEpoch = zigZag32(v)
	case 4:
		d.FetchOffset = int64(v)
	case 5:
		d.LastFetchedEpoch = zigZag32(v)
	case 6:
		d.LogStartOffset = protowire.DecodeZigZag(v)
	case 7:
		d.MaxBytes = int32(v)
	case 8:
		d.HasConsumers = protowire.DecodeBool(v)
	case 9:
		d.Truncations = uint32(v)
	case 10:
		d.SharedBytes = int64(v)
	case 11:
		d.CountedBytes = int64(v)
	}
}

func (d *fetchPartitionDecoder) bytes(field protowire.Number, b []byte) error {
	if field == 1 {
		return toTopicID(b, &d.TopicID)
	}
	return nil
}

// fetchResultFrame is a FetchResultFrame: a part of the answer to one fetch.
type fetchResultFrame struct {
	id          uint64
	last        bool
	inSession   bool
	waited      time.Duration
	interrupted bool
	unchanged   []uint64
	err         errcode.Code
	partitions  []partitionPart
	// payload holds the records of all partitions in an outgoing frame; in an incoming frame, each part holds its own.
	payload mem.BufferSlice
}

// partitionPart is the portion of a partition's result in one frame.
type partitionPart struct {
	storage.FetchPartitionResult
	// size is how many bytes of the frame's payload belong to this part. more means that the records continue in the next frame.
	size int32
	more bool
	// regions locate the records in passed files.
	regions []passedRegion
}

var _ transport.Message = (*fetchResultFrame)(nil)

// MarshalBuffers encodes the frame and transfers ownership of the payload.
func (f *fetchResultFrame) MarshalBuffers(pool *transport.Buffers) (mem.BufferSlice, error) {
	header := 56
	for i := range f.partitions {
		header += 124 + 24*len(f.partitions[i].AbortedTransactions) + (4+storage.RelayedBatchSize)*len(f.partitions[i].Relayed)
	}
	out := append(make(mem.BufferSlice, 0, 1+len(f.payload)), pool.Build(header, f.encodeHeader))
	out = append(out, f.payload...)
	f.payload = nil
	return out, nil
}

func (f *fetchResultFrame) encodeHeader(b []byte) []byte {
	b = appendNumber(b, 1, f.id)
	b = appendBool(b, 2, f.last)
	b = appendNumber(b, 3, uint64(f.err))
	for i := range f.partitions {
		b = encodePartitionPart(b, &f.partitions[i])
	}
	b = appendBool(b, 5, f.inSession)
	b = appendNumber(b, 6, uint64(f.waited.Microseconds()))
	b = appendBool(b, 7, f.interrupted)
	b = appendPacked(b, 8, f.unchanged)
	if n := f.payload.Len(); n > 0 {
		b = protowire.AppendTag(b, payloadField, protowire.BytesType)
		b = protowire.AppendVarint(b, uint64(n))
	}
	return b
}

func encodePartitionPart(b []byte, p *partitionPart) []byte {
	b, mark := openNested(b, 4)
	b = appendTopicID(b, p.TopicID)
	b = appendNumber(b, 2, uint64(p.Partition))
	b = appendNumber(b, 3, uint64(p.Error))
	b = appendNumber(b, 4, uint64(p.HighWatermark))
	b = appendNumber(b, 5, uint64(p.LastStableOffset))
	b = appendZigZag(b, 6, p.LogStartOffset)
	for _, a := range p.AbortedTransactions {
		var inner int
		b, inner = openNested(b, 7)
		b = appendNumber(b, 1, uint64(a.ProducerID))
		b = appendNumber(b, 2, uint64(a.FirstOffset))
		b = closeNested(b, inner)
	}
	b = appendZigZag(b, 8, int64(p.PreferredReadReplica))
	b = appendZigZag(b, 9, int64(p.Diverging.Epoch))
	b = appendZigZag(b, 10, p.Diverging.EndOffset)
	b = appendZigZag(b, 11, int64(p.Leader.ID))
	b = appendZigZag(b, 12, int64(p.Leader.Epoch))
	b = appendNumber(b, 13, uint64(p.size))
	b = appendBool(b, 14, p.more)
	if p.Tiered {
		b = appendBool(b, 15, true)
		b = appendZigZag(b, 16, int64(p.TieredEpoch))
		b = appendNumber(b, 17, uint64(p.LocalLogStart))
	}
	b = appendNumber(b, 18, uint64(p.RemoteEndOffset))
	for _, r := range p.regions {
		var inner int
		b, inner = openNested(b, 19)
		b = appendNumber(b, 1, uint64(r.file))
		b = appendNumber(b, 2, uint64(r.offset))
		b = appendNumber(b, 3, uint64(r.length))
		b = closeNested(b, inner)
	}
	if p.Tiered {
		b = appendZigZag(b, 20, int64(p.TieredLeaderEpoch))
	}
	for i := range p.Relayed {
		b = p.Relayed[i].Append(protowire.AppendVarint(protowire.AppendTag(b, relayField, protowire.BytesType), storage.RelayedBatchSize))
	}
	b = appendNumber(b, 22, protowire.EncodeBool(p.InOlderSegment))
	b = appendNumber(b, 23, protowire.EncodeBool(p.PurgedKnown))
	b = appendNumber(b, 24, uint64(p.PurgedOffset))
	b = appendAcquired(b, p.Acquired)
	b = appendNumber(b, withheldField, uint64(p.WithheldBytes))
	b = appendString(b, 32, p.WithheldHeader)
	b = appendNumber(b, 33, uint64(p.AvailableBytes))
	return closeNested(b, mark)
}

// UnmarshalBuffers reads a frame. Each part then owns its records, as slices of the frame's buffers.
func (f *fetchResultFrame) UnmarshalBuffers(data mem.BufferSlice) error {
	*f = fetchResultFrame{partitions: f.partitions[:0]}
	payload, err := decodeFrame(data, payloadField, f)
	defer payload.Free()
	if err != nil {
		return err
	}
	return f.splitPayload(payload)
}

// splitPayload gives each part its records. The payload has those of all parts back to back.
func (f *fetchResultFrame) splitPayload(payload mem.BufferSlice) error {
	c := cursor{buffers: payload, left: payload.Len()}
	total := 0
	for i := range f.partitions {
		if f.partitions[i].size < 0 {
			return errSizes
		}
		total += int(f.partitions[i].size)
	}
	if total != c.left {
		return errSizes
	}
	for i := range f.partitions {
		if size := int(f.partitions[i].size); size > 0 {
			f.partitions[i].Records.Buffers = c.references(size)
		}
	}
	return nil
}

// release frees what the frame still owns.
func (f *fetchResultFrame) release() {
	f.payload.Free()
	f.payload = nil
	for i := range f.partitions {
		f.partitions[i].Records.Release()
	}
	clear(f.partitions)
}

func (f *fetchResultFrame) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		f.id = v
	case 2:
		f.last = protowire.DecodeBool(v)
	case 3:
		f.err = errcode.Code(v)
	case 5:
		f.inSession = protowire.DecodeBool(v)
	case 6:
		f.waited = time.Duration(v) * time.Microsecond
	case 7:
		f.interrupted = protowire.DecodeBool(v)
	case 8:
		f.unchanged = append(f.unchanged, v)
	}
}

func (f *fetchResultFrame) bytes(field protowire.Number, b []byte) error {
	if field == 8 {
		return decodePacked(b, &f.unchanged)
	}
	if field != 4 {
		return nil
	}
	f.partitions = append(f.partitions, partitionPart{})
	return decodeNested(b, &f.partitions[len(f.partitions)-1])
}

func (p *partitionPart) number(field protowire.Number, v uint64) {
	switch field {
	case 2:
		p.Partition = int32(v)
	case 3:
		p.Error = errcode.Code(v)
	case 4:
		p.HighWatermark = int64(v)
	case 5:
		p.LastStableOffset = int64(v)
	case 6:
		p.LogStartOffset = protowire.DecodeZigZag(v)
	case 8:
		p.PreferredReadReplica = zigZag32(v)
	case 9:
		p.Diverging.Epoch = zigZag32(v)
	case 10:
		p.Diverging.EndOffset = protowire.DecodeZigZag(v)
	case 11:
		p.Leader.ID = zigZag32(v)
	case 12:
		p.Leader.Epoch = zigZag32(v)
	case 13:
		p.size = int32(v)
	case 14:
		p.more = protowire.DecodeBool(v)
	case 15:
		p.Tiered = protowire.DecodeBool(v)
	case 16:
		p.TieredEpoch = zigZag32(v)
	case 17:
		p.LocalLogStart = int64(v)
	case 18:
		p.RemoteEndOffset = int64(v)
	case 20:
		p.TieredLeaderEpoch = zigZag32(v)
	case 22:
		p.InOlderSegment = protowire.DecodeBool(v)
	case 23:
		p.PurgedKnown = protowire.DecodeBool(v)
	case 24:
		p.PurgedOffset = int64(v)
	case withheldField:
		p.WithheldBytes = int32(v)
	case 33:
		p.AvailableBytes = int32(v)
	}
}

func (p *partitionPart) bytes(field protowire.Number, b []byte) error {
	switch field {
	case 1:
		return toTopicID(b, &p.TopicID)
	case 7:
		var a abortedDecoder
		if err := decodeNested(b, &a); err != nil {
			return err
		}
		p.AbortedTransactions = append(p.AbortedTransactions, storage.AbortedTransaction(a))
	case 19:
		var r regionDecoder
		if err := decodeNested(b, &r); err != nil {
			return err
		}
		p.regions = append(p.regions, passedRegion(r))
	case relayField:
		batch, err := storage.ParseRelayedBatch(b)
		p.Relayed = append(p.Relayed, batch)
		return err
	case 32:
		p.WithheldHeader = string(b)
	case acquiredField:
		p.Acquired = append(p.Acquired, storage.AcquiredRange{})
		return decodeNested(b, (*acquiredDecoder)(&p.Acquired[len(p.Acquired)-1]))
	}
	return nil
}

// regionDecoder reads one PassedRegion.
type regionDecoder passedRegion

func (d *regionDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		d.file = int32(v)
	case 2:
		d.offset = int64(v)
	case 3:
		d.length = int64(v)
	}
}

func (d *regionDecoder) bytes(protowire.Number, []byte) error { return nil }

// abortedDecoder reads one AbortedTransaction.
type abortedDecoder storage.AbortedTransaction

func (d *abortedDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		d.ProducerID = int64(v)
	case 2:
		d.FirstOffset = int64(v)
	}
}

func (d *abortedDecoder) bytes(protowire.Number, []byte) error { return nil }
