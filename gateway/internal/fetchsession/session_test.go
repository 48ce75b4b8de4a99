package fetchsession

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka/errcode"
)

var start = time.Unix(1_000_000, 0)

func read(partition int32, offset int64) Read {
	return Read{Key: Key{Topic: "a", Partition: partition}, FetchOffset: offset, MaxBytes: 1}
}

func outcomes(n int) []Outcome { return make([]Outcome, n) }

// open creates a session with partitions 0 to n-1.
func open(t *testing.T, c *Cache, now time.Time, n int) int32 {
	t.Helper()
	var reads []Read
	for i := range n {
		reads = append(reads, read(int32(i), 0))
	}
	f, code := c.Begin(now, "", NoSession, InitialEpoch, false, reads, nil)
	if code != errcode.None {
		t.Fatalf("Begin returned %s, want NONE", code.Name())
	}
	a := f.Finish(now, outcomes(n))
	if a.Include != nil {
		t.Error("the first answer leaves something out")
	}
	return a.SessionID
}

func TestPartitionsWithDataGoLast(t *testing.T) {
	c := NewCache(10, time.Minute)
	id := open(t, c, start, 3)
	f, _ := c.Begin(start, "", id, 1, false, nil, nil)
	o := outcomes(3)
	o[0].Bytes = 5
	if a := f.Finish(start, o); !a.Include[0] || a.Include[1] || a.Include[2] {
		t.Errorf("included %v, want only the first partition", a.Include)
	}
	f, _ = c.Begin(start, "", id, 2, false, nil, nil)
	var order []int32
	for _, r := range f.Reads {
		order = append(order, r.Partition)
	}
	if len(order) != 3 || order[0] != 1 || order[2] != 0 {
		t.Errorf("order = %v, want [1 2 0]", order)
	}
}

func TestErrorsAreToldAgain(t *testing.T) {
	c := NewCache(10, time.Minute)
	id := open(t, c, start, 1)
	epoch := int32(0)
	included := func(o Outcome) bool {
		epoch++
		f, code := c.Begin(start, "", id, epoch, false, nil, nil)
		if code != errcode.None {
			t.Fatalf("Begin returned %s, want NONE", code.Name())
		}
		return f.Finish(start, []Outcome{o}).Include[0]
	}
	failed := Outcome{HighWatermark: -1, LogStartOffset: -1, Failed: true}
	for i, x := range []struct {
		outcome Outcome
		want    bool
	}{
		{Outcome{}, false}, {failed, true}, {failed, true}, {Outcome{}, true}, {Outcome{}, false}, {Outcome{HighWatermark: 1}, true},
		{Outcome{HighWatermark: 1}, false}, {Outcome{HighWatermark: 1, LogStartOffset: 1}, true}, {Outcome{HighWatermark: 1, LogStartOffset: 1, Preferred: true}, true},
		{Outcome{HighWatermark: 1, LogStartOffset: 1, Diverging: true}, true},
	} {
		if got := included(x.outcome); got != x.want {
			t.Errorf("step %d: included %v", i, got)
		}
	}
}

