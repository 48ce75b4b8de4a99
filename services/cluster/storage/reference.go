package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

const (
	// MaxRelayedBytes bounds what a gateway hands to the relay at once, and so a relayed batch.
	MaxRelayedBytes = 8 << 20
	// MaxRelayObjectBytes bounds a relay object.
	MaxRelayObjectBytes = 2 * MaxRelayedBytes

	relayObjectSize = 24
	// ReferenceSize is the encoded size of a Reference.
	ReferenceSize = relayObjectSize + 12
	// RelayedBatchSize is the encoded size of a RelayedBatch.
	RelayedBatchSize = recordbatch.HeaderSize + ReferenceSize
)

// RelayObject identifies an object of the relay, and says enough about it to load and check it.
type RelayObject struct {
	// UnixSeconds is when it was made, by the clock of Origin, the tiering instance that made it.
	UnixSeconds uint32
	Origin      int32
	Random      uint64
	Bytes       int32
	CRC32C      uint32
}

// Append encodes the object's identity.
func (o RelayObject) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, o.UnixSeconds)
	b = binary.BigEndian.AppendUint32(b, uint32(o.Origin))
	b = binary.BigEndian.AppendUint64(b, o.Random)
	b = binary.BigEndian.AppendUint32(b, uint32(o.Bytes))
	return binary.BigEndian.AppendUint32(b, o.CRC32C)
}

// ParseRelayObject decodes what Append wrote.
func ParseRelayObject(b []byte) (RelayObject, error) {
	if len(b) != relayObjectSize {
		return RelayObject{}, fmt.Errorf("the identity of a relay object has %d bytes, expected %d", len(b), relayObjectSize)
	}
	o := RelayObject{
		UnixSeconds: binary.BigEndian.Uint32(b), Origin: int32(binary.BigEndian.Uint32(b[4:])), Random: binary.BigEndian.Uint64(b[8:]),
		Bytes: int32(binary.BigEndian.Uint32(b[16:])), CRC32C: binary.BigEndian.Uint32(b[20:]),
	}
	if o.Bytes <= 0 || o.Bytes > MaxRelayObjectBytes {
		return RelayObject{}, fmt.Errorf("a relay object of %d bytes, expected 1 to %d", o.Bytes, MaxRelayObjectBytes)
	}
	return o, nil
}

// Contains reports whether a range lies within the object.
func (o RelayObject) Contains(position, length int32) bool {
	return position >= 0 && length > 0 && int64(position)+int64(length) <= int64(o.Bytes)
}

// Reference says where a client's batch is in a relay object. It is only ever in memory or in transit, and whoever sends one
// still has the bytes.
type Reference struct {
	Object           RelayObject
	Position, Length int32
	CRC32C           uint32
}

// Append encodes the reference.
func (r *Reference) Append(b []byte) []byte {
	b = r.Object.Append(b)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Position))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Length))
	return binary.BigEndian.AppendUint32(b, r.CRC32C)
}

// ParseReference decodes what Append wrote.
func ParseReference(b []byte) (Reference, error) {
	if len(b) != ReferenceSize {
		return Reference{}, fmt.Errorf("a reference has %d bytes, expected %d", len(b), ReferenceSize)
	}
	object, err := ParseRelayObject(b[:relayObjectSize])
	if err != nil {
		return Reference{}, err
	}
	b = b[relayObjectSize:]
	r := Reference{
		Object: object, Position: int32(binary.BigEndian.Uint32(b)), Length: int32(binary.BigEndian.Uint32(b[4:])), CRC32C: binary.BigEndian.Uint32(b[8:]),
	}
	if r.Length < recordbatch.HeaderSize || !object.Contains(r.Position, r.Length) {
		return Reference{}, fmt.Errorf("%d bytes at %d cannot be a batch in a relay object of %d bytes", r.Length, r.Position, object.Bytes)
	}
	return r, nil
}

// ErrRelayMismatch means that the relay returned other bytes than a reference stands for.
var ErrRelayMismatch = errors.New("the relay returned bytes that do not match the reference")

// Check returns ErrRelayMismatch unless the reference stands for these bytes.
func (r *Reference) Check(batch Buffers) error {
	if batch.Len() != int(r.Length) || Checksum(batch) != r.CRC32C {
		return ErrRelayMismatch
	}
	return nil
}

// Checksum returns the CRC-32C of some bytes.
func Checksum(b Buffers) (sum uint32) {
	for _, buffer := range b {
		sum = crc32.Update(sum, castagnoli, buffer.ReadOnlyData())
	}
	return sum
}

// RelayedBatch is a batch of a leader's log whose records are in a relay object.
type RelayedBatch struct {
	// Header is the header in the log. That in the object is the client's, without offset, leader epoch and log append time.
	Header    [recordbatch.HeaderSize]byte
	Reference Reference
}

// Append encodes the batch.
func (r *RelayedBatch) Append(b []byte) []byte { return r.Reference.Append(append(b, r.Header[:]...)) }

// ParseRelayedBatch decodes what Append wrote.
func ParseRelayedBatch(b []byte) (r RelayedBatch, err error) {
	r.Reference, err = ParseReference(b[copy(r.Header[:], b):])
	if err != nil {
		return RelayedBatch{}, err
	}
	if size := recordbatch.Header(r.Header[:]).Size(); size != int(r.Reference.Length) {
		return RelayedBatch{}, fmt.Errorf("the header of a relayed batch has the size %d, its reference %d", size, r.Reference.Length)
	}
	return r, nil
}

// Join turns the Relayed batches into Records. It takes ownership of their checked bytes from the front of resolved, and returns
// the rest.
func (r *FetchPartitionResult) Join(resolved []Buffers) (rest []Buffers) {
	for i := range r.Relayed {
		r.Records.Buffers = append(r.Records.Buffers, mem.SliceBuffer(slices.Clone(r.Relayed[i].Header[:])))
		skip := recordbatch.HeaderSize
		for _, buffer := range resolved[i] {
			if skip < buffer.Len() {
				r.Records.Buffers = append(r.Records.Buffers, buffer.Slice(skip, buffer.Len()))
			}
			skip = max(0, skip-buffer.Len())
		}
		resolved[i].Free()
	}
	rest = resolved[len(r.Relayed):]
	r.Relayed = nil
	return rest
}

// Unresolved reports whether the batch has come as a reference only.
func (p *PartitionAppend) Unresolved() bool { return p.Reference != nil && p.Records == nil }

// RecordBytes is the size of the batches, once they are resolved.
func (p *PartitionAppend) RecordBytes() int {
	if p.Unresolved() {
		return int(p.Reference.Length)
	}
	return p.Records.Len()
}

// RecordBytes is the size of the batches, once they are resolved.
func (r *FetchPartitionResult) RecordBytes() int {
	n := r.Records.Len()
	for i := range r.Relayed {
		n += int(r.Relayed[i].Reference.Length)
	}
	return n
}
