package storagerpc

import (
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

// coalesceBytes is the payload size up to which a frame is copied into one buffer: for small batches that is cheaper than
// handling a buffer per batch.
const coalesceBytes = 4 << 10

// smallBatchBytes is the mean batch size up to which a larger frame is copied too.
const smallBatchBytes = 256

// A partition without records has one of these in place of its size: nullSize if its records are null, and referenceOnlySize if it
// has only a reference to a batch in the relay's objects.
const nullSize, referenceOnlySize = -1, -2

// mirroredAcks takes the place of a mirrored append's acks. A node of a release without mirrors refuses acks=2. It would skip the
// unknown field for Mirrored, and otherwise treat the batches as a client's.
const mirroredAcks = 2

// relayField is the number of the relay's field in each message of the data path.
const relayField = 21

// appendFrame is an AppendFrame: several appends and their record batches.
type appendFrame struct {
	appends []numberedAppend
	// Scratch state for decoding a frame: sizes holds the partition sizes of all appends, and decoder assembles each append.
	sizes   []int32
	decoder appendDecoder
}

// numberedAppend is an append with its id on the stream.
type numberedAppend struct {
	id  uint64
	req *storage.AppendRequest
}

var _ transport.Message = (*appendFrame)(nil)

// payloadBytes is how many bytes of record batches the frame has.
func (f *appendFrame) payloadBytes() int {
	n := 0
	for _, a := range f.appends {
		n += recordBytes(a.req)
	}
	return n
}

func recordBytes(req *storage.AppendRequest) int {
	n := 0
	for i := range req.Partitions {
		n += req.Partitions[i].Records.Len()
	}
	return n
}

// resolvedBytes is the memory that an append's batches take on the node, including those that travel only as references to the relay.
func resolvedBytes(req *storage.AppendRequest) int {
	n := 0
	for i := range req.Partitions {
		n += req.Partitions[i].RecordBytes()
	}
	return n
}

// MarshalBuffers encodes the frame and transfers ownership of the requests' buffers.
func (f *appendFrame) MarshalBuffers(pool *transport.Buffers) (mem.BufferSlice, error) {
	payload := f.payloadBytes()
	// header estimates the size of the first buffer, and buffers counts those that the frame has unless it is copied into one.
	header := 16
	buffers := 1
	for _, a := range f.appends {
		header += 48 + len(a.req.TransactionalID) + 32*len(a.req.Partitions)
		for i := range a.req.Partitions {
			buffers += len(a.req.Partitions[i].Records)
		}
	}
	coalesce := payload <= max(coalesceBytes, buffers*smallBatchBytes)
	if coalesce {
		header += payload
	}
	head := pool.Build(header, func(b []byte) []byte {
		for _, a := range f.appends {
			b = encodeAppend(b, a)
		}
		if payload > 0 {
			b = protowire.AppendTag(b, payloadField, protowire.BytesType)
			b = protowire.AppendVarint(b, uint64(payload))
		}
		if coalesce {
			b = f.moveRecords(b)
		}
		return b
	})
	if coalesce {
		return mem.BufferSlice{head}, nil
	}
	out := append(make(mem.BufferSlice, 0, buffers), head)
	for _, a := range f.appends {
		for i := range a.req.Partitions {
			out = append(out, a.req.Partitions[i].Records...)
			a.req.Partitions[i].Records = nil
		}
	}
	return out, nil
}

// moveRecords appends the records of all requests to b, and frees them.
func (f *appendFrame) moveRecords(b []byte) []byte {
	for _, a := range f.appends {
		for i := range a.req.Partitions {
			for _, buffer := range a.req.Partitions[i].Records {
				b = append(b, buffer.ReadOnlyData()...)
			}
		}
		releaseRecords(a.req)
	}
	return b
}

// releaseRecords frees the records of a request that will not be sent, or has been copied.
func releaseRecords(req *storage.AppendRequest) {
	for i := range req.Partitions {
		req.Partitions[i].Records.Free()
		req.Partitions[i].Records = nil
	}
}

func acksOnWire(req *storage.AppendRequest) int16 {
	if req.Mirrored {
		return mirroredAcks
	}
	return req.Acks
}

func encodeAppend(b []byte, a numberedAppend) []byte {
	b, mark := openNested(b, 1)
	b = appendNumber(b, 1, a.id)
	b = appendZigZag(b, 2, int64(acksOnWire(a.req)))
	b = appendNumber(b, 3, uint64(a.req.TimeoutMs))
	b = appendNumber(b, 4, uint64(a.req.MetadataOffset))
	b = appendZigZag(b, 5, int64(a.req.WriterEpoch))
	b = appendNumber(b, 6, uint64(a.req.APIVersion))
	b = appendString(b, 7, a.req.TransactionalID)
	for i := range a.req.Partitions {
		p := &a.req.Partitions[i]
		var inner int
		b, inner = openNested(b, 8)
		b = appendTopicID(b, p.TopicID)
		b = appendNumber(b, 2, uint64(p.Partition))
		size := int64(nullSize)
		if p.Records != nil {
			size = int64(p.Records.Len())
		} else if p.Reference != nil {
			size = referenceOnlySize
		}
		b = appendNumber(b, 3, uint64(size))
		b = appendNumber(b, 4, uint64(p.EndOffset))
		b = appendNumber(b, 5, uint64(p.SkipTo))
		b = appendNumber(b, 6, uint64(p.StartOffset))
		if p.Reference != nil {
			var reference int
			b, reference = openNested(b, relayField)
			b = closeNested(p.Reference.Append(b), reference)
		}
		b = closeNested(b, inner)
	}
	b = appendBool(b, 9, a.req.CheckEndOffset)
	b = appendBool(b, 11, a.req.Timed)
	b = appendBool(b, 12, a.req.Mirrored)
	b = appendNumber(b, relayField, a.req.Chain)
	return closeNested(b, mark)
}

// UnmarshalBuffers reads a frame. Each request then owns its records, as slices of the frame's buffers.
func (f *appendFrame) UnmarshalBuffers(data mem.BufferSlice) error {
	f.appends = f.appends[:0]
	f.sizes = f.sizes[:0]
	payload, err := decodeFrame(data, payloadField, f)
	defer payload.Free()
	if err != nil {
		return err
	}
	return f.splitPayload(payload)
}

// drop clears the requests, so that a reused frame does not keep them alive.
func (f *appendFrame) drop() {
	clear(f.appends)
	f.appends = f.appends[:0]
	f.decoder = appendDecoder{}
}

// splitPayload gives each partition its part of the payload, which has the records of all partitions back to back.
func (f *appendFrame) splitPayload(payload mem.BufferSlice) error {
	c := cursor{buffers: payload, left: payload.Len()}
	total := 0
	for _, size := range f.sizes {
		if size < referenceOnlySize {
			return errSizes
		}
		total += max(0, int(size))
	}
	if total != c.left {
		return errSizes
	}
	next := 0
	// The partitions' lists of buffers are cut from one array, to save allocations. spare is its unused rest.
	spare := make(mem.BufferSlice, 0, len(f.sizes)+len(payload))
	for _, a := range f.appends {
		for i := range a.req.Partitions {
			if size := f.sizes[next]; size >= 0 {
				records := c.appendReferences(spare, int(size))
				a.req.Partitions[i].Records = slices.Clip(records)
				spare = records[len(records):]
			}
			next++
		}
	}
	return nil
}

func (f *appendFrame) number(protowire.Number, uint64) {}

func (f *appendFrame) bytes(field protowire.Number, b []byte) error {
	if field != 1 {
		return nil
	}
	req := &storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 0, countFields(b, 8))}
	f.decoder.numberedAppend = numberedAppend{req: req}
	f.decoder.sizes = f.sizes
	err := decodeNested(b, &f.decoder)
	if req.Mirrored {
		req.Acks = storage.AcksAll
	}
	f.sizes = f.decoder.sizes
	f.appends = append(f.appends, f.decoder.numberedAppend)
	return err
}

