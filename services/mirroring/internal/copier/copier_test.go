package copier

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// inBothEras runs a test against a source with topic ids and DivergingEpoch, and against one without.
func inBothEras(t *testing.T, partitions int, setup, test func(w *world)) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprint("old=", old), func(t *testing.T) {
			inWorld(t, partitions, func(w *world) {
				w.source.old = old
				if setup != nil {
					setup(w)
				}
			}, test)
		})
	}
}

// twoBatches has the offsets 0 to 3 in partition 0.
func twoBatches(w *world) {
	w.source.logs[0].write("a", "b")
	w.source.logs[0].write("c", "d")
}

func backlog(w *world, partition, batches, size int) {
	for range batches {
		w.source.logs[partition].write(strings.Repeat("x", size))
	}
}

func TestCopiesThroughRandomFaults(t *testing.T) {
	for seed := range uint64(10) {
		inBothEras(t, 5, func(w *world) { w.source.declinesSessions = seed%4 == 0 }, func(w *world) {
			random := rand.New(rand.NewPCG(seed, 0))
			for range 150 {
				l := w.source.logs[random.IntN(5)]
				broker := random.Int32N(4) - 1
				switch random.IntN(16) {
				case 0:
					w.do(func() { l.leader = random.Int32N(3); l.elect(l.epoch + 1 + random.Int32N(2)*700) })
				case 1:
					w.do(func() { w.source.down[broker] = !w.source.down[broker] })
				case 2:
					w.do(func() { clear(w.source.sessions) })
				case 3:
					w.do(func() { w.appendTime[random.IntN(2)] = time.Duration(random.IntN(400)) * time.Millisecond })
				case 4:
					w.edit(func() { w.epochs[random.IntN(5)]++ })
				case 5:
					w.edit(func() {
						w.state.State = []mirror.State{mirror.Paused, mirror.Mirroring, mirror.Promoting}[random.IntN(3)]
					})
				case 6:
					if w.copiers[2] == nil {
						w.startInstance(2)
					} else {
						w.restart()
					}
				default:
					w.do(func() { l.write("v", strings.Repeat("x", 1<<random.IntN(19))) })
				}
				time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
			}
			w.edit(func() { w.state.State = mirror.Mirroring; clear(w.source.down) })
			w.wantCopied(20 * time.Second)
			for _, c := range w.copies() {
				if c.Error != "" || c.LagMs != 0 || c.LagRecords() != 0 || c.CatchUpMs != 0 {
					w.t.Errorf("seed %d: got %+v, want no error and no lag", seed, c)
				}
			}
		})
	}
}

func TestIdlePartitionsAreNotListedAgain(t *testing.T) {
	inWorld(t, 1000, nil, func(w *world) {
		time.Sleep(2 * time.Second)
		w.do(func() {
			w.source.fetches = 0
			w.source.listed = 0
		})
		time.Sleep(10 * time.Second)
		w.write(7, "a")
		w.wantCopied(10 * time.Millisecond)
		w.do(func() {
			if w.source.listed != 1 || w.source.fetches > 3*2*10+3 {
				t.Errorf("%d fetches list %d partitions, want two a second for each broker, and the one that moved", w.source.fetches, w.source.listed)
			}
		})
	})
}

func TestBacklogDoesNotWaitForTheOthersPoll(t *testing.T) {
	inWorld(t, 4, nil, func(w *world) {
		time.Sleep(time.Second)
		w.do(func() { backlog(w, 0, 100, 400<<10); w.appendTime[0] = 20 * time.Millisecond })
		// A fetch has two whole batches, so there are up to 50 appends of 20 ms. The idle partition 3 has the same broker, and a single
		// one of its polls would add 500 ms.
		w.wantCopied(50*20*time.Millisecond + idleWait/2)
		w.do(func() {
			if w.source.sentBytes > 100*400<<10*3/2 {
				t.Errorf("the source has sent %d bytes for %d", w.source.sentBytes, 100*400<<10)
			}
		})
	})
}

