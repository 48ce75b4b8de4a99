package storagerpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func drawReference(t *rapid.T) storage.Reference {
	length := rapid.Int32Range(recordbatch.HeaderSize, 1<<20).Draw(t, "length")
	position := rapid.Int32Range(0, 1<<20).Draw(t, "position")
	return storage.Reference{Position: position, Length: length, CRC32C: rapid.Uint32().Draw(t, "checksum"), Object: storage.RelayObject{
		UnixSeconds: rapid.Uint32().Draw(t, "time"), Origin: rapid.Int32().Draw(t, "origin"), Random: rapid.Uint64().Draw(t, "random"), Bytes: position + length,
	}}
}

func drawRelayed(t *rapid.T) storage.RelayedBatch {
	b := storage.RelayedBatch{Reference: drawReference(t)}
	binary.BigEndian.PutUint64(b.Header[:], rapid.Uint64().Draw(t, "base offset"))
	binary.BigEndian.PutUint32(b.Header[8:], uint32(b.Reference.Length-recordbatch.LogOverhead))
	return b
}

func TestRelayBytesIsTheProtobufMessage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ours := RelayBytes{Zones: rapid.SliceOf(rapid.StringN(1, 10, -1)).Draw(t, "zones"), Payload: drawRecords(t)}
		want := &tieringv1.RelayUploadRequest{Zones: ours.Zones, Payload: ours.Payload.Materialize()}
		wire := marshal(t, &ours)
		var got tieringv1.RelayUploadRequest
		var back RelayBytes
		if err := errors.Join(proto.Unmarshal(wire, &got), back.UnmarshalBuffers(chopped(t, wire))); err != nil {
			t.Fatal(err)
		}
		sameMessage(t, &got, want)
		sameMessage(t, &tieringv1.RelayUploadRequest{Zones: back.Zones, Payload: back.Payload.Materialize()}, want)
	})
}

func FuzzRelayBytes(f *testing.F) {
	seed, _ := proto.Marshal(&tieringv1.RelayUploadRequest{Zones: []string{"a"}, Payload: []byte("abc")})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var ours RelayBytes
		var theirs tieringv1.RelayUploadRequest
		agrees(t, data, ours.UnmarshalBuffers(inTwo(data)), proto.Unmarshal(data, &theirs), func() bool {
			return slices.Equal(ours.Zones, theirs.GetZones()) && bytes.Equal(ours.Payload.Materialize(), theirs.GetPayload())
		})
	})
}

func TestSplitChecksEachPart(t *testing.T) {
	var references []*storage.Reference
	for _, part := range []string{"one", "three"} {
		references = append(references, &storage.Reference{Length: int32(len(part)), CRC32C: storage.Checksum(storage.Buffers{mem.SliceBuffer(part)})})
	}
	for payload, want := range map[string]error{"onethree": nil, "onethre": storage.ErrRelayMismatch, "onethrex": storage.ErrRelayMismatch, "": storage.ErrRelayMismatch} {
		parts, err := (&RelayBytes{Payload: inTwo([]byte(payload))}).Split(references)
		if !errors.Is(err, want) || err == nil && string(parts[1].Materialize()) != "three" {
			t.Errorf("%q: got %v and %v, want %v", payload, parts, err, want)
		}
	}
}