func TestEviction(t *testing.T) {
	c := NewCache(2, time.Minute)
	a := open(t, c, start, 5)
	b := open(t, c, start.Add(time.Second), 2)
	if id := open(t, c, start.Add(2*time.Second), 9); id != NoSession {
		t.Error("a session in use had to go")
	}
	late := start.Add(50 * time.Second)
	for id, epoch := range map[int32]int32{a: 1, b: 1} {
		if f, code := c.Begin(late, "", id, epoch, false, nil, nil); code != errcode.None {
			t.Errorf("Begin returned %s, want NONE", code.Name())
		} else {
			f.Finish(late, outcomes(len(f.Reads)))
		}
	}
	late = start.Add(70 * time.Second)
	if id := open(t, c, late, 2); id != NoSession {
		t.Error("a session had to go for one that is no larger")
	}
	if id := open(t, c, late, 3); id == NoSession {
		t.Error("a larger session found no room beside an old small one")
	}
	if _, code := c.Begin(late, "", b, 2, false, nil, nil); code != errcode.FetchSessionIdNotFound {
		t.Errorf("the smaller session is still there: %s", code.Name())
	}
	if id := open(t, c, late.Add(2*time.Minute), 1); id == NoSession {
		t.Error("unused sessions keep their place")
	}
	if _, code := c.Begin(late.Add(2*time.Minute), "", a, 2, false, nil, nil); code != errcode.FetchSessionIdNotFound {
		t.Error("the session that was used longest ago is still there")
	}
	if n, partitions, evictions := c.Stats(); n != 2 || partitions != 4 || evictions != 2 {
		t.Errorf("%d sessions, %d partitions, %d evictions", n, partitions, evictions)
	}
}

func TestNoSlots(t *testing.T) {
	if id := open(t, NewCache(0, time.Minute), start, 1); id != NoSession {
		t.Error("a session was made")
	}
}

func TestAnOvertakenFetchIsRefused(t *testing.T) {
	c := NewCache(10, time.Minute)
	id := open(t, c, start, 1)
	slow, _ := c.Begin(start, "", id, 1, false, nil, nil)
	fast, _ := c.Begin(start, "", id, 2, false, nil, nil)
	fast.Finish(start, outcomes(1))
	if a := slow.Finish(start, outcomes(1)); a.Error != errcode.InvalidFetchSessionEpoch || a.Include[0] {
		t.Errorf("got %+v, want INVALID_FETCH_SESSION_EPOCH and no partition", a)
	}
}

func TestEpochsGoRound(t *testing.T) {
	if nextEpoch(1<<31-1) != 1 {
		t.Error("the epoch after the last has a meaning of its own")
	}
}

// TestSessionsAgainstAModel compares sessions with a plain map of what the client believes.
func TestSessionsAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := NewCache(3, time.Minute)
		now := start
		var id, epoch int32
		wants := map[int32]int64{}
		known := map[int32]int64{}
		t.Repeat(map[string]func(*rapid.T){
			"fetch": func(t *rapid.T) {
				now = now.Add(time.Second)
				var reads []Read
				var forget []Key
				for range rapid.IntRange(0, 4).Draw(t, "reads") {
					p := rapid.Int32Range(0, 5).Draw(t, "partition")
					o := rapid.Int64Range(0, 9).Draw(t, "offset")
					reads = append(reads, read(p, o))
				}
				if id != NoSession && rapid.Bool().Draw(t, "forget") {
					forget = append(forget, Key{Topic: "a", Partition: rapid.Int32Range(0, 5).Draw(t, "forgotten")})
				}
				if id == NoSession || rapid.IntRange(0, 9).Draw(t, "full") == 0 {
					epoch = InitialEpoch
					wants = map[int32]int64{}
					known = map[int32]int64{}
					forget = nil
				}
				f, code := c.Begin(now, "", id, epoch, false, append([]Read{}, reads...), forget)
				if code != errcode.None {
					t.Fatalf("Begin returned %s, want NONE", code.Name())
				}
				for _, r := range reads {
					if _, ok := wants[r.Partition]; !ok {
						known[r.Partition] = -1
					}
					wants[r.Partition] = r.FetchOffset
				}
				closed := epoch != InitialEpoch
				for _, k := range forget {
					delete(wants, k.Partition)
				}
				closed = closed && len(wants) == 0
				if closed {
					for _, r := range reads {
						wants[r.Partition] = r.FetchOffset
					}
				}
				if len(f.Reads) != len(wants) {
					t.Fatalf("%d partitions are read, want %v", len(f.Reads), wants)
				}
				var o []Outcome
				for _, r := range f.Reads {
					if offset, ok := wants[r.Partition]; !ok || offset != r.FetchOffset {
						t.Fatalf("partition %d is read at %d, want %v", r.Partition, r.FetchOffset, wants)
					}
					o = append(o, Outcome{HighWatermark: rapid.Int64Range(0, 2).Draw(t, "hw")})
				}
				a := f.Finish(now, o)
				for i, r := range f.Reads {
					include := a.Include == nil || a.Include[i]
					if want := epoch == InitialEpoch || closed || known[r.Partition] != o[i].HighWatermark; include != want {
						t.Fatalf("partition %d included %v, want %v", r.Partition, include, want)
					}
					known[r.Partition] = o[i].HighWatermark
				}
				id = a.SessionID
				if id == NoSession {
					wants = map[int32]int64{}
				}
				epoch = nextEpoch(epoch)
			},
			"wrong epoch": func(t *rapid.T) {
				if id == NoSession {
					t.Skip()
				}
				if _, code := c.Begin(now, "", id, epoch+1, false, nil, nil); code != errcode.InvalidFetchSessionEpoch {
					t.Fatalf("Begin returned %s, want INVALID_FETCH_SESSION_EPOCH", code.Name())
				}
			},
			"other versions": func(t *rapid.T) {
				if id == NoSession {
					t.Skip()
				}
				if _, code := c.Begin(now, "", id, epoch, true, nil, nil); code != errcode.FetchSessionTopicIdError {
					t.Fatalf("Begin returned %s, want FETCH_SESSION_TOPIC_ID_ERROR", code.Name())
				}
			},
		})
	})
}