func TestOneFaultDelaysNothingElse(t *testing.T) {
	for name, c := range map[string]struct {
		fault   func(w *world)
		healthy []int
	}{
		"partition":   {func(w *world) { w.source.logs[0].failure = errcode.KafkaStorageError }, []int{1, 2, 3, 4, 5}},
		"dead broker": {func(w *world) { w.source.down[0] = true }, []int{1, 2, 4, 5}},
		"hung broker": {func(w *world) { w.source.hangs[0] = true }, []int{1, 2, 4, 5}},
		"slow leader": {func(w *world) { w.appendTime[0] = 9 * time.Second }, []int{1, 3, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 6, func(w *world) {
				for n := range 6 {
					backlog(w, n, 40, 256<<10)
				}
				c.fault(w)
			}, func(w *world) {
				w.wantCopied(time.Second, c.healthy...)
				w.do(func() {
					if held := w.source.sentBytes - len(c.healthy)*40*256<<10; held > memoryBytes {
						t.Errorf("%d bytes were fetched and not appended, want at most %d", held, memoryBytes)
					}
				})
				w.write(5, "live")
				w.wantCopied(10*time.Millisecond, 5)
				w.do(func() {
					w.source.logs[0].failure = errcode.None
					w.source.down[0] = false
					w.source.hangs[0] = false
					w.appendTime[0] = time.Millisecond
				})
				w.wantCopied(20 * time.Second)
			})
		})
	}
}

func TestLeaderMovesAwayFromAHungBroker(t *testing.T) {
	inBothEras(t, 1, twoBatches, func(w *world) {
		w.wantCopied(time.Second)
		w.do(func() { w.source.hangs[0] = true })
		time.Sleep(time.Second)
		w.do(func() {
			l := w.source.logs[0]
			l.leader = 1
			l.elect(1)
			l.write("e")
		})
		w.wantCopied(4 * time.Second)
	})
}

func TestRateIsDividedAndFair(t *testing.T) {
	const rate = 1 << 20
	inWorld(t, 12, func(w *world) {
		for n := range 12 {
			backlog(w, n, 300, 10<<10)
		}
		w.link.BytesPerSec = rate
	}, func(w *world) {
		w.startInstance(2)
		time.Sleep(time.Second)
		if c := w.copies()[0]; c.LagMs != -1 {
			t.Errorf("got %+v, want no lag in time from records that are a second old", c)
		}
		time.Sleep(14 * time.Second)
		var records int64
		for _, c := range w.copies() {
			records += c.EndOffset
			if c.EndOffset < 30 || c.CatchUpMs < 5000 || c.CatchUpMs > 100_000 || c.LagMs < 14_000 {
				t.Errorf("got %+v, want a share of the rate, about 15 s of lag and 20 s to go", c)
			}
		}
		if copied := records * 10 << 10; copied < 15*rate*8/10 || copied > 15*rate*11/10 {
			t.Errorf("%d bytes were copied in 15 s at %d a second", copied, rate)
		}
	})
}

func TestLargeBatchBesideBusyPartitions(t *testing.T) {
	inWorld(t, 4, nil, func(w *world) {
		w.do(func() { backlog(w, 3, 1, 6<<20) })
		for range 300 {
			w.write(0, "busy")
			time.Sleep(10 * time.Millisecond)
		}
		w.wantCopied(0)
	})
}

func TestDivergence(t *testing.T) {
	unclean := func(w *world) {
		w.wantCopied(time.Second)
		w.do(func() {
			l := w.source.logs[0]
			l.cut(2)
			l.elect(1)
			l.write("x", "y", "z")
		})
	}
	t.Run("stops", func(t *testing.T) {
		inBothEras(t, 2, twoBatches, func(w *world) {
			unclean(w)
			w.wantStop(mirror.Diverged, "from offset 2 on", 4)
			w.write(1, "other")
			w.wantCopied(time.Second, 1)
			if c := w.copies()[0]; c.SourceEnd != 5 {
				w.t.Errorf("got %+v, want the source's end of a stopped partition", c)
			}
		})
	})
	t.Run("is cut where unclean elections are allowed", func(t *testing.T) {
		inBothEras(t, 1, func(w *world) { twoBatches(w); w.configs["unclean.leader.election.enable"] = "true" }, func(w *world) {
			unclean(w)
			w.wantCopied(5 * time.Second)
		})
	})
	t.Run("without epochs is never cut", func(t *testing.T) {
		inWorld(t, 1, func(w *world) {
			twoBatches(w)
			w.source.old = true
			w.source.deniesEpochs = true
			w.configs["unclean.leader.election.enable"] = "true"
		}, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() { w.source.logs[0].cut(2); w.source.logs[0].elect(1) })
			w.wantStop(mirror.Diverged, "from offset 2 on", 4)
		})
	})
}

