package flows

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/transport"
)

const kib = 1 << 10

func key(partition int32) kafka.TopicIDPartition { return kafka.TopicIDPartition{Partition: partition} }

func TestCallsShareOneConnectionUntilItIsBusy(t *testing.T) {
	l := NewLoads(Rule{Connections: 3})
	var got []int
	for _, bytes := range []int{128 * kib, 128 * kib, 64 * kib, 64 * kib, 512 * kib, 64 * kib, 64 * kib} {
		got = append(got, l.Begin(bytes))
	}
	if want := []int{0, 0, 1, 2, 3, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("got the connections %v, want %v", got, want)
	}
	if got := l.Begin(100); got != 1 {
		t.Errorf("a tiny call got connection %d, want 1, which has less than the busy shared one", got)
	}
	l.End(0, 128*kib)
	if got := l.Begin(100); got != 0 {
		t.Errorf("a tiny call got connection %d, want the shared one", got)
	}
}

// nestedConn notes its number, and makes the next call while its own is in flight.
type nestedConn struct {
	transport.Conn
	during func()
}

func (c nestedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	c.during()
	return nil
}

func TestReadsSpreadByWhatTheyBring(t *testing.T) {
	var used []int
	var channel *Channel
	var answerBytes int
	read := func() {
		if len(used) < 4 {
			_ = channel.Invoke(t.Context(), "", nil, nil, Reading(1024*kib, func() int { return answerBytes }))
		}
	}
	conns := make([]transport.Conn, 4)
	for i := range conns {
		conns[i] = nestedConn{during: func() {
			used = append(used, i)
			read()
		}}
	}
	channel = NewChannel(Rule{Connections: 3}, conns[0], conns[1:])
	for size, want := range [][]int{{0, 0, 0, 0}, {0, 1, 2, 3}} {
		answerBytes = kib + size*defaultBusyBytes
		for range 2 {
			used = nil
			read()
		}
		if !slices.Equal(used, want) {
			t.Errorf("four reads at a time of %d bytes: got the connections %v, want %v", answerBytes, used, want)
		}
	}
}

func TestHomesEvenOutAndThenStay(t *testing.T) {
	h := NewHomes(4)
	now := time.Now()
	// The partitions of one flow become the only busy ones.
	for p := range int32(32) {
		h.Add(key(p), kib, now)
	}
	round := func() (flows []int) {
		for p := int32(0); p < 32; p += 4 {
			h.Add(key(p), 100*kib, now.Add(time.Second))
		}
		h.Deal()
		for p := int32(0); p < 32; p += 4 {
			flows = append(flows, h.Of(key(p)))
		}
		return flows
	}
	first := round()
	if got, want := slices.Sorted(slices.Values(first)), []int{0, 0, 1, 1, 2, 2, 3, 3}; !slices.Equal(got, want) {
		t.Errorf("got the flows %v, want %v", got, want)
	}
	for range 10 {
		if got := round(); !slices.Equal(got, first) {
			t.Fatalf("got the flows %v under the same load, want %v as before", got, first)
		}
	}
	h.Forget(now.Add(time.Second))
	if len(h.of) != 8 {
		t.Errorf("got %d homes, want only the 8 of the busy partitions", len(h.of))
	}
}

func TestNewPartitionsSpreadBesideOldOnes(t *testing.T) {
	h := NewHomes(2)
	for p := range int32(3) {
		h.Add(key(p), 1024*kib, time.Now())
	}
	var homes [2]int
	for p := range int32(8) {
		homes[h.Add(key(10+p), kib, time.Now())]++
	}
	if homes[0] < 3 || homes[1] < 3 {
		t.Errorf("the flows got %v new partitions, want at least 3 each", homes)
	}
}

// poller answers the polls of eight partitions' sessions in made-up time.
type poller struct {
	*Sessions
	now time.Time
}

// run has each partition bring so many bytes in each round, and returns the sessions that have partitions at the end.
func (p *poller) run(d time.Duration, bytes int, waited, transit time.Duration) (sessions int) {
	records := storage.Records{Buffers: storage.Buffers{make(mem.SliceBuffer, bytes)}}
	for end := p.now.Add(d); p.now.Before(end); {
		results := map[int]*storage.FetchResult{}
		for n := range int32(8) {
			session := p.Of(key(n))
			if results[session] == nil {
				results[session] = &storage.FetchResult{Waited: waited}
			}
			results[session].Partitions = append(results[session].Partitions, storage.FetchPartitionResult{Partition: n, Records: records})
		}
		sentAt := p.now
		p.now = p.now.Add(waited + transit)
		for session, res := range results {
			p.Note(session, res, sentAt, p.now)
		}
		sessions = len(results)
	}
	return sessions
}

func TestSessionsFollowTheLoad(t *testing.T) {
	p := poller{NewSessions(Rule{Connections: 4}), time.Now()}
	const ms = time.Millisecond
	for _, step := range []struct {
		load            string
		lasts           time.Duration
		bytes           int
		waited, transit time.Duration
		want            int
	}{
		{"small records over a long distance", time.Minute, kib, 0, 60 * ms, 1},
		{"large bursts", time.Minute, 1024 * kib, 400 * ms, 5 * ms, 1},
		{"a full flow", 2 * time.Second, 128 * kib, 0, 10 * ms, 4},
		{"the same rate with little on its way", 2 * Linger, 128 * kib, 9 * ms, ms, 4},
		{"a pause", Linger / 2, 0, 500 * ms, ms, 4},
		{"a trickle", Linger, kib, 10 * ms, ms, 1},
	} {
		if got := p.run(step.lasts, step.bytes, step.waited, step.transit); got != step.want {
			t.Errorf("after %s: got %d sessions, want %d", step.load, got, step.want)
		}
	}
}

func TestSessionsWithABacklogShareTheWholeLimit(t *testing.T) {
	const total = 1024 * kib
	p := poller{NewSessions(Rule{Connections: 4}), time.Now()}
	p.run(2*time.Second, 128*kib, 0, 10*time.Millisecond)
	for _, c := range []struct{ lastKiB, wantKiB []int }{
		{[]int{10, 10, 10, 10}, []int{256, 256, 256, 256}},
		{[]int{250, 250, 250, 250}, []int{256, 256, 256, 256}},
		{[]int{250, 0, 500, 10}, []int{512, 256, 512, 256}},
		{[]int{0, 0, 500, 0}, []int{256, 256, 1024, 256}},
	} {
		for session, size := range c.lastKiB {
			records := storage.Records{Buffers: storage.Buffers{make(mem.SliceBuffer, size*kib)}}
			p.Note(session, &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{Records: records}}}, p.now, p.now)
		}
		var got []int
		for session := range c.lastKiB {
			got = append(got, p.Share(session, total, true)/kib)
			if share := p.Share(session, total, false); share != total/4 {
				t.Errorf("after answers of %v KiB: session %d gets %d bytes while it keeps up, want a quarter", c.lastKiB, session, share)
			}
		}
		if !slices.Equal(got, c.wantKiB) {
			t.Errorf("after answers of %v KiB: got the shares %v, want %v", c.lastKiB, got, c.wantKiB)
		}
	}
}
