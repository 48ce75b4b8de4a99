package sharestate

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestMergeMatchesPerOffsetRule(t *testing.T) {
	batches := rapid.SliceOf(rapid.Custom(func(t *rapid.T) Batch {
		first := rapid.Int64Range(0, 30).Draw(t, "first")
		return Batch{first, rapid.Int64Range(first, 40).Draw(t, "last"), DeliveryState(rapid.IntRange(0, 4).Draw(t, "state")), rapid.Int16Range(0, 3).Draw(t, "count")}
	}))
	rapid.Check(t, func(t *rapid.T) {
		old := batches.Draw(t, "old")
		changes := batches.Draw(t, "changes")
		start := rapid.Int64Range(-1, 20).Draw(t, "start")
		var want []Batch
		for offset := start; offset <= 40; offset++ {
			best := -1
			for _, b := range slices.Concat(old, changes) {
				if b.FirstOffset <= offset && offset <= b.LastOffset {
					best = max(best, int(b.DeliveryCount)*10+int(b.State))
				}
			}
			if best >= 0 {
				want = Append(want, Batch{offset, offset, DeliveryState(best % 10), int16(best / 10)})
			}
		}
		if got := Merge(Merge(nil, old, Unset), changes, start); !slices.Equal(got, want) {
			t.Fatalf("Merge = %v, want %v", got, want)
		}
	})
}

var (
	testKey   = Key{"a:b", kafka.TopicIDPartition{TopicID: uuid.UUID{15: 9}, Partition: 3}}
	testBatch = []Batch{{5, 6, Archived, 2}}
)

// The bytes follow Kafka's schemas ShareSnapshotValue and ShareUpdateValue, field by field.
var encodings = []struct {
	record     Record
	key, value string
}{
	{
		Record{Snapshot, testKey, State{2, 3, 5, 2, testBatch}, 1, 7, 8},
		"0000 0003613a62 00000000000000000000000000000009 00000003",
		"0000 00000001 00000002 00000003 0000000000000005 0000000000000007 0000000000000008 02 0000000000000005 0000000000000006 04 0002 00 01000400000002",
	},
	{
		Record{Kind: Update, Key: testKey, State: State{0, 3, 5, Unset, nil}, SnapshotEpoch: 1},
		"0001 0003613a62 00000000000000000000000000000009 00000003",
		"0000 00000001 00000003 0000000000000005 01 00",
	},
	{Record{Kind: Tombstone, Key: testKey}, "0000 0003613a62 00000000000000000000000000000009 00000003", ""},
}

func TestRecordEncoding(t *testing.T) {
	for _, c := range encodings {
		key := c.record.AppendKey(nil)
		value := c.record.AppendValue(nil)
		if got, want := hex.EncodeToString(key)+"/"+hex.EncodeToString(value), strings.ReplaceAll(c.key+"/"+c.value, " ", ""); got != want {
			t.Errorf("kind %d encodes as %s, want %s", c.record.Kind, got, want)
		}
		if got, known, err := DecodeRecord(key, value); !known || fmt.Sprint(got) != fmt.Sprint(c.record) {
			t.Errorf("DecodeRecord = %+v, %v, %v; want %+v", got, known, err, c.record)
		}
	}
	if _, known, err := DecodeRecord([]byte{0, 2}, nil); known || err != nil {
		t.Errorf("a later record type: known %v, error %v; want it skipped", known, err)
	}
}

func FuzzDecodeRecord(f *testing.F) {
	for _, c := range encodings {
		f.Add(c.record.AppendKey(nil), c.record.AppendValue(nil))
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		r, known, _ := DecodeRecord(key, value)
		if !known {
			return
		}
		Merge(nil, r.Batches, r.StartOffset)
		if again, _, err := DecodeRecord(r.AppendKey(nil), r.AppendValue(nil)); fmt.Sprint(again) != fmt.Sprint(r) {
			t.Fatalf("round trip = %+v, %v; want %+v", again, err, r)
		}
	})
}

func TestMessagesKeepOrderAndFields(t *testing.T) {
	entries := func(s State, err error) (out []Entry) {
		for i, topic := range []byte{1, 1, 2, 1} {
			out = append(out, Entry{kafka.TopicIDPartition{TopicID: uuid.UUID{topic}, Partition: int32(i)}, s, err})
		}
		return out
	}
	full := State{1, 2, 3, 4, testBatch}
	fenced := errcode.FencedStateEpoch.Errorf("stale")
	for op, want := range map[kmsg.Key]struct{ request, response State }{
		kmsg.InitializeShareGroupState:  {request: State{StateEpoch: 1, StartOffset: 3}},
		kmsg.ReadShareGroupState:        {State{LeaderEpoch: 2}, State{1, 0, 3, 0, testBatch}},
		kmsg.WriteShareGroupState:       {request: full},
		kmsg.DeleteShareGroupState:      {},
		kmsg.ReadShareGroupStateSummary: {State{LeaderEpoch: 2}, State{1, 2, 3, 4, nil}},
	} {
		if group, got := ParseRequest(NewRequest(op, "g", entries(full, nil))); group != "g" || fmt.Sprint(got) != fmt.Sprint(entries(want.request, nil)) {
			t.Errorf("%s request: group %q, %v; want g, %v", op.Name(), group, got, entries(want.request, nil))
		}
		if got := ParseResponse(NewResponse(op, entries(full, fenced))); fmt.Sprint(got) != fmt.Sprint(entries(want.response, fenced)) {
			t.Errorf("%s response: %v, want %v", op.Name(), got, entries(want.response, fenced))
		}
	}
}