func TestLaggingHighWatermarkIsNoDivergence(t *testing.T) {
	for _, deniesEpochs := range []bool{false, true} {
		inBothEras(t, 1, func(w *world) { twoBatches(w); w.source.deniesEpochs = deniesEpochs && w.source.old }, func(w *world) {
			w.wantCopied(time.Second)
			l := w.source.logs[0]
			w.do(func() {
				l.leader = 1
				l.behind = 2
				l.elect(1)
			})
			time.Sleep(5 * time.Second)
			w.do(func() { l.behind = 0; l.write("e") })
			w.wantCopied(10 * time.Second)
		})
	}
}

func TestRecreatedTopic(t *testing.T) {
	for name, values := range map[string][]string{"empty": nil, "shorter": {"x"}, "as long": {"w", "x", "y", "z"}, "longer": {"v", "w", "x", "y", "z"}} {
		t.Run(name, func(t *testing.T) {
			inBothEras(t, 1, twoBatches, func(w *world) {
				w.wantCopied(time.Second)
				w.do(func() { w.source.logs[0].failure = errcode.UnknownTopicOrPartition })
				time.Sleep(time.Second)
				w.do(func() {
					w.source.id[0]++
					w.source.logs[0] = &sourceLog{epochStarts: map[int32]int64{0: 0}}
					for _, value := range values {
						w.source.logs[0].write(value)
					}
				})
				if w.source.old {
					w.wantStop(mirror.Recreated, "recreated", 4)
					return
				}
				time.Sleep(time.Minute) // The link's owner stops it.
				if c := w.copies()[0]; c.EndOffset != 4 || !strings.Contains(c.Error, "has the id") {
					w.t.Errorf("got %+v, want nothing copied from the other topic", c)
				}
			})
		})
	}
}

func TestRetentionAtTheSource(t *testing.T) {
	t.Run("overtakes a standby", func(t *testing.T) {
		inBothEras(t, 1, twoBatches, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() {
				twoBatches(w)
				l := w.source.logs[0]
				l.start = 6
				l.batches = l.batches[3:]
			})
			w.wantCopied(time.Second)
			if c := w.copies()[0]; c.Skipped != 2 || c.SkippedMs == 0 || c.Problem() != "" || c.LagRecords() != 0 {
				w.t.Errorf("got %+v, want 2 skipped offsets, no problem and no lag", c)
			}
		})
	})
	t.Run("overtakes a protected topic", func(t *testing.T) {
		inWorld(t, 1, func(w *world) { twoBatches(w); w.configs["deletion.protection.enable"] = "true" }, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() { twoBatches(w); w.source.logs[0].start = 6 })
			w.wantStop(mirror.Overtaken, "the offsets 4 to 5", 4)
		})
	})
	t.Run("is behind the local start", func(t *testing.T) {
		inWorld(t, 1, twoBatches, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() { w.logs[0].start = 3 })
			for asked, missing := range map[int64]int64{0: 3, 3: 0} {
				w.edit(func() { w.state.Partitions[0] = mirror.Partition{StartOffset: asked} })
				w.restart()
				time.Sleep(2 * time.Second)
				if c := w.copies()[0]; c.Missing != missing || c.LagRecords() != missing {
					w.t.Errorf("from offset %d: got %+v, want %d missing offsets in the lag", asked, c, missing)
				}
			}
		})
	})
	t.Run("is followed through a local election", func(t *testing.T) {
		inBothEras(t, 1, twoBatches, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() { w.source.logs[0].start = 3 })
			w.edit(func() { w.epochs[0]++ }) // The fetch that tells the new start is still waiting.
			w.wantCopied(2 * time.Second)
			if w.logs[0].start != 3 {
				w.t.Errorf("the log starts at %d, want 3", w.logs[0].start)
			}
		})
	})
	t.Run("overtakes an archive", func(t *testing.T) {
		inBothEras(t, 1, func(w *world) { twoBatches(w); w.configs["retention.ms"] = "-1" }, func(w *world) {
			w.wantCopied(time.Second)
			w.do(func() { twoBatches(w); w.source.logs[0].start = 6 })
			w.wantStop(mirror.Overtaken, "the offsets 4 to 5", 4)
			w.edit(func() {
				if w.logs[0].start != 0 {
					w.t.Errorf("the stopped log starts at %d", w.logs[0].start)
				}
				w.state.Partitions[0] = mirror.Partition{StartOffset: 6}
			})
			time.Sleep(time.Second)
			if c := w.copies()[0]; c.EndOffset != 8 || c.Stop != nil {
				w.t.Errorf("after the resync: got %+v, want offset 8", c)
			}
		})
	})
	for name, c := range map[string]struct {
		followed, local string
		start           int64
	}{"is followed": {"1", "1", 3}, "is overridden": {"1", "-1", 0}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				twoBatches(w)
				w.state.Followed = map[string]string{"retention.ms": c.followed}
				w.configs["retention.ms"] = c.local
			}, func(w *world) {
				w.wantCopied(time.Second)
				w.do(func() { w.source.logs[0].start = 3 })
				w.wantCopied(time.Second)
				if w.logs[0].start != c.start {
					t.Errorf("the log starts at %d, want %d", w.logs[0].start, c.start)
				}
			})
		})
	}
}

