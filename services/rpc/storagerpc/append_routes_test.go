package storagerpc

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/flows"
)

const kib = 1 << 10

// routing is an appender with four bulk lanes that send nothing, in fake time. Their queues show where the appends go.
type routing struct {
	*appender
	t       *testing.T
	results []storage.PartitionAppendResult
}

func withRouting(t *testing.T, test func(*routing)) {
	synctest.Test(t, func(t *testing.T) {
		r := &routing{appender: &appender{pins: map[kafka.TopicIDPartition]*pin{}, homes: flows.NewHomes(4)}, t: t}
		for range 5 {
			r.lanes = append(r.lanes, newAppendLane(t.Context(), nil))
		}
		test(r)
	})
}

// write appends so many bytes to each of some partitions.
func (r *routing) write(bytes int, partitions ...int32) {
	req := &storage.AppendRequest{}
	for _, p := range partitions {
		req.Partitions = append(req.Partitions, storage.PartitionAppend{Partition: p, Records: storage.Buffers{make(mem.SliceBuffer, bytes)}})
	}
	r.submit(req, func(res *storage.AppendResult) { r.results = append(r.results, res.Partitions...) })
}

// answer answers what the lanes have now.
func (r *routing) answer(lanes ...int) {
	queues := map[*appendLane][]*part{}
	for _, i := range lanes {
		queues[r.lanes[i]] = r.lanes[i].takeQueue()
	}
	for lane, parts := range queues {
		for _, p := range parts {
			if done, ok := r.finish(lane, p, failed(p.req, errcode.None, false), time.Now()); ok {
				done.done(done.result)
			}
		}
	}
}

func (r *routing) wantQueued(what string, wantKiB ...int) {
	r.t.Helper()
	var got []int
	for _, lane := range r.lanes {
		got = append(got, lane.bytes/kib)
	}
	if !slices.Equal(got, wantKiB) {
		r.t.Errorf("%s: got %v KiB on the lanes, want %v", what, got, wantKiB)
	}
}

func TestALightLoadKeepsToOneLane(t *testing.T) {
	withRouting(t, func(r *routing) {
		for p := range int32(10) {
			r.write(8*kib, 2*p, 2*p+1)
		}
		r.wantQueued("ten small appends", 160, 0, 0, 0, 0)
		r.answer(0)
		r.write(64*kib, 0, 1, 2, 3, 4, 5, 6, 7)
		r.wantQueued("one large append", 0, 512, 0, 0, 0)
	})
}

func TestBusyProducersFillAllLanes(t *testing.T) {
	for name, size := range map[string]int{"small": 16 * kib, "large": 128 * kib} {
		withRouting(t, func(r *routing) {
			round := func() {
				for range 8 {
					r.write(size, 0, 1, 2, 3)
				}
			}
			round()
			// The partitions never run dry, so they must move while they are pinned.
			r.answer(0, 1)
			round()
			each := (r.bytes - r.lanes[0].bytes) / 4 / kib
			for i, lane := range r.lanes[1:] {
				if got := lane.bytes / kib; got < each/2 || r.lanes[0].bytes > 0 {
					t.Errorf("%s appends: lane %d has %d KiB and the shared one %d bytes, want about %d and 0", name, i+1, got, r.lanes[0].bytes, each)
				}
			}
			r.write(kib, 9)
			if got := r.lanes[0].bytes; got != kib {
				t.Errorf("%s appends: the shared lane has %d bytes, want only a tiny append of another partition", name, got)
			}
		})
	}
}

func TestAnIdlePartitionDoesNotQueueBehindAnothersBatch(t *testing.T) {
	withRouting(t, func(r *routing) {
		for p := range int32(8) {
			r.write(256*kib, p, p+8)
		}
		r.answer(1, 2, 3, 4)
		r.write(1024*kib, 0)
		flooded := r.pins[kafka.TopicIDPartition{}].lane
		for p := range int32(15) {
			r.write(128*kib, p+1)
		}
		if got := flooded.bytes / kib; got != 1024 {
			t.Errorf("the lane of the large batch has %d KiB, want only that batch", got)
		}
	})
}

func TestSmallAppendsLeaveABulkLane(t *testing.T) {
	withRouting(t, func(r *routing) {
		r.write(100*kib, 0)
		r.write(kib, 0)
		r.wantQueued("right after a large append", 0, 101, 0, 0, 0)
		time.Sleep(returnAfter)
		r.write(2*kib, 0)
		r.wantQueued("while the earlier ones are unanswered", 0, 101, 0, 0, 0)
		r.answer(1)
		r.wantQueued("after their answers", 2, 0, 0, 0, 0)
	})
}

func TestAStalledPartitionGivesUpItsMove(t *testing.T) {
	withRouting(t, func(r *routing) {
		for range 6 {
			r.write(64*kib, 0)
		}
		r.wantQueued("during the move", 256, 0, 0, 0, 0)
		time.Sleep(stalledAfter)
		r.review(time.Now())
		r.write(64*kib, 0)
		r.wantQueued("without an answer", 448, 0, 0, 0, 0)
	})
}

// beFar lets a lone append take a long round trip.
func (r *routing) beFar() {
	r.write(kib, 0)
	time.Sleep(200 * time.Millisecond)
	r.answer(0)
}

func TestAppendsToAFarNodeDoNotWaitForAConnection(t *testing.T) {
	withRouting(t, func(r *routing) {
		r.beFar()
		for p := range int32(8) {
			r.write(64*kib, p)
		}
		r.wantQueued("without bulk connections", 512, 0, 0, 0, 0)
		for i, lane := range r.lanes[1:] {
			if !lane.wantsStream {
				t.Errorf("bulk lane %d does not connect, want all of them to", i+1)
			}
			lane.stream = &appendStream{}
		}
		for p := range int32(4) {
			r.write(64*kib, 8+p)
		}
		r.wantQueued("with them", 512, 64, 64, 64, 64)
	})
}

func TestAPartitionOfAFarNodeMovesBetweenTwoFlights(t *testing.T) {
	withRouting(t, func(r *routing) {
		r.lanes[1].stream = &appendStream{}
		r.beFar()
		for range 6 {
			r.write(64*kib, 0)
		}
		r.wantQueued("in the first flight", 384, 0, 0, 0, 0)
		shared := r.lanes[0]
		first := shared.queue[0]
		shared.queue = shared.queue[1:]
		time.Sleep(200 * time.Millisecond)
		r.finish(shared, first, failed(first.req, errcode.None, false), time.Now())
		r.write(64*kib, 0)
		r.wantQueued("after its first answer", 320, 0, 0, 0, 0)
		r.answer(0)
		r.wantQueued("after its last answer", 0, 64, 0, 0, 0)
	})
}

func TestNothingOvertakesAFailedAppend(t *testing.T) {
	withRouting(t, func(r *routing) {
		r.write(kib, 0)
		r.write(100*kib, 0)
		r.write(kib, 0)
		r.failQueued(r.lanes[0])
		r.wantQueued("after the failure", 0, 0, 0, 0, 0)
		isUnsent := func(p storage.PartitionAppendResult) bool {
			return p.Error == errcode.NotLeaderOrFollower && !p.OutcomeUnknown
		}
		if got := slices.DeleteFunc(slices.Clone(r.results), isUnsent); len(got) > 0 || len(r.results) != 3 {
			t.Errorf("got %+v, want three appends that may be sent again", r.results)
		}
		if len(r.pins) > 0 || r.bytes != 0 || r.smallBytes != 0 {
			t.Errorf("got %d pins, %d bytes and %d in small appends, want none", len(r.pins), r.bytes, r.smallBytes)
		}
	})
}
