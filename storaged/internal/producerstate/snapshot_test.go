package producerstate

import (
	"bytes"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func TestSnapshotOfSeveralChunks(t *testing.T) {
	var want []*producer
	for id := range int64(2*SnapshotChunkEntries + 1) {
		want = append(want, new(newProducer(id)))
	}
	got, err := ParseSnapshot(Snapshot.Encode(want))
	if err != nil || len(got) != len(want) || *got[len(got)-1] != *want[len(want)-1] {
		t.Fatalf("got %d producers (%v), want the %d that were written", len(got), err, len(want))
	}
}

func FuzzParseSnapshot(f *testing.F) {
	p := newProducer(7)
	p.n = 1
	f.Add(Snapshot.Encode([]*producer{&p, new(newProducer(8))}))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := ParseSnapshot(data)
		if err != nil {
			return
		}
		again, err := ParseSnapshot(Snapshot.Encode(list))
		if err != nil || len(again) != len(list) {
			t.Fatal(err)
		}
	})
}

func TestDueSnapshotIgnoresLaterChanges(t *testing.T) {
	const changed, expired, added = 1, 2, 3
	s := New(time.Hour)
	commit := func(id int64, epoch int16, timestampMs int64) {
		marker := recordbatch.EndTxnMarker{Type: recordbatch.Commit}
		h := recordbatch.Header(recordbatch.MarkerBatch(id, epoch, marker, timestampMs))
		h.SetBaseOffset(s.End())
		s.Replay(h, &marker)
	}
	commit(expired, 0, 0)
	commit(changed, 0, 0)
	want := Snapshot(s.all).Encode()
	s.BeginSnapshot()

	commit(changed, 1, 5000)
	s.Expire(time.UnixMilli(5000), time.Second)
	commit(added, 0, 5000)
	if active := s.Active(); len(active) != 2 || active[0].Epoch != 1 || active[1].ID != added {
		t.Fatalf("got %+v, want the changed and the added producer", active)
	}
	got := make(snapshotBuffer, len(want))
	if err := s.WriteSnapshot(got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %x and error %v, want %x", got, err, want)
	}
	if offset, isDue := s.DueSnapshot(); !isDue || offset != 2 {
		t.Errorf("got offset %d and due %t, want 2 to be due until it is stored", offset, isDue)
	}
}