func TestTheStartStaysUntilARestoreIsConfirmed(t *testing.T) {
	for name, sourceStart := range map[string]int64{"within the copy": 3, "beyond it": 6} {
		t.Run(name, func(t *testing.T) {
			inBothEras(t, 1, func(w *world) { twoBatches(w); w.backup = recovery.Unconfirmed }, func(w *world) {
				wantStart := func(want int64) {
					w.do(func() {
						if w.logs[0].start != want {
							w.t.Errorf("with the restore %s, the log starts at %d, want %d", w.backup, w.logs[0].start, want)
						}
					})
				}
				w.wantCopied(time.Second)
				w.do(func() { twoBatches(w); w.source.logs[0].start = sourceStart })
				time.Sleep(time.Minute)
				wantStart(0)
				if c := w.copies()[0]; c.Stop != nil || (c.EndOffset < 8) != strings.Contains(c.Error, "recovery confirm") {
					w.t.Errorf("got %+v, want a copy that goes on, or says what it waits for", c)
				}
				w.edit(func() { w.backup = recovery.Confirmed })
				time.Sleep(5 * time.Second)
				wantStart(sourceStart)
				if c := w.copies()[0]; c.EndOffset != 8 || c.Error != "" {
					w.t.Errorf("after the confirmation: got %+v, want offset 8", c)
				}
			})
		})
	}
}

func TestStart(t *testing.T) {
	for name, c := range map[string]struct{ asked, sourceStart, start, batches int64 }{
		"within a batch": {3, 0, 3, 1}, "at the end": {4, 0, 4, 0}, "removed meanwhile": {0, 2, 2, 1}, "all removed": {0, 4, 4, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBothEras(t, 1, func(w *world) {
				twoBatches(w)
				w.configs["retention.ms"] = "-1"
				w.source.logs[0].start = c.sourceStart
				w.state.Partitions[0] = mirror.Partition{StartOffset: c.asked}
			}, func(w *world) {
				time.Sleep(2 * time.Second)
				w.do(func() {
					if l := w.logs[0]; l.start != c.start || l.end != 4 || int64(len(l.batches)) != c.batches {
						w.t.Errorf("the log has %d batches from %d to %d, want %+v up to 4", len(l.batches), l.start, l.end, c)
					}
				})
			})
		})
	}
}

// compacted is twoBatches in a topic that keeps tombstones for ten minutes.
func compacted(w *world) {
	twoBatches(w)
	w.state.Followed = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "600000"}
	w.configs["cleanup.policy"] = "compact"
}

