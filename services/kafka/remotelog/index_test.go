package remotelog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"reflect"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var sampleObject = IndexObject{Topic: "t", Partition: kafka.TopicIDPartition{TopicID: uuid.UUID{1}, Partition: 2}, ID: uuid.UUID{3}}

// entryOf returns a segment as rows give it back.
func entryOf(s Segment, stateMs int64) Entry {
	s.Topic = sampleObject.Topic
	s.Partition = sampleObject.Partition
	return Entry{Segment: &s, State: s.State, EventTimestampMs: stateMs, CustomMetadata: s.CustomMetadata}
}

func sampleEntries() []Entry {
	return []Entry{
		entryOf(Segment{ID: uuid.UUID{4}, EndOffset: 9, MaxTimestampMs: -1, CustomMetadata: []byte("1234prefix"), State: CopyFinished}, 7),
		entryOf(Segment{
			ID: uuid.UUID{5}, StartOffset: 8, EndOffset: math.MaxInt64, MaxTimestampMs: math.MaxInt64, EventTimestampMs: 20, BrokerID: 6, TxnIndexEmpty: true,
			SizeBytes: math.MaxInt32, LeaderEpochs: []kafka.EpochStart{{Epoch: 1}, {Epoch: 3, StartOffset: 12}}, CustomMetadata: []byte("56prefix"),
		}, 21),
		entryOf(Segment{MaxTimestampMs: math.MinInt64, CustomMetadata: []byte{}, State: DeleteStarted}, 0),
		entryOf(Segment{}, 0),
		entryOf(Segment{CustomMetadata: make([]byte, 300)}, 0),
		entryOf(Segment{CustomMetadata: make([]byte, 300)}, 0),
	}
}

func TestIndexObjectReadsAsItWasWritten(t *testing.T) {
	want := sampleEntries()
	rows, err := sampleObject.Decode(sampleObject.Encode(want))
	if err != nil {
		t.Fatal(err)
	}
	for from := range want {
		if got := rows.Range(from, rows.Len()); !reflect.DeepEqual(got, want[from:]) {
			t.Errorf("from %d: got %+v, want %+v", from, got, want[from:])
		}
	}
}

func TestAnyDamageToAnIndexObjectIsFound(t *testing.T) {
	data := sampleObject.Encode(sampleEntries())
	other := sampleObject
	other.ID[0]++
	damaged := [][]byte{other.Encode(sampleEntries())}
	for i := range data {
		flipped := slices.Clone(data)
		flipped[i] ^= 4
		damaged = append(damaged, flipped, data[:i])
	}
	for _, b := range damaged {
		if _, err := sampleObject.Decode(b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%x: got %v, want %v", b, err, ErrCorrupt)
		}
	}
}

// FuzzIndexObject gives each input a valid checksum, which would otherwise hide the rows.
func FuzzIndexObject(f *testing.F) {
	f.Add(appendRows(nil, sampleEntries()))
	f.Fuzz(func(t *testing.T, b []byte) {
		data := append(sampleObject.header(), b...)
		rows, err := sampleObject.Decode(binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)))
		if err != nil {
			return
		}
		entries := rows.Range(0, rows.Len())
		written := sampleObject.Encode(entries)
		again, err := sampleObject.Decode(written)
		if err != nil || len(entries) != rows.Len() || !bytes.Equal(sampleObject.Encode(again.Range(0, again.Len())), written) {
			t.Fatalf("%+v does not read as it is written (%v)", entries, err)
		}
	})
}
