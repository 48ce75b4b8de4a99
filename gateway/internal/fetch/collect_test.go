package fetch_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

const (
	uncommitted = storage.ReadUncommitted
	committed   = storage.ReadCommitted
	usualWait   = 500 * time.Millisecond
)

func TestFiftyGroupsShareWhatLeavesTheNode(t *testing.T) {
	for _, levels := range []int{1, 2} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			const records, size = 200, 2000
			var groups sync.WaitGroup
			for n := range 50 {
				groups.Go(func() {
					for c := w.consumer(int8(n%levels), n%3 > 0); c.at[0].FetchOffset < records; {
						c.fetch(usualWait)
						time.Sleep(time.Duration(n) * 700 * time.Microsecond)
					}
				})
			}
			time.Sleep(usualWait / 2)
			for range records {
				w.produce(0, size)
				time.Sleep(5 * time.Millisecond)
			}
			groups.Wait()
			_, bytes := w.count(0, 0)
			ratio := float64(bytes) / float64(records*len(w.logs[0].batches[0]))
			t.Logf("%d isolation levels: %.2f bytes for each byte", levels, ratio)
			if ratio > 2.5 {
				t.Error("want at most 2.5")
			}
		})
	}
}

func TestALoneRecordCostsFewMessages(t *testing.T) {
	for _, tt := range []struct {
		nodes       int
		inSession   bool
		pause, wait time.Duration
		most        float64
	}{
		{1, true, 50 * time.Millisecond, usualWait, 2},
		{12, true, 50 * time.Millisecond, usualWait, 3},
		{12, false, 50 * time.Millisecond, usualWait, 3},
		{12, true, 300 * time.Millisecond, 5 * time.Second, 2.1},
	} {
		inWorld(t, tt.nodes, func(t *testing.T, w *world) {
			const records = 240
			c := w.consumer(uncommitted, tt.inSession)
			c.fetch(usualWait)
			before, _ := w.count(0, 0)
			for n := range records {
				time.AfterFunc(tt.pause, func() { w.produce(n%tt.nodes, 100) })
				began := time.Now()
				if got, took := c.fetch(tt.wait), time.Since(began); got.batches != 1 || took != tt.pause+hop {
					t.Fatalf("%+v: got %d records after %v, want one a hop after it was written", tt, got.batches, took)
				}
			}
			after, _ := w.count(0, 0)
			each := float64(after-before) / records
			t.Logf("%+v: %.2f messages for each record", tt, each)
			if each > tt.most {
				t.Error("that is too many")
			}
		})
	}
}

func TestTheMinimumCountsOverAllNodes(t *testing.T) {
	inWorld(t, 4, func(t *testing.T, w *world) {
		c := w.follower(uncommitted)
		c.req.MinBytes = 100_000
		for n, size := range []int{10_000, 60_000, 20_000, 11_000} {
			time.AfterFunc(time.Duration(n+1)*100*time.Millisecond, func() { w.produce(n, size) })
		}
		began := time.Now()
		got := c.fetch(5 * time.Second)
		if _, bytes := w.count(0, 0); got.batches != 4 || time.Since(began) > 400*time.Millisecond+5*hop || bytes > 110_000 {
			t.Errorf("got %d records after %v for %d bytes, want 4 at once, each sent once", got.batches, time.Since(began), bytes)
		}
		w.produce(0, 100)
		if got := c.fetch(usualWait); got.batches != 1 {
			t.Errorf("got %d records at the deadline, want the one that the node has held back", got.batches)
		}
	})
}

// Kafka cuts the last batch at the limit, and so reaches a minimum that equals it. Whole batches stay just below.
func TestAFullPartitionMeetsTheMinimum(t *testing.T) {
	for _, limit := range []int32{50_000, 1 << 20} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			c := w.consumer(uncommitted, true)
			c.req.MinBytes = limit
			c.at[0].PartitionMaxBytes = limit
			c.fetch(usualWait)
			time.AfterFunc(usualWait/5, func() {
				w.change(func() {
					for range 200 {
						w.logs[0].add(30_000)
					}
				})
			})
			for _, where := range []string{"at the end", "in a backlog", "further in the backlog"} {
				began := time.Now()
				if got, took := c.fetch(usualWait), time.Since(began); got.batches == 0 || took > usualWait/2 {
					t.Errorf("%s, with a limit and a minimum of %d: got %d records after %v, want some at once", where, limit, got.batches, took)
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
}

func TestTheNodeCountsWhatEachReaderGets(t *testing.T) {
	for _, groups := range []int{1, 10} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			const records = 50
			var readers sync.WaitGroup
			for n := range groups {
				readers.Go(func() {
					c := w.consumer(uncommitted, n%2 == 0)
					for c.at[0].FetchOffset < records {
						c.fetch(usualWait)
						time.Sleep(time.Duration(n) * 3 * time.Millisecond)
					}
					c.fetch(0) // Its poll tells the node of the last records.
				})
			}
			for range records {
				time.Sleep(10 * time.Millisecond)
				w.produce(0, 2000)
			}
			readers.Wait()
			w.change(func() {
				if want := groups * records * len(w.logs[0].batches[0]); w.bytesOut != want {
					t.Errorf("the node has counted %d bytes for %d groups, want %d", w.bytesOut, groups, want)
				}
			})
		})
	}
}

