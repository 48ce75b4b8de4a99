package storage_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"google.golang.org/grpc/mem"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func FuzzRelayedBatch(f *testing.F) {
	seed := storage.RelayedBatch{Reference: storage.Reference{Object: storage.RelayObject{Bytes: 200}, Position: 100, Length: 100}}
	binary.BigEndian.PutUint32(seed.Header[8:], 100-recordbatch.LogOverhead)
	f.Add(seed.Append(nil))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := storage.ParseRelayedBatch(data)
		if err != nil {
			return
		}
		if r := b.Reference; r.Length < recordbatch.HeaderSize || r.Position < 0 || int(r.Position)+int(r.Length) > storage.MaxRelayObjectBytes {
			t.Errorf("%+v was accepted", r)
		}
		if again := b.Append(nil); !bytes.Equal(again, data) {
			t.Errorf("%x is encoded as %x", data, again)
		}
	})
}

// The joined batches are the leader's headers and the clients' records, wherever the buffers end; any flipped bit is noticed.
func TestJoin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var res storage.FetchPartitionResult
		var resolved []storage.Buffers
		var want []byte
		for range rapid.IntRange(0, 4).Draw(t, "batches") {
			sent := rapid.SliceOfN(rapid.Byte(), recordbatch.HeaderSize, 300).Draw(t, "sent")
			var pieces storage.Buffers
			for rest := sent; len(rest) > 0; {
				n := rapid.IntRange(1, len(rest)).Draw(t, "piece")
				pieces = append(pieces, mem.SliceBuffer(rest[:n]))
				rest = rest[n:]
			}
			b := storage.RelayedBatch{Reference: storage.Reference{Length: int32(len(sent)), CRC32C: storage.Checksum(storage.Buffers{mem.SliceBuffer(sent)})}}
			copy(b.Header[:], rapid.SliceOfN(rapid.Byte(), recordbatch.HeaderSize, recordbatch.HeaderSize).Draw(t, "header"))
			damaged := bytes.Clone(sent)
			damaged[rapid.IntRange(0, len(sent)-1).Draw(t, "at")] ^= 1
			if intact, wrong := b.Reference.Check(pieces), b.Reference.Check(storage.Buffers{mem.SliceBuffer(damaged)}); intact != nil || !errors.Is(wrong, storage.ErrRelayMismatch) {
				t.Fatalf("got %v for the batch and %v for a damaged one", intact, wrong)
			}
			res.Relayed = append(res.Relayed, b)
			resolved = append(resolved, pieces)
			want = append(append(want, b.Header[:]...), sent[recordbatch.HeaderSize:]...)
		}
		rest := res.Join(append(resolved, nil))
		if got := res.Records.Buffers.Materialize(); !bytes.Equal(got, want) || len(rest) != 1 || res.RecordBytes() != len(want) {
			t.Fatalf("got %x and %d left over, want %x and 1", got, len(rest), want)
		}
	})
}
