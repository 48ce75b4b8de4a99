package tenantusage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const acme = "_t4k3x9q-"

// world is a controller whose requests and responses can get lost.
type world struct {
	t     *testing.T
	image atomic.Pointer[metadata.Image]
	calls atomic.Int64
	// sentBytes is the size of the responses.
	sentBytes atomic.Int64
	// namedTenants counts the tenants in the requests. With earlierRelease, the controller takes each report for a complete one.
	namedTenants   atomic.Int64
	earlierRelease atomic.Bool
	// These are the nanoseconds that a look at the image and a report take.
	imageDelay, reportDelay atomic.Int64

	mu     sync.Mutex
	census *Census
	loss   float64
	random *rand.Rand
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, census: new(Census), random: rand.New(rand.NewPCG(1, 2))}
		w.image.Store(metadata.Empty("c"))
		w.set("prefix", new(acme))
		test(t, w)
	})
}

func (w *world) write(records []metarecord.Record, err error) {
	image := w.image.Load()
	delta, failed := image.Apply(image.Offset()+int64(len(records)), 1, records...)
	if err := errors.Join(err, failed); err != nil {
		w.t.Errorf("write the metadata: %v", err)
		return
	}
	w.image.Store(delta.Image())
}

func (w *world) set(key string, value *string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.write([]metarecord.Record{&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: key, Value: value}}, nil)
}

func (w *world) failOver(loss float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.census = new(Census)
	w.loss = loss
}

func (w *world) readImage() metadata.Reader {
	time.Sleep(time.Duration(w.imageDelay.Load()))
	return w.image.Load()
}

func (w *world) report(_ context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
	time.Sleep(time.Duration(w.reportDelay.Load()))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls.Add(1)
	if w.random.Float64() < w.loss {
		return nil, errors.New("request lost")
	}
	w.namedTenants.Add(int64(len(req.Levels)))
	if w.earlierRelease.Load() {
		req = proto.CloneOf(req)
		req.PreviousReportId = 0
	}
	resp, sustained := w.census.Report(time.Now(), w.image.Load(), req)
	if w.earlierRelease.Load() {
		resp.ReportId = 0
	}
	if req.Batch != nil {
		w.write(BillTraffic(w.image.Load(), req.Incarnation, req.Batch))
	}
	if sustained != nil {
		w.write(BillStorage(w.image.Load(), time.Now(), sustained))
	}
	if w.random.Float64() < w.loss {
		return nil, errors.New("response lost")
	}
	w.sentBytes.Add(int64(proto.Size(resp)))
	return resp, nil
}

// start runs a process that stores the same bytes in both tiers.
func (w *world) start(id int32, stored int64) *Meter {
	m := NewMeter(Config{ID: id, Image: w.readImage, Report: w.report, Logger: slog.New(slog.DiscardHandler)})
	for _, l := range []tenant.Limit{tenant.LocalBytes, tenant.RemoteBytes} {
		m.Measure(l, func(add func(string, int64)) { add(acme+"orders", stored); add("orders", 1<<40) })
	}
	m.Start(w.t.Context())
	w.t.Cleanup(func() { m.Stop(context.Background()) })
	return m
}

func (w *world) wantBill(want ...report.BillLine) {
	w.t.Helper()
	for i := range want {
		want[i].Tenant = "acme"
		want[i].Prefix = acme
	}
	if got, err := readBill(w.image.Load(), report.BillQuery{}); err != nil || !slices.Equal(got, want) {
		w.t.Errorf("bill: got %+v, %v; want %+v", got, err, want)
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestLimitHoldsOverAllProcesses(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("max.connections", new("25"))
		first := w.start(1, 0)
		second := w.start(2, 0)
		third := w.start(3, 0)
		burst := func(when string, want int64, meters ...*Meter) {
			t.Helper()
			var admitted atomic.Int64
			var clients sync.WaitGroup
			for _, m := range slices.Repeat(meters, 10) {
				clients.Go(func() {
					if m.Of(acme).Acquire(t.Context(), tenant.Connections) == nil {
						admitted.Add(1)
					}
				})
			}
			clients.Wait()
			if admitted.Load() != want {
				t.Errorf("%s: admitted %d, want %d", when, admitted.Load(), want)
			}
		}
		burst("below the limit", 10, first)
		pass(2 * learningTime)
		burst("two processes at once", 15, second, third)
		pass(time.Second)
		w.failOver(0)
		burst("after a failover", 0, second)
		w.failOver(1)
		pass(time.Minute)
		burst("without a controller", 0, first, second, third)
		w.failOver(0)
		pass(time.Second)
		first.Stop(t.Context())
		pass(silenceTime + time.Second)
		burst("after a process died", 10, second, second)
	})
}