// held returns a reader for which the gateway holds some records, because another has read them.
func held(w *world, isolation int8, write func(*modelLog)) *consumer {
	early := w.follower(isolation)
	late := w.follower(isolation)
	w.change(func() { write(w.logs[0]) })
	early.fetch(usualWait)
	return late
}

func threeRecords(l *modelLog) {
	for range 3 {
		l.add(1000)
	}
}

func TestATailHasRecordsAndOffsetsTogether(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.produce(0, 100)
		c := held(w, uncommitted, threeRecords)
		w.change(func() {
			w.logs[0].start = 1
			w.logs[0].open = 2
		})
		_, before := w.count(0, 0)
		got := c.fetch(usualWait)
		_, after := w.count(0, 0)
		p := got.partitions[0]
		if got.batches != 3 || p.LogStartOffset != 1 || p.LastStableOffset != 2 || p.HighWatermark != 4 || after-before > 1000 {
			t.Errorf("got %d records, the offsets %d, %d and %d, and %d bytes from the node; want 3 from the tail, with 1, 2 and 4",
				got.batches, p.LogStartOffset, p.LastStableOffset, p.HighWatermark, after-before)
		}
	})
}

func TestCommittedReadersShareAborts(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.change(func() { w.logs[0].open = 0; threeRecords(w.logs[0]) })
		early := w.follower(committed)
		late := w.follower(committed)
		middle := w.follower(committed)
		if p := early.fetch(usualWait).partitions[0]; len(p.RecordBatches) > 0 || p.LastStableOffset != 0 || p.HighWatermark != 3 {
			t.Fatalf("got %+v, want nothing of an open transaction", p)
		}
		w.change(func() {
			w.logs[0].open = -1
			w.logs[0].aborted[3] = 0
			threeRecords(w.logs[0])
		})
		for _, c := range []*consumer{early, late} {
			if got := c.fetch(usualWait); got.batches != 6 || len(got.partitions[0].AbortedTransactions) != 1 {
				t.Errorf("got %d records and the aborts %v, want 6 and one", got.batches, got.partitions[0].AbortedTransactions)
			}
			middle.at[0].FetchOffset = 4
			if got := middle.fetch(usualWait); got.batches != 2 || len(got.partitions[0].AbortedTransactions) != 0 {
				t.Errorf("after the marker: got %d records and %v, want 2 and none", got.batches, got.partitions[0].AbortedTransactions)
			}
			middle.at[0].FetchOffset = 0
			middle.req.MaxBytes = 1
			middle.fetch(0)
			middle.req.MaxBytes = 1 << 20
		}
	})
}

func TestOnlyTheNodeAnswersTheUnusual(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.produce(0, 100)
		w.change(func() { w.logs[0].epoch = 2; w.logs[0].add(100) })
		c := held(w, uncommitted, threeRecords)
		c.at[0].LastFetchedEpoch = 0
		if got := c.fetch(usualWait); got.batches > 0 || got.partitions[0].DivergingEpoch.EndOffset != 1 {
			t.Errorf("got %+v, want a divergence at 1", got.partitions[0].DivergingEpoch)
		}
		c.at[0].LastFetchedEpoch = -1
		c.at[0].CurrentLeaderEpoch = 1
		wantError(t, c, errcode.FencedLeaderEpoch)
		c.at[0].CurrentLeaderEpoch = 2
		c.at[0].FetchOffset = 6
		wantError(t, c, errcode.OffsetOutOfRange)
	})
}

