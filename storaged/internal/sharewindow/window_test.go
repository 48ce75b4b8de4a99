package sharewindow

import (
	"fmt"
	"math"
	"testing"
	"time"
	"unsafe"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

var (
	alice, bob = &Owner{Member: "alice"}, &Owner{Member: "bob"}
	defaults   = Limits{LockDuration: 30 * time.Second, DeliveryCountLimit: 5, MaxLocks: 2000, Renewable: true}
)

// acquire reads an endless log whose batches have batchRecords records each.
func acquire(w *Window, batchRecords int64, d Demand) []Range {
	if d.BatchSize == 0 {
		d.BatchSize = math.MaxInt32
	}
	a := w.Acquire(0, d)
	for a.Next() != NoOffset {
		base := a.Next() - a.Next()%batchRecords
		a.Offer(base, base+batchRecords-1)
	}
	ranges, _ := a.Finish()
	return ranges
}

func ack(t testing.TB, w *Window, o *Owner, first, last int64, types ...AckType) {
	t.Helper()
	if _, err := w.Acknowledge(0, o.Member, []Ack{{first, last, types}}); err != nil {
		t.Fatalf("acknowledge %d to %d: %v", first, last, err)
	}
	w.BeginWrite()
	w.Written()
}

func want(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func TestAcquireModes(t *testing.T) {
	for _, c := range []struct {
		name         string
		start, batch int64
		demand       Demand
		want         string
	}{
		{"whole batch", 0, 6, Demand{MaxRecords: 2}, "[{0 5 1}]"},
		{"record limit", 0, 6, Demand{MaxRecords: 8, Exact: true, BatchSize: 2}, "[{0 7 1}]"},
		{"batch size", 0, 3, Demand{MaxRecords: 14, BatchSize: 5}, "[{0 5 1} {6 11 1} {12 14 1}]"},
		{"start inside a batch", 4, 6, Demand{MaxRecords: 1}, "[{4 5 1}]"},
		{"lock limit, whole batch", 0, 300, Demand{MaxRecords: 9999}, "[{0 2099 1}]"},
		{"lock limit, record limit", 0, 300, Demand{MaxRecords: 9999, Exact: true}, "[{0 1999 1}]"},
		{"huge batch", 0, 1e6, Demand{MaxRecords: 1}, "[{0 16383 1}]"},
	} {
		want(t, c.name, acquire(New(0, sharestate.State{StartOffset: c.start}, defaults), c.batch, c.demand), c.want)
	}
}

func TestCompactedOffsetsAreArchived(t *testing.T) {
	w := New(0, sharestate.State{Batches: []sharestate.Batch{{FirstOffset: 2, LastOffset: 5, DeliveryCount: 1}}}, defaults)
	a := w.Acquire(0, Demand{Owner: alice, MaxRecords: 100})
	a.Offer(4, 5)
	a.Offer(1e12, 1e12)
	ranges, _ := a.Finish()
	want(t, "acquired", ranges, "[{4 5 2} {1000000000000 1000000000000 1}]")
	want(t, "write", w.BeginWrite(), "{0 0 0 2147483647 [{0 1 4 0} {2 3 4 1} {6 999999999999 4 0}]}")
	want(t, "locks", w.Summary().Locks, "5")
}

func TestReleasedRecordsPassTheLockLimit(t *testing.T) {
	w := New(0, sharestate.State{}, defaults)
	acquire(w, 3000, Demand{Owner: alice, MaxRecords: 1})
	want(t, "at the limit", acquire(w, 3000, Demand{Owner: bob, MaxRecords: 9}), "[]")
	ack(t, w, alice, 5, 6, Release)
	want(t, "after a release", acquire(w, 3000, Demand{Owner: bob, MaxRecords: 9}), "[{5 6 2}]")
}

func TestHeldRecordDoesNotStopThePartition(t *testing.T) {
	w := New(0, sharestate.State{}, defaults)
	acquire(w, 1, Demand{Owner: alice, MaxRecords: 1})
	for first := int64(1); first < 100_000; first += 2 {
		acquire(w, 1, Demand{Owner: bob, MaxRecords: 2})
		ack(t, w, bob, first, first+1, Accept, Reject)
	}
	want(t, "runs", len(w.runs), "2")
	want(t, "complete records", w.BeginWrite().DeliveryCompleteCount, "100000")
	ack(t, w, alice, 0, 0, Accept)
	want(t, "start offset", w.start, "100001")
}

func TestBadRecordIsIsolated(t *testing.T) {
	w := New(0, sharestate.State{}, defaults)
	var deliveries []Range
	for w.start < 8 {
		r := acquire(w, 8, Demand{Owner: alice, MaxRecords: 8})[0]
		deliveries = append(deliveries, r)
		outcome := Accept
		if r.FirstOffset <= 1 && 1 <= r.LastOffset {
			outcome = Release // offset 1 crashes its consumer
		}
		ack(t, w, alice, r.FirstOffset, r.LastOffset, outcome)
	}
	want(t, "deliveries", deliveries, "[{0 7 1} {0 7 2} {0 7 3} {0 3 4} {0 0 5} {1 1 5} {2 2 5} {3 3 5} {4 7 4}]")
}

func TestRefusedAcknowledgementsChangeNothing(t *testing.T) {
	accept := []AckType{Accept}
	for name, c := range map[string]struct {
		ack  Ack
		code errcode.Code
	}{
		"another member's":  {Ack{4, 5, accept}, errcode.InvalidRecordState},
		"already accepted":  {Ack{2, 2, accept}, errcode.InvalidRecordState},
		"renewing disabled": {Ack{1, 1, []AckType{Renew}}, errcode.InvalidRecordState},
		"never acquired":    {Ack{10, 10, accept}, errcode.InvalidRequest},
		"endless":           {Ack{3, math.MaxInt64, accept}, errcode.InvalidRequest},
		"overlapping":       {Ack{0, 1, accept}, errcode.InvalidRequest},
		"descending":        {Ack{4, 3, accept}, errcode.InvalidRequest},
		"no type":           {Ack{1, 1, nil}, errcode.InvalidRequest},
		"too many types":    {Ack{1, 1, []AckType{Accept, Accept}}, errcode.InvalidRequest},
		"unknown type":      {Ack{1, 1, []AckType{255}}, errcode.InvalidRequest},
	} {
		w := New(0, sharestate.State{}, defaults)
		w.Limits.Renewable = false
		acquire(w, 5, Demand{Owner: alice, MaxRecords: 1})
		acquire(w, 5, Demand{Owner: bob, MaxRecords: 1})
		ack(t, w, alice, 2, 2, Accept)
		acks := []Ack{{0, 0, accept}, c.ack}
		err := CheckAcks(acks, true)
		if err == nil {
			_, err = w.Acknowledge(0, "alice", acks)
		}
		want(t, name, errcode.Of(err), c.code.Name())
		want(t, name+": changes", w.BeginWrite().Batches, "[]")
	}
	want(t, "unannounced renewal", errcode.Of(CheckAcks([]Ack{{0, 0, []AckType{Renew}}}, false)), "INVALID_REQUEST")
}

// A million records in flight over 500 partitions are 2,000 in each. At worst no two neighbours have the same status.
func TestMemoryInTheWorstOrder(t *testing.T) {
	for name, fragment := range map[string]func(w *Window){
		"alternating holders": func(w *Window) {
			for i := range 2000 {
				acquire(w, 1, Demand{Owner: []*Owner{alice, bob}[i%2], MaxRecords: 1})
			}
		},
		"a settled record between any two held ones": func(w *Window) {
			for i := range int64(2000) {
				acquire(w, 2, Demand{Owner: alice, MaxRecords: 1})
				ack(t, w, alice, 2*i+1, 2*i+1, Accept)
			}
		},
	} {
		w := New(0, sharestate.State{}, defaults)
		fragment(w)
		want(t, name+": locks", w.Summary().Locks, "2000")
		bytes := cap(w.runs) * int(unsafe.Sizeof(run{})) / 2000
		t.Logf("%s: %d bytes a record", name, bytes)
		if bytes > 100 {
			t.Errorf("%s: %d bytes a record, want at most 100", name, bytes)
		}
	}
}

func BenchmarkAcknowledgeInScatteredOrder(b *testing.B) {
	w := New(0, sharestate.State{}, defaults)
	b.ReportAllocs()
	for i := int64(0); b.Loop(); i++ {
		if i%2000 == 0 {
			acquire(w, 2000, Demand{Owner: alice, MaxRecords: 1})
		}
		offset := i - i%2000 + i*1237%2000
		ack(b, w, alice, offset, offset, Accept)
	}
}