func TestGapAtTheEndIsSkipped(t *testing.T) {
	inBothEras(t, 1, compacted, func(w *world) {
		w.do(func() { w.source.logs[0].elect(1); w.source.logs[0].end = 10 })
		w.wantCopied(5 * time.Second)
		w.restart()
		w.wantCopied(5 * time.Second)
		w.write(0, "after")
		w.wantCopied(time.Second)
	})
}

func TestSlowRemoteTierIsNoGap(t *testing.T) {
	for localStart, setup := range map[int64]func(*world){4: twoBatches, 2: compacted} {
		inBothEras(t, 1, func(w *world) {
			setup(w)
			w.source.logs[0].cold = true
			w.source.logs[0].localStart = localStart
		}, func(w *world) {
			time.Sleep(time.Minute)
			w.do(func() { w.source.logs[0].cold = false })
			w.wantCopied(10 * time.Second)
		})
	}
}

func TestRemoteTierIsCopiedAsFastAsAConsumerReadsIt(t *testing.T) {
	const partitions, batches, remoteTime = 12, 5, 300 * time.Millisecond
	inWorld(t, partitions, func(w *world) {
		for n := range partitions {
			backlog(w, n, batches, 900<<10)
			w.source.logs[n].leader = 0
		}
		w.source.remoteTime = remoteTime
	}, func(w *world) {
		w.wantCopied(partitions*batches*remoteTime + time.Second)
		w.do(func() {
			if w.source.abandoned > 1 {
				t.Errorf("%d fetches did not wait for the remote tier, want only the first, which asks for the ends", w.source.abandoned)
			}
		})
	})
}

func TestSourceWithoutEpochQueries(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		twoBatches(w)
		w.source.old = true
		w.source.lacksEpochs = true
	}, func(w *world) {
		w.wantCopied(time.Second)
		w.restart()
		w.write(0, "e")
		w.wantCopied(time.Second)
	})
}

func TestCompactionWhileBehind(t *testing.T) {
	for name, c := range map[string]struct {
		// While the link is away, the source loses the keys a and b. It then gets the keys in written.
		written, config string
		restarts        bool
		sourceStart     int64
		recopies        int
		stop            string
	}{
		"newer values":              {written: "ab"},
		"deleted key":               {written: "a", recopies: 1},
		"deleted, another instance": {written: "a", restarts: true, recopies: 1},
		"deleted, protected":        {written: "a", config: "deletion.protection.enable=true", stop: "protected"},
		"deleted, archive":          {written: "a", config: "cleanup.policy=delete", stop: "history"},
		"deleted, tiered":           {written: "a", config: "remote.storage.enable=true", stop: "is tiered"},
		"compacted archive":         {written: "a", config: "retention.ms=-1", recopies: 1},
		"with older records":        {written: "a", config: "retention.ms=-1", sourceStart: 1, stop: "history"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				compacted(w)
				if key, value, ok := strings.Cut(c.config, "="); ok {
					w.configs[key] = value
				}
			}, func(w *world) {
				w.wantCopied(time.Second)
				if c.restarts {
					w.stops[1]()
				}
				w.do(func() { w.source.down[0] = true })
				time.Sleep(time.Hour)
				l := w.source.logs[0]
				w.do(func() {
					w.source.down[0] = false
					l.batches = l.batches[1:]
					l.end++
					l.start = c.sourceStart
					l.write(strings.Split(c.written, "")...)
				})
				if c.restarts {
					w.restart()
				}
				if c.stop != "" {
					w.wantStop(mirror.Compacted, c.stop, 6)
					return
				}
				time.Sleep(time.Minute)
				if got := w.copies()[0]; got.EndOffset != l.end || got.Problem() != "" || got.LagMs != 0 || w.recopies != c.recopies {
					t.Errorf("got %+v after %d new copies, want offset %d and no problem after %d", got, w.recopies, l.end, c.recopies)
				}
				if c.recopies > 0 {
					w.wantCopied(0)
				}
			})
		})
	}
}