func wantError(t *testing.T, c *consumer, want errcode.Code) {
	t.Helper()
	if got := c.fetch(usualWait); got.batches > 0 || errcode.Code(got.partitions[0].ErrorCode) != want {
		t.Errorf("got %d records and %s, want %s", got.batches, errcode.Code(got.partitions[0].ErrorCode).Name(), want.Name())
	}
}

func TestAFetchAfterListOffsetsSeesTheEnd(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		c := w.consumer(uncommitted, true)
		for n := range int64(5) {
			// The poll on node 2 stands, and its result is on the way when the fetch arrives.
			time.AfterFunc(time.Second/10, func() { w.produce(0, 100) })
			c.fetch(usualWait)
			w.produce(1, 100)
			if got := c.fetch(0); got.batches != 1 || got.partitions[1].HighWatermark != n+1 {
				t.Fatalf("got %+v, want the record before %d", got, n+1)
			}
		}
	})
}

func TestATailIsDiscarded(t *testing.T) {
	rewrite := func(l *modelLog) { l.end = 0; l.add(50) }
	for name, change := range map[string]func(*world, *modelLog){
		"a new epoch":     func(_ *world, l *modelLog) { l.epoch++; rewrite(l); threeRecords(l) },
		"a truncation":    func(_ *world, l *modelLog) { rewrite(l) },
		"a broken stream": func(w *world, l *modelLog) { clear(w.sessions); rewrite(l); threeRecords(l) },
		"a hung poll":     func(w *world, l *modelLog) { w.hung = true; rewrite(l); threeRecords(l) },
	} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			c := held(w, uncommitted, threeRecords)
			w.change(func() { change(w, w.logs[0]) })
			if got := c.fetch(usualWait); got.batches == 0 || recordbatch.Header(got.partitions[0].RecordBatches).Size() > 1000 {
				t.Errorf("after %s: got none of the node's records, or the old ones", name)
			}
		})
	}
}

func TestAPollOutlastsATailThatItsReaderHasLeft(t *testing.T) {
	inWorldOf(t, []int32{1, 1}, func(t *testing.T, w *world) {
		leaving := w.follower(uncommitted)
		leaving.fetch(usualWait)
		c := w.consumer(uncommitted, false)
		c.at = c.at[:1]
		// The idle reader expires while a poll with its partition is in flight.
		for end := time.Now().Add(5*time.Second + usualWait); time.Now().Before(end); {
			c.fetch(usualWait)
		}
		w.produce(1, 100)
		time.Sleep(5 * hop)
		w.produce(0, 100)
		if got := c.fetch(usualWait); got.batches != 1 {
			t.Errorf("got %d records, want the one of partition 0", got.batches)
		}
	})
}

func TestDeletedRecordsAreGoneAtOnce(t *testing.T) {
	for _, release := range []string{"", "0.6", "0.1"} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			w.release = release
			c := held(w, uncommitted, threeRecords)
			w.change(func() { w.logs[0].start = 1 })
			wantError(t, c, errcode.OffsetOutOfRange)
		})
	}
}

func TestEachResponseHasItsOwnLimitsAndTenant(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := held(w, uncommitted, threeRecords)
		_, before := w.count(0, 0)
		for _, step := range []struct{ maxBytes, batches int }{{1, 1}, {2000, 1}} {
			c.req.MaxBytes = int32(step.maxBytes)
			if got := c.fetch(usualWait); got.batches != step.batches {
				t.Errorf("%+v: got %d records", step, got.batches)
			}
		}
		if _, after := w.count(0, 0); after-before > 1000 {
			t.Errorf("%d more bytes have left the node, want each record to cross once", after-before)
		}
		c.info.Tenant = "_t4k3x9q-"
		wantError(t, c, errcode.UnknownTopicOrPartition)
	})
}

func TestTailsStayWithinTheTenantsShare(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		fast := w.consumer(uncommitted, false)
		absent := w.consumer(uncommitted, false)
		for _, c := range []*consumer{absent, fast} {
			c.info.Memory = w.pool.Open(memory.Owner{Tenant: "_t4k3x9q-"})
			c.fetch(0)
			c.fetch(0)
		}
		most := int64(0)
		for n := range 48 {
			w.produce(n%3, 500_000)
			if got := fast.fetch(usualWait); got.batches != 1 {
				t.Fatalf("got %d records beside an absent reader, want 1", got.batches)
			}
			most = max(most, w.pool.Stats().ResponseBytes)
		}
		if share := int64(memoryBytes / 4); most < share/4 || most > share/2 {
			t.Errorf("the tails have held %d bytes, want up to half of the tenant's %d", most, share)
		}
		// Without a reader that waits, each node answers the poll that it has and gets no other.
		_, before := w.count(0, 0)
		for n := range 30 {
			w.produce(n%3, 500_000)
			time.Sleep(time.Second)
		}
		if _, after := w.count(0, 0); after-before > 3*510_000 || w.pool.Stats().ResponseBytes > 0 {
			t.Errorf("without readers, %d bytes have left the nodes and %d are held", after-before, w.pool.Stats().ResponseBytes)
		}
	})
}

