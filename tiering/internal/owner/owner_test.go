package owner

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const interval = 30 * time.Second

// cluster is one shard's log and its holder, with the holder's way to the store.
type cluster struct {
	blob.Store
	t        *testing.T
	root     string
	recorded remotelog.Claim
	epoch    int32
	prefix   string
	guard    *Guard
	readOnly bool
}

func (c *cluster) Claim(context.Context) (remotelog.Claim, error) { return c.recorded, nil }
func (c *cluster) Prefixes(context.Context) ([]string, error)     { return []string{"prod"}, nil }

func (c *cluster) Write(_ context.Context, r remotelog.Record) error {
	decoded, err := remotelog.Decode(remotelog.Append(nil, r))
	if err == nil {
		c.recorded = decoded.(*remotelog.PartitionDelete).Claim
	}
	return err
}

func (c *cluster) Put(ctx context.Context, o blob.PutObject) error {
	if c.readOnly {
		return objectstore.ErrCredentials
	}
	return c.Store.Put(ctx, o)
}

// restart is also what a move of the shard is.
func (c *cluster) restart() *cluster {
	c.epoch++
	c.guard = New(Config{
		Claims: Claims{Store: storetest.Objects(c.t, c), ClusterID: "c", Prefix: c.prefix}, Shard: c, Epoch: c.epoch, Interval: interval,
		Logger: slog.New(slog.DiscardHandler),
	})
	return c
}

func (c *cluster) snapshot() *cluster { return new(*c) }

func (c *cluster) expect(what string, mayDelete bool) {
	c.t.Helper()
	if err := c.guard.MayDelete(c.t.Context()); mayDelete && err != nil || !mayDelete && !errors.Is(err, ErrRefused) {
		c.t.Fatalf("%s: got %v, want permission to delete: %v", what, err, mayDelete)
	}
}

// runFor lets clusters run side by side; the first has the first turn.
func runFor(intervals int, clusters ...*cluster) {
	for range intervals {
		time.Sleep(interval)
		for _, c := range clusters {
			c.guard.Tend(c.t.Context())
		}
	}
}

const long = 3 * waitIntervals

// atEveryPhase plays with an owner at each moment of its cycle of renewals.
func atEveryPhase(t *testing.T, play func(original *cluster)) {
	for phase := range renewIntervals {
		synctest.Test(t, func(t *testing.T) {
			root := t.TempDir()
			store, err := dirstore.Open(dirstore.Config{Root: root})
			if err != nil {
				t.Fatal(err)
			}
			original := (&cluster{Store: store, t: t, root: root, prefix: "prod"}).restart()
			original.expect("the first claim", true)
			runFor(phase, original)
			play(original)
		})
	}
}

func TestACopyBesideTheOriginalNeverDeletes(t *testing.T) {
	for _, prefix := range []string{"prod", "staging"} {
		atEveryPhase(t, func(original *cluster) {
			clone := original.snapshot()
			clone.prefix = prefix
			clone.restart()
			for range long {
				clone.expect("the copy", false)
				original.expect("the original", true)
				runFor(1, clone, original)
			}
		})
	}
}

func TestACopyOfAnOriginalThatHasJustStartedNeverDeletes(t *testing.T) {
	atEveryPhase(t, func(original *cluster) {
		runFor(2, original.restart())
		clone := original.snapshot().restart()
		for range long {
			runFor(1, clone, original)
			clone.expect("the copy", false)
		}
		original.expect("the original", true)
		runFor(long, original.restart(), clone)
		clone.expect("the copy, after the original's restart", false)
	})
}

func TestACopyInTurnWithTheOriginalNeverDeletes(t *testing.T) {
	for name, between := range map[string]func(original, clone *cluster){
		"the original stopped in order": func(original, _ *cluster) { original.guard.Renew(original.t.Context()) },
		"it ran on and crashed":         func(original, _ *cluster) { runFor(renewIntervals+settleIntervals, original) },
		"it was restarted briefly":      func(original, _ *cluster) { runFor(1, original.restart()) },
		"the copy is marked restored":   func(_, clone *cluster) { clone.epoch += 1 << 20 },
	} {
		t.Run(name, func(t *testing.T) {
			atEveryPhase(t, func(original *cluster) {
				clone := original.snapshot()
				between(original, clone)
				runFor(long, clone.restart())
				clone.expect("the copy", false)
				clone.guard.Renew(clone.t.Context())
				runFor(long, original.restart())
				original.expect("the original after the drill", true)
			})
		})
	}
}

func TestACrashNeedsNoCommand(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		c.readOnly = true
		runFor(long, c)
		runFor(long, c.restart())
		c.readOnly = false
		runFor(1+waitIntervals+settleIntervals, c.restart())
		c.expect("after crashes between the log and the store", true)
	})
}

func TestAPowerFailureThatLosesTheLastRecordNeedsNoCommand(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		runFor(renewIntervals, c)
		onDisk := c.recorded
		runFor(settleIntervals, c)
		c.recorded = onDisk
		runFor(long, c.restart())
		c.expect("after the failure", true)
	})
}

func TestACopyThatCannotWriteDoesNotGetAhead(t *testing.T) {
	atEveryPhase(t, func(original *cluster) {
		clone := original.snapshot()
		clone.readOnly = true
		runFor(long, clone.restart())
		runFor(long, original.restart(), clone)
		clone.readOnly = false
		runFor(long, clone, original)
		clone.expect("the copy", false)
		original.expect("the original", true)
	})
}

func TestTakeOver(t *testing.T) {
	atEveryPhase(t, func(old *cluster) {
		restored := old.snapshot()
		restored.recorded, restored.epoch = remotelog.Claim{}, 1<<20
		restored.restart().expect("before the take-over", false)
		if err := restored.guard.TakeOver(old.t.Context()); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			old.expect("the old cluster", false)
			restored.expect("the restored cluster", true)
			runFor(long, old.restart(), restored.restart())
		}
	})
}

func TestADamagedClaimStopsDeletionsUntilATakeOver(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		if err := os.WriteFile(filepath.Join(c.root, "prod/owner/c/0"), []byte("rubbish"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := c.guard.MayDelete(c.t.Context()); !errors.Is(err, objectstore.ErrCorrupt) {
			t.Fatalf("got %v, want a corrupt claim", err)
		}
		if err := c.guard.TakeOver(c.t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expect("after the take-over", true)
	})
}

func TestARestoredClusterMakesNoFirstClaim(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		if err := os.RemoveAll(filepath.Join(c.root, "prod")); err != nil {
			t.Fatal(err)
		}
		c.recorded, c.epoch = remotelog.Claim{}, 1<<20
		runFor(long, c.restart())
		c.expect("a drill with an old backup", false)
		if got, _ := c.guard.Standing(c.t.Context()); got != remotestate.RestoredUnclaimed || !got.MayCopy() {
			t.Errorf("got standing %d, want one that copies", got)
		}
	})
}