func TestOnlyItsOwnerCanUseOrCloseASession(t *testing.T) {
	c := NewCache(10, time.Minute)
	f, _ := c.Begin(start, "User:alice", NoSession, InitialEpoch, false, []Read{read(0, 0)}, nil)
	id := f.Finish(start, outcomes(1)).SessionID
	if _, code := c.Begin(start, "User:bob", id, 1, false, nil, nil); code != errcode.FetchSessionIdNotFound {
		t.Errorf("bob got %s, want FETCH_SESSION_ID_NOT_FOUND", code.Name())
	}
	c.Begin(start, "User:bob", id, FinalEpoch, false, nil, nil)
	if _, code := c.Begin(start, "User:alice", id, 1, false, nil, nil); code != errcode.None {
		t.Errorf("alice got %s after bob closed her session's id, want NONE", code.Name())
	}
}

func TestATenantsSessionsAreBoundedByItsShare(t *testing.T) {
	const full, other = "User:_t4k3x9q-alice", "User:_t7m2p5r-bob"
	c := NewCache(100, time.Minute)
	c.TenantBytes = 100 * weightBytes
	openAs := func(owner string, now time.Time, partitions int32) int32 {
		var reads []Read
		for p := range partitions {
			reads = append(reads, read(p, 0))
		}
		f, _ := c.Begin(now, owner, NoSession, InitialEpoch, false, reads, nil)
		return f.Finish(now, outcomes(len(reads))).SessionID
	}
	others := openAs(other, start, 100)
	if openAs(full, start, 100) == NoSession || openAs("User:operator", start, 200) == NoSession {
		t.Fatal("got no session within the share, or outside tenants")
	}
	if openAs(full, start, 1) != NoSession {
		t.Error("got a session beyond the share")
	}
	later := start.Add(time.Hour)
	replacement := openAs(full, later, 100)
	if replacement == NoSession {
		t.Error("the tenant's idle session has not made room")
	}
	if _, code := c.Begin(later, full, replacement, 1, false, []Read{read(100, 0)}, nil); code != errcode.FetchSessionIdNotFound {
		t.Errorf("a session that outgrows the share got %s, want FETCH_SESSION_ID_NOT_FOUND", code.Name())
	}
	if _, code := c.Begin(later, other, others, 1, false, nil, nil); code != errcode.None {
		t.Errorf("the other tenant's idle session got %s, want NONE", code.Name())
	}
}