// appendDecoder reads one Append.
type appendDecoder struct {
	numberedAppend
	sizes     []int32
	partition appendPartitionDecoder
}

func (d *appendDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		d.id = v
	case 2:
		d.req.Acks = int16(zigZag32(v))
	case 3:
		d.req.TimeoutMs = int32(v)
	case 4:
		d.req.MetadataOffset = int64(v)
	case 5:
		d.req.WriterEpoch = zigZag32(v)
	case 6:
		d.req.APIVersion = int16(v)
	case 9:
		d.req.CheckEndOffset = v != 0
	case 11:
		d.req.Timed = v != 0
	case 12:
		d.req.Mirrored = v != 0
	case relayField:
		d.req.Chain = v
	}
}

func (d *appendDecoder) bytes(field protowire.Number, b []byte) error {
	switch field {
	case 7:
		return toString(b, &d.req.TransactionalID)
	case 8:
		d.partition = appendPartitionDecoder{}
		err := decodeNested(b, &d.partition)
		// A partition without records must have a reference exactly if its size says so.
		hasNoRecords := d.partition.size < 0
		claimsReference := d.partition.size == referenceOnlySize
		hasReference := d.partition.Reference != nil
		if err == nil && hasNoRecords && claimsReference != hasReference {
			err = errSizes
		}
		d.req.Partitions = append(d.req.Partitions, d.partition.PartitionAppend)
		d.sizes = append(d.sizes, d.partition.size)
		return err
	}
	return nil
}