func TestAHoleIsSuspectWhateverTheConfigsSaid(t *testing.T) {
	for _, policy := range []string{"compact", "delete"} {
		for _, restarts := range []bool{true, false} {
			inWorld(t, 1, func(w *world) {
				compacted(w)
				w.state.Followed["cleanup.policy"] = policy
				w.state.Followed["delete.retention.ms"] = "86400000"
			}, func(w *world) {
				w.wantCopied(time.Second)
				if restarts {
					w.stops[1]()
				}
				w.do(func() {
					l := w.source.logs[0]
					l.batches = l.batches[1:]
					l.end++
					l.write("a")
				})
				if restarts {
					w.restart()
				} else {
					time.Sleep(5 * time.Second)
					w.edit(func() {
						w.state.Followed = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "100"}
					})
				}
				time.Sleep(time.Minute)
				w.wantCopied(0)
				if w.recopies != 1 {
					t.Errorf("%s, restart %v: got %d new copies, want 1", policy, restarts, w.recopies)
				}
			})
		}
	}
}

func TestARestartWithoutAHoleComparesNoKeys(t *testing.T) {
	inWorld(t, 1, compacted, func(w *world) {
		w.wantCopied(time.Second)
		w.stops[1]()
		w.do(func() { w.source.logs[0].batches = w.source.logs[0].batches[1:] }) // A comparison would find that.
		w.write(0, "e")
		w.restart()
		time.Sleep(time.Minute)
		if got := w.copies()[0]; got.LagRecords() != 0 || got.Unproven || w.recopies != 0 {
			t.Errorf("got %+v after %d new copies, want no lag, no mark and none", got, w.recopies)
		}
	})
}

func TestFirstCopyMayOutlastTheTombstones(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		inWorld(t, 1, func(w *world) {
			compacted(w)
			w.state.Followed["delete.retention.ms"] = "1000"
			w.link.BytesPerSec = 100 << 10
			for key := range byte(30) {
				w.source.logs[0].end++
				w.source.logs[0].write(string('A'+key) + strings.Repeat("x", 100<<10))
			}
		}, func(w *world) {
			time.Sleep(15 * time.Second)
			if c := w.copies()[0]; !c.Unproven || c.Stop != nil {
				w.t.Errorf("got %+v, want a partition that goes on unproven", c)
			}
			if !deletes {
				w.restart()
				w.wantCopied(2 * time.Minute)
				if c := w.copies()[0]; c.Problem() != "" || w.recopies > 0 {
					w.t.Errorf("got %+v after %d new copies, want no problem and none", c, w.recopies)
				}
				return
			}
			for range 16 { // Each copy has keys that are deleted before it ends.
				w.do(func() { w.source.logs[0].batches = w.source.logs[0].batches[1:] })
				time.Sleep(8 * time.Second)
			}
			w.wantStop(mirror.Compacted, "Raise delete.retention.ms", 64)
		})
	}
}

func TestUnprovenPartitionGetsWhatItHasCompactedAway(t *testing.T) {
	inWorld(t, 1, compacted, func(w *world) {
		w.wantCopied(time.Second)
		w.edit(func() {
			w.logs[0].batches = w.logs[0].batches[1:] // They gave way to records that a reversal has dropped.
			w.state.Partitions[0] = mirror.Partition{Unproven: true}
		})
		w.wantCopied(5 * time.Second)
	})
}

func TestUnreadableBatch(t *testing.T) {
	for name, damage := range map[string]int{"checksum": recordbatch.HeaderSize + 1, "format": 16} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) { twoBatches(w); w.source.logs[0].write("e"); w.source.logs[1].write("other") }, func(w *world) {
				w.stops[1]()
				w.do(func() {
					*w.logs[0] = fakeLog{}
					bad := slices.Clone(w.source.logs[0].batches[1])
					bad[damage] ^= 0x40
					w.source.logs[0].batches[1] = bad
				})
				w.restart()
				w.wantStop(mirror.Unreadable, "at offset 2", 2)
				w.wantCopied(0, 1)
			})
		})
	}
}

func legacyMessage(offset int64, value string) []byte {
	body := append([]byte{0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, byte(len(value))}, value...)
	entry := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(entry, crc32.ChecksumIEEE(body)), body...)
}

