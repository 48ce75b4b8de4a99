package registration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// fakeController answers as a script says.
type fakeController struct {
	mu        sync.Mutex
	down      bool
	needed    bool
	forget    bool
	mustWait  int
	epoch     int64
	beats     []*kmsg.BrokerHeartbeatRequest
	registers []*kmsg.BrokerRegistrationRequest
}

func (c *fakeController) Request(_ context.Context, req kmsg.Request, _ controllerclient.Sender) (kmsg.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down {
		return nil, errors.New("down")
	}
	switch r := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		c.registers = append(c.registers, r)
		c.epoch += 10
		c.forget = false
		return &kmsg.BrokerRegistrationResponse{BrokerEpoch: c.epoch}, nil
	case *kmsg.BrokerHeartbeatRequest:
		c.beats = append(c.beats, r)
		resp := &kmsg.BrokerHeartbeatResponse{IsFenced: r.WantFence}
		if c.forget {
			resp.ErrorCode = int16(errcode.StaleBrokerEpoch)
		}
		if c.needed && heartbeat.OffersToWait(r) {
			heartbeat.Defer(resp, "needed")
		} else if r.WantShutdown {
			c.mustWait--
			resp.ShouldShutdown = c.mustWait <= 0
		}
		return resp, nil
	}
	return nil, errors.New("unexpected request")
}

func (c *fakeController) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// pass lets fake time pass.
func pass(d time.Duration) { time.Sleep(d) }

type fixture struct {
	member     *Member
	controller *fakeController
	mu         sync.Mutex
	applied    int64
}

func (f *fixture) apply(offset int64) {
	f.mu.Lock()
	f.applied = offset
	f.mu.Unlock()
	f.member.Nudge()
}

func start(t *testing.T) *fixture {
	f := &fixture{controller: &fakeController{}}
	none := func() []uuid.UUID { return nil }
	f.member = New(Config{
		NodeID:      1,
		ClusterID:   func() string { return "c" },
		Incarnation: uuid.Random(),
		Endpoints:   []metadata.Endpoint{{Name: metadata.GRPCEndpoint, Host: "h", Port: 1}},
		LogDirs:     func() []uuid.UUID { return []uuid.UUID{{2}, {1}} },
		OfflineDirs: none, Cordoned: none, FullDirs: none, Logs: func() []heartbeat.Log { return nil },
		ReadyNotices:  func() []int64 { return nil },
		PreviousEpoch: -1,
		TurnTimeout:   time.Minute,
		Applied: func() int64 {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.applied
		},
		Registered: func(int64) {},
		Fatal:      func(err error) { t.Error(err) },
		Interval:   2 * time.Second,
		Logger:     slog.New(slog.NewTextHandler(io.Discard, nil)),
	}, f.controller)
	f.member.Start(t.Context())
	t.Cleanup(f.member.Stop)
	return f
}

func TestUnfencedOnceItsRegistrationIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		synctest.Wait()
		if f.member.Epoch() != 10 || f.member.Ready() == nil {
			t.Fatalf("epoch %d, ready %v; want Epoch 10 and Ready set", f.member.Epoch(), f.member.Ready())
		}
		begin := time.Now()
		f.apply(10)
		synctest.Wait()
		if err := f.member.Ready(); err != nil || time.Since(begin) != 0 {
			t.Fatalf("got %v after %v, want duration 0 and no error", err, time.Since(begin))
		}
		if dirs := f.controller.registers[0].LogDirs; dirs[0][0] != 1 || dirs[1][0] != 2 {
			t.Fatalf("directories are not sorted: %v", dirs)
		}
	})
}

func TestReregistersWhenForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.apply(100)
		synctest.Wait()
		f.controller.set(func() { f.controller.forget = true })
		pass(2 * time.Second)
		synctest.Wait()
		if f.member.Epoch() != 20 || f.member.Ready() != nil {
			t.Fatalf("epoch %d, %v; want Epoch 20 and ready", f.member.Epoch(), f.member.Ready())
		}
		if a, b := f.controller.registers[0], f.controller.registers[1]; a.IncarnationID != b.IncarnationID {
			t.Fatal("the incarnation changed")
		}
	})
}

func TestControllerAwayForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.apply(100)
		synctest.Wait()
		f.controller.set(func() { f.controller.down = true })
		pass(time.Minute)
		f.controller.set(func() { f.controller.down = false })
		pass(2 * time.Second)
		synctest.Wait()
		if f.member.Epoch() != 10 || f.member.Ready() != nil {
			t.Fatalf("epoch %d, %v; want Epoch 10 and ready", f.member.Epoch(), f.member.Ready())
		}
	})
}

func TestLeavesWhenTheControllerLetsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.apply(100)
		synctest.Wait()
		f.controller.set(func() { f.controller.mustWait = 5 })
		begin := time.Now()
		if err := f.member.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took != 4*shutdownInterval {
			t.Fatalf("took %v, want %v", took, 4*shutdownInterval)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f.controller.set(func() { f.controller.mustWait = 1000 })
		if err := f.member.Leave(ctx); err != nil {
			t.Fatal("once let go, a member stays let go")
		}
	})
}

func TestLeavesWithoutAControllerAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.apply(100)
		synctest.Wait()
		f.controller.set(func() { f.controller.down = true })
		begin := time.Now()
		if err := f.member.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took < shutdownTimeout || took > 2*shutdownTimeout {
			t.Fatalf("took %v, want %v to %v", took, shutdownTimeout, 2*shutdownTimeout)
		}
	})
}

func TestWaitsForItsTurnUntilTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.apply(100)
		synctest.Wait()
		f.controller.set(func() { f.controller.needed = true })
		time.AfterFunc(time.Second, func() {
			if got, want := fmt.Sprint(f.member.Ready()), "waiting for its turn to shut down: needed"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
		begin := time.Now()
		if err := f.member.Leave(t.Context()); err != nil || time.Since(begin) != time.Minute {
			t.Fatalf("got %v after %v, want no error after a minute", err, time.Since(begin))
		}
	})
}