func TestStoredBytes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("max.local.bytes", new("1000"))
		w.set("max.remote.bytes", new("1000"))
		gateway := w.start(1, 0).Of(acme)
		node := w.start(2, 600)
		check := func(when string, after time.Duration, local, remote errcode.Code) {
			t.Helper()
			pass(after)
			if l, r := gateway.CheckStored(tenant.LocalBytes), gateway.CheckStored(tenant.RemoteBytes); errcode.Of(l) != local || errcode.Of(r) != remote {
				t.Errorf("%s: got local %v, remote %v; want %v, %v", when, l, r, local, remote)
			}
		}
		check("below the limit", time.Minute, errcode.None, errcode.None)
		node.Stop(t.Context())
		w.start(2, 600)
		check("after a restart", time.Second, errcode.None, errcode.None)
		node = w.start(3, 400)
		check("on reaching the limit", time.Second, errcode.PolicyViolation, errcode.None)
		node.Stop(t.Context())
		check("after the time for a handover", handoverTime, errcode.PolicyViolation, errcode.PolicyViolation)
		check("below it again", time.Minute, errcode.None, errcode.None)
		w.wantBill(report.BillLine{Day: "2000-01-01", StoredLocalBytes: 600, StoredRemoteBytes: 600})
	})
}

func TestTrafficIsBilledExactlyOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		pass(24*time.Hour - 100*time.Second)
		meters := []*Meter{w.start(1, 0), w.start(2, 0)}
		for second := range 305 {
			w.failOver(0.5)
			if second > 60 && second < 140 {
				w.failOver(1) // over midnight
			}
			for _, m := range meters {
				m.Of(acme).BytesIn.Add(1000)
				m.Of(acme).BytesOut.Add(100)
				m.Of(acme).ColdReadBytes.Add(10)
				m.Of(acme).Requests.Add(1)
			}
			pass(time.Second)
		}
		w.failOver(0)
		w.set("prefix", nil)
		for _, m := range meters {
			m.Stop(t.Context())
		}
		w.wantBill(
			report.BillLine{Day: "2000-01-01", BytesIn: 200_000, BytesOut: 20_000, ColdReadBytes: 2000, Requests: 200},
			report.BillLine{Day: "2000-01-02", BytesIn: 410_000, BytesOut: 41_000, ColdReadBytes: 4100, Requests: 410},
		)
	})
}

func TestOldDaysExpire(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var want []report.BillLine
		for range report.BillDays + 5 {
			for range 2 {
				w.write(BillStorage(w.image.Load(), time.Now(), map[string]tenant.Amounts{acme: {tenant.LocalBytes: 1}}))
			}
			want = append(want, report.BillLine{Day: dayOf(time.Now()), StoredLocalBytes: 1})
			pass(24 * time.Hour)
		}
		w.wantBill(want[5:]...)
	})
}

func TestNoReportsWithoutTenants(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("prefix", nil)
		w.start(1, 100)
		pass(time.Minute)
		if w.calls.Load() != 0 {
			t.Errorf("got %d reports, want none", w.calls.Load())
		}
	})
}