// Readers of all kinds race with writes, deletions and lost sessions. No answer may be older than its fetch.
func TestNoAnswerIsOlderThanItsFetch(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, 1+int(seed%2)*2, func(t *testing.T, w *world) {
				w.release = []string{"", "0.6", "0.1"}[seed%3]
				var readers sync.WaitGroup
				end := time.Now().Add(time.Second)
				for n := range uint64(6) {
					readers.Go(func() { readRandomly(t, w.consumer(int8(n%2), n%3 > 0), rand.New(rand.NewPCG(seed, n)), end) })
				}
				for random := rand.New(rand.NewPCG(seed, 9)); time.Now().Before(end); {
					time.Sleep(time.Duration(random.IntN(8000)) * time.Microsecond)
					w.change(func() {
						switch l := w.logs[random.IntN(len(w.logs))]; random.IntN(40) {
						case 0:
							l.start = l.end
						case 1:
							clear(w.sessions)
						case 2:
							l.epoch++
						default:
							l.add(100 + random.IntN(3000))
						}
					})
				}
				readers.Wait()
			})
		})
	}
}

func readRandomly(t *testing.T, c *consumer, random *rand.Rand, end time.Time) {
	knownEnds := map[int32]int64{}
	for ; time.Now().Before(end); time.Sleep(time.Duration(random.IntN(3)*random.IntN(9000)) * time.Microsecond) {
		var before []offsets
		c.w.mu.Lock()
		for _, l := range c.w.logs {
			before = append(before, l.offsets)
		}
		c.w.mu.Unlock()
		wait := time.Duration(random.IntN(3)) * 20 * time.Millisecond
		c.req.MinBytes = []int32{1, 1, 5000}[random.IntN(3)]
		c.req.MaxBytes = []int32{1 << 20, 1 << 20, 2000}[random.IntN(3)]
		got := c.fetch(wait)
		failed := false
		for n, p := range got.partitions {
			knownEnds[n] = p.HighWatermark
			failed = failed || p.ErrorCode != 0
		}
		for n, was := range before {
			p := got.partitions[int32(n)]
			from := c.told[n].FetchOffset
			switch {
			case errcode.Code(p.ErrorCode) == errcode.OffsetOutOfRange:
				c.at[n].FetchOffset = was.end
			case p.ErrorCode != 0, len(p.RecordBatches) > 0 && (from < was.start || p.HighWatermark < was.end):
				t.Errorf("at %d of %+v: got records up to %d, or the error %d", from, was, p.HighWatermark, p.ErrorCode)
			case from < was.end && !failed && got.batches == 0, wait == 0 && knownEnds[int32(n)] < was.end:
				t.Errorf("at %d of %+v, with a wait of %v: got a stale end", from, was, wait)
			}
		}
	}
}

func TestARecordThatNoTailHoldsComesFromTheNode(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.follower(uncommitted)
		time.AfterFunc(usualWait/2, func() { w.produce(0, 9<<20) })
		// Ends a gateway that polls for the record again and again.
		defer time.AfterFunc(usualWait/2+20*hop, func() { w.change(func() { w.hung = true }) }).Stop()
		got := c.fetch(usualWait)
		if _, bytes := w.count(0, 0); got.batches != 1 || bytes > 19<<20 {
			t.Errorf("got %d records for %d bytes, want one that the node has sent at most twice", got.batches, bytes)
		}
	})
}

func TestALargeBatchBesideABusyTailLeavesItsNodeOnce(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		const size = 2 << 20
		c := w.follower(uncommitted)
		time.Sleep(usualWait)
		w.produce(1, 100)
		w.produce(1, size)
		for range 5 {
			w.produce(0, 100)
			c.fetch(0)
		}
		if _, bytes := w.count(0, 0); c.at[1].FetchOffset != 2 || bytes > size*3/2 {
			t.Errorf("the reader is at offset %d after %d bytes from the nodes, want 2 and each batch once", c.at[1].FetchOffset, bytes)
		}
	})
}