// appendPartitionDecoder reads one AppendPartition.
type appendPartitionDecoder struct {
	storage.PartitionAppend
	size int32
}

func (d *appendPartitionDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 2:
		d.Partition = int32(v)
	case 3:
		d.size = int32(v)
	case 4:
		d.EndOffset = int64(v)
	case 5:
		d.SkipTo = int64(v)
	case 6:
		d.StartOffset = int64(v)
	}
}

func (d *appendPartitionDecoder) bytes(field protowire.Number, b []byte) error {
	switch field {
	case 1:
		return toTopicID(b, &d.TopicID)
	case relayField:
		reference, err := storage.ParseReference(b)
		d.Reference = &reference
		return err
	}
	return nil
}

// appendResultFrame is an AppendResultFrame.
type appendResultFrame struct {
	results     []numberedResult
	creditBytes int64
}

// numberedResult is a result with the id of its append.
type numberedResult struct {
	id     uint64
	result *storage.AppendResult
}

var _ transport.Message = (*appendResultFrame)(nil)

// MarshalBuffers writes the frame into one buffer.
func (f *appendResultFrame) MarshalBuffers(pool *transport.Buffers) (mem.BufferSlice, error) {
	size := 16
	for _, r := range f.results {
		size += 16 + 64*len(r.result.Partitions)
	}
	return mem.BufferSlice{pool.Build(size, f.encode)}, nil
}

func (f *appendResultFrame) encode(b []byte) []byte {
	for _, r := range f.results {
		var mark int
		b, mark = openNested(b, 1)
		b = appendNumber(b, 1, r.id)
		for i := range r.result.Partitions {
			b = encodeAppendResult(b, &r.result.Partitions[i])
		}
		b = closeNested(b, mark)
	}
	return appendNumber(b, 2, uint64(f.creditBytes))
}