func TestOldFormatsAndEpochsSurviveARestart(t *testing.T) {
	inBothEras(t, 1, func(w *world) {
		l := w.source.logs[0]
		l.batches = [][]byte{legacyMessage(0, "a"), legacyMessage(1, "b"), batchOf(2, 7, "c"), batchOf(3, 1, "d")}
		l.end = 4
		l.epoch = 1
		l.epochStarts = map[int32]int64{1: 3}
	}, func(w *world) {
		time.Sleep(time.Second)
		if c := w.copies()[0]; c.EndOffset != 4 || c.Converted != 2 || c.Restamped != 3 {
			w.t.Errorf("got %+v, want 2 converted and 3 restamped batches", c)
		}
		w.restart()
		w.write(0, "e")
		time.Sleep(time.Minute)
		if c := w.copies()[0]; c.EndOffset != 5 || c.Stop != nil {
			w.t.Errorf("after a restart: got %+v and %+v, want offset 5", c, c.Stop)
		}
	})
}

func TestEpochOfAnIdlePartitionIsRaised(t *testing.T) {
	inBothEras(t, 2, nil, func(w *world) {
		time.Sleep(time.Second)
		w.do(func() { w.source.logs[0].elect(950); w.source.logs[1].elect(500) })
		time.Sleep(time.Second)
		w.do(func() {
			if want := []int32{1950, 1000}; !slices.Equal(w.epochs, want) {
				w.t.Errorf("got the epochs %v, want %v", w.epochs, want)
			}
		})
	})
}

func TestLastEndIsKeptWhileTheSourceIsDead(t *testing.T) {
	inWorld(t, 1, twoBatches, func(w *world) {
		w.wantCopied(time.Second)
		w.edit(func() { w.state.State = mirror.Paused })
		time.Sleep(time.Second)
		w.write(0, "e")
		time.Sleep(5 * time.Second)
		w.edit(func() {
			w.source.down[-1] = true
			w.source.down[0] = true
			w.state.State = mirror.Mirroring
		})
		time.Sleep(time.Minute)
		c := w.copies()[0]
		if c.LagRecords() != 1 || c.LagMs < 65_000 || c.LagMs > 67_000 || c.CatchUpMs != -1 || !strings.Contains(c.Error, errDown.Error()) {
			t.Errorf("got %+v, want one record and 66 s of lag, no estimate, and the error", c)
		}
	})
}

func TestBatchThatBeginsBelowTheEndIsTrimmed(t *testing.T) {
	got := prepare(recordbatch.NewCodecs(), slices.Concat(batchOf(0, 0, "a"), batchOf(1, 0, "b", "c", "d"), batchOf(4, 0, "e"), batchOf(5, 0, "f"), batchOf(6, 0, "g")[:30]),
		position{tail: 2, next: 2}, false)
	if len(got.runs) != 2 || got.next != 6 || got.unreadable != nil || got.hole >= 0 {
		t.Fatalf("got %+v, want the rebuilt batch and one run of two, up to offset 6", got)
	}
	if h := recordbatch.Header(got.runs[0]); h.BaseOffset() != 2 || h.Count() != 2 || !recordbatch.CheckCRC(h) {
		t.Errorf("got %s, want the offsets 2 and 3", h)
	}
}

func FuzzPrepare(f *testing.F) {
	f.Add(slices.Concat(legacyMessage(0, "a"), batchOf(1, 3, "b", "c"), batchOf(9, -1, "d")), uint8(0))
	f.Add(slices.Concat(batchOf(1, 3, "b", "c"), batchOf(2, 3, "d")), uint8(2))
	codecs := recordbatch.NewCodecs()
	f.Fuzz(func(t *testing.T, run []byte, from uint8) {
		end := int64(from)
		epoch := int32(1)
		got := prepare(codecs, slices.Clone(run), position{tail: end, next: end, lastEpoch: epoch}, false)
		all := slices.Concat(got.runs...)
		it := recordbatch.Iterate(all)
		for it.Next() {
			h := it.Header()
			if h.Magic() != recordbatch.Magic || h.BaseOffset() < end || h.LeaderEpoch() < epoch {
				t.Fatalf("%s follows offset %d and epoch %d", h, end, epoch)
			}
			end = h.NextOffset()
			epoch = h.LeaderEpoch()
		}
		if it.Position() != len(all) || len(all) != got.bytes || end != got.next {
			t.Fatalf("%d of %d bytes are batches up to offset %d; got %+v", it.Position(), len(all), end, got)
		}
	})
}