func TestProducersSlowDownWhenNearlyFull(t *testing.T) {
	for stored, want := range map[int64]int64{53e9: 0, 54e9: 100e6, 594e8: 10e6, 60e9 - 1: leastFillRate, 60e9: 0} {
		inWorld(t, func(t *testing.T, w *world) {
			w.set("max.local.bytes", new("60000000000"))
			w.start(1, stored)
			gateway := w.start(2, 0)
			time.Sleep(learningTime)
			if got := gateway.Of(acme).NearlyFullRate(); got != want {
				t.Errorf("with %d bytes stored: got a rate of %d, want %d", stored, got, want)
			}
		})
	}
}

func TestClaimsFarFromALimitDoNotWait(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("max.connections", new("6400"))
		meters := []*Meter{w.start(1, 0), w.start(2, 0), w.start(3, 0)}
		pass(2 * learningTime)
		calls := w.calls.Load()
		for range 50 {
			meters[0].Of(acme).Acquire(t.Context(), tenant.Connections)
		}
		if got := w.calls.Load() - calls; got != 0 {
			t.Errorf("got %d reports for 50 of 6400 connections, want none", got)
		}
		var admitted atomic.Int64
		var clients sync.WaitGroup
		for _, m := range slices.Repeat(meters, 3000) {
			clients.Go(func() {
				if m.Of(acme).Acquire(t.Context(), tenant.Connections) == nil {
					admitted.Add(1)
				}
			})
		}
		clients.Wait()
		if admitted.Load() > 6350 {
			t.Errorf("admitted %d more, want at most 6350", admitted.Load())
		}
	})
}

func TestEveryLimitIsAddedUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		first := w.start(1, 0).Of(acme)
		second := w.start(2, 0).Of(acme)
		first.Add(tenant.TransactionPartitions, 7)
		second.Add(tenant.TransactionPartitions, 1)
		for range 30 { // across two batches of the bill
			first.BytesIn.Add(1000)
			pass(time.Second)
		}
		if held, rate := second.Used(tenant.TransactionPartitions), second.Used(tenant.ProduceByteRate); held != 8 || rate < 800 || rate > 1200 {
			t.Errorf("got %d partitions and %d bytes a second, want 8 and about 1000", held, rate)
		}
	})
}

// A throttled producer sends a large batch, and then waits for as long as that is worth.
func TestARateHoldsBetweenBursts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		tally := w.start(1, 0).Of(acme)
		for second := range 180 {
			if second%12 == 0 {
				tally.BytesIn.Add(12_000)
			}
			pass(time.Second)
			if rate := tally.Used(tenant.ProduceByteRate); second >= 60 && (rate < 800 || rate > 1200) {
				t.Fatalf("got %d bytes a second after %d s, want about 1000", rate, second)
			}
		}
		pass(report.RateWindow)
		if rate := tally.Used(tenant.ProduceByteRate); rate != 0 {
			t.Errorf("got %d bytes a second after an idle minute, want 0", rate)
		}
	})
}

func TestControllerOfAnEarlierRelease(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("max.offsets", new("10"))
		m := w.start(1, 0)
		m.config.Report = func(ctx context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
			resp, err := w.report(ctx, req)
			for _, total := range resp.GetTotals() {
				total.More = nil
			}
			return resp, err
		}
		m.Of(acme).Add(tenant.Offsets, 10)
		pass(2 * learningTime)
		if err := m.Of(acme).Check(tenant.Offsets, 1); errcode.Of(err) != errcode.PolicyViolation {
			t.Errorf("got %v, want the limit to hold for the process's own part", err)
		}
	})
}

func TestAnIdleProcessGetsOnlyChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		gateway := w.start(1, 0)
		other := w.start(2, 0)
		var prefixes []tenant.Prefix
		for i := range 300 {
			prefix := fmt.Sprintf("_t%06d-", i)
			w.write([]metarecord.Record{
				&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: fmt.Sprint("t", i), Name: "prefix", Value: &prefix},
			}, nil)
			prefixes = append(prefixes, tenant.Prefix(prefix))
			other.Of(prefixes[i]).Add(tenant.Connections, 7)
		}
		want := func(when string, first int64) {
			t.Helper()
			got := [2]int64{gateway.Of(prefixes[0]).Used(tenant.Connections), gateway.Of(prefixes[299]).Used(tenant.Connections)}
			if got != [2]int64{first, 7} {
				t.Errorf("%s: the first and the last tenant have %v connections, want %d and 7", when, got, first)
			}
		}
		pass(2 * learningTime)
		w.sentBytes.Store(0)
		pass(10 * time.Second)
		if perSecond := w.sentBytes.Load() / 2 / 10; perSecond > 100 {
			t.Errorf("each process got %d bytes a second, want at most 100", perSecond)
		}
		want("idle", 7)

		w.mu.Lock()
		w.loss = 0.5
		w.mu.Unlock()
		other.Of(prefixes[0]).Add(tenant.Connections, -7)
		pass(4 * time.Second)
		w.failOver(0)
		other.Of(prefixes[0]).Add(tenant.Connections, 2)
		pass(2 * learningTime)
		want("after losses and a failover", 2)
		other.Of(prefixes[0]).Add(tenant.Connections, -2)
		pass(2 * time.Second)
		want("with none left", 0)
	})
}

func TestReportsNameOnlyChangesAndTotalsStayExact(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		random := rand.New(rand.NewPCG(3, 4))
		meters := []*Meter{w.start(1, 0), w.start(2, 0), w.start(3, 0)}
		var held [3]int64
		for round := range 200 {
			if random.IntN(3) == 0 {
				w.earlierRelease.Store(random.IntN(3) == 0)
				w.failOver(0)
			}
			w.setLoss(random.Float64())
			for range random.IntN(15) {
				i := random.IntN(len(meters))
				next := random.Int64N(3)
				meters[i].Of(acme).Add(tenant.Connections, next-held[i])
				held[i] = next
				pass(reportInterval)
			}
			w.setLoss(0)
			pass(learningTime + 2*reportInterval)
			for _, m := range meters {
				if got := m.Of(acme).Used(tenant.Connections); got != held[0]+held[1]+held[2] {
					t.Fatalf("round %d: got %d connections, want the sum of %v", round, got, held)
				}
			}
			w.namedTenants.Store(0)
			pass(reportInterval)
			if got := w.namedTenants.Load(); got > 0 && !w.earlierRelease.Load() {
				t.Fatalf("round %d: reports have named a tenant %d times while nothing changed", round, got)
			}
		}
	})
}

func (w *world) setLoss(loss float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.loss = loss
}

func TestRemoteBytesAreUnknownWhileAShardIsInNoReport(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := uuid.Random()
		w.write([]metarecord.Record{
			&metarecord.TopicRecord{Name: internaltopic.RemoteLogMetadata, TopicID: id},
			&metarecord.PartitionRecord{TopicID: id}, &metarecord.PartitionRecord{TopicID: id, PartitionID: 1},
		}, nil)
		gateway := w.start(1, 0)
		want := func(when string, bytes int64) {
			t.Helper()
			rows, err := gateway.Usage(w.image.Load(), report.UsageQuery{})
			if err != nil || rows[tenant.RemoteBytes].Used != bytes {
				t.Errorf("%s: got %+v (%v), want %d", when, rows[tenant.RemoteBytes], err, bytes)
			}
		}
		want("before the controller's first answer", -1)
		var loaded atomic.Int32
		tiering := NewMeter(Config{ID: 2, Image: w.readImage, Report: w.report, Logger: slog.New(slog.DiscardHandler)})
		tiering.MeasureRemote(func(add func(string, int64)) (shards []int32) {
			for number := range loaded.Load() {
				add(acme+"orders", 10)
				shards = append(shards, number)
			}
			return shards
		})
		tiering.Start(t.Context())
		for _, bytes := range []int64{-1, -1, 20} {
			pass(2 * learningTime)
			want(fmt.Sprint("with ", loaded.Load(), " of 2 shards"), bytes)
			loaded.Store(min(loaded.Load()+1, 2))
		}
		tiering.Stop(t.Context())
		pass(2 * silenceTime)
		want("after the instance has gone", -1)
	})
}