func encodeAppendResult(b []byte, p *storage.PartitionAppendResult) []byte {
	b, mark := openNested(b, 2)
	b = appendTopicID(b, p.TopicID)
	b = appendNumber(b, 2, uint64(p.Partition))
	b = appendNumber(b, 3, uint64(p.Error))
	b = appendString(b, 4, p.ErrorMessage)
	for i := range p.RecordErrors {
		var inner int
		b, inner = openNested(b, 5)
		b = appendNumber(b, 1, uint64(p.RecordErrors[i].BatchIndex))
		b = appendString(b, 2, p.RecordErrors[i].Message)
		b = closeNested(b, inner)
	}
	b = appendZigZag(b, 6, p.BaseOffset)
	b = appendZigZag(b, 7, p.LogAppendTimeMs)
	b = appendZigZag(b, 8, p.LogStartOffset)
	b = appendZigZag(b, 9, int64(p.Leader.ID))
	b = appendZigZag(b, 10, int64(p.Leader.Epoch))
	b = appendBool(b, 11, p.OutcomeUnknown)
	b = appendNumber(b, 12, uint64(p.Times.QueueUs))
	b = appendNumber(b, 13, uint64(p.Times.WriteUs))
	b = appendNumber(b, 14, uint64(p.Times.ReplicateUs))
	b = appendBool(b, relayField, p.Unresolved)
	return closeNested(b, mark)
}

// UnmarshalBuffers reads a frame.
func (f *appendResultFrame) UnmarshalBuffers(data mem.BufferSlice) error {
	*f = appendResultFrame{results: f.results[:0]}
	_, err := decodeFrame(data, 0, f)
	return err
}

func (f *appendResultFrame) number(field protowire.Number, v uint64) {
	if field == 2 {
		f.creditBytes = int64(v)
	}
}

func (f *appendResultFrame) bytes(field protowire.Number, b []byte) error {
	if field != 1 {
		return nil
	}
	f.results = append(f.results, numberedResult{result: &storage.AppendResult{Partitions: make([]storage.PartitionAppendResult, 0, countFields(b, 2))}})
	return decodeNested(b, (*appendResultDecoder)(&f.results[len(f.results)-1]))
}

// appendResultDecoder reads one AppendResult.
type appendResultDecoder numberedResult

func (d *appendResultDecoder) number(field protowire.Number, v uint64) {
	if field == 1 {
		d.id = v
	}
}

func (d *appendResultDecoder) bytes(field protowire.Number, b []byte) error {
	if field != 2 {
		return nil
	}
	d.result.Partitions = append(d.result.Partitions, storage.PartitionAppendResult{})
	p := &d.result.Partitions[len(d.result.Partitions)-1]
	return decodeNested(b, (*partitionAppendResultDecoder)(p))
}

// partitionAppendResultDecoder reads one AppendPartitionResult.
type partitionAppendResultDecoder storage.PartitionAppendResult

func (d *partitionAppendResultDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 2:
		d.Partition = int32(v)
	case 3:
		d.Error = errcode.Code(v)
	case 6:
		d.BaseOffset = protowire.DecodeZigZag(v)
	case 7:
		d.LogAppendTimeMs = protowire.DecodeZigZag(v)
	case 8:
		d.LogStartOffset = protowire.DecodeZigZag(v)
	case 9:
		d.Leader.ID = zigZag32(v)
	case 10:
		d.Leader.Epoch = zigZag32(v)
	case 11:
		d.OutcomeUnknown = protowire.DecodeBool(v)
	case 12:
		d.Times.QueueUs = uint32(v)
	case 13:
		d.Times.WriteUs = uint32(v)
	case 14:
		d.Times.ReplicateUs = uint32(v)
	case relayField:
		d.Unresolved = protowire.DecodeBool(v)
	}
}

func (d *partitionAppendResultDecoder) bytes(field protowire.Number, b []byte) error {
	switch field {
	case 1:
		return toTopicID(b, &d.TopicID)
	case 4:
		return toString(b, &d.ErrorMessage)
	case 5:
		var e recordErrorDecoder
		if err := decodeNested(b, &e); err != nil {
			return err
		}
		d.RecordErrors = append(d.RecordErrors, storage.RecordError(e))
	}
	return nil
}

// recordErrorDecoder reads one RecordError.
type recordErrorDecoder storage.RecordError

func (d *recordErrorDecoder) number(field protowire.Number, v uint64) {
	if field == 1 {
		d.BatchIndex = int32(v)
	}
}

func (d *recordErrorDecoder) bytes(field protowire.Number, b []byte) error {
	if field == 2 {
		return toString(b, &d.Message)
	}
	return nil
}
