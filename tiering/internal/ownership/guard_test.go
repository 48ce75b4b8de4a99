package ownership

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const interval = 30 * time.Second

// cluster is one shard's log and its holder, with the holder's way to the store.
type cluster struct {
	*storetest.Bucket
	t        *testing.T
	recorded remotelog.Claim
	epoch    int32
	prefix   string
	guard    *Guard
	readOnly bool
	// log has all claims; logFailure keeps further ones from becoming durable.
	log        []*remotelog.PartitionDelete
	logFailure error
}

func (c *cluster) Claim(context.Context) (remotelog.Claim, error) { return c.recorded, nil }
func (c *cluster) Prefixes(context.Context) ([]string, error)     { return []string{"prod"}, nil }

func (c *cluster) Write(_ context.Context, r remotelog.Record) error {
	if c.logFailure != nil {
		return c.logFailure
	}
	decoded, err := remotelog.Decode(remotelog.Append(nil, r))
	if err == nil {
		c.recorded = decoded.(*remotelog.PartitionDelete).Claim
		c.log = append(slices.Clip(c.log), decoded.(*remotelog.PartitionDelete))
	}
	return err
}

func (c *cluster) History(context.Context) (remotestate.History, error) {
	h := remotestate.History{Highest: map[uuid.UUID]int64{}}
	for _, r := range c.log {
		h.Prefixes = append(h.Prefixes, *r.Prefix)
		h.Highest[r.Claim.Token] = r.Claim.Number
	}
	return h, nil
}

func (c *cluster) Put(ctx context.Context, o blob.PutObject) error {
	if c.readOnly {
		return objectstore.ErrCredentials
	}
	return c.Bucket.Put(ctx, o)
}

// restart is also what a move of the shard is.
func (c *cluster) restart() *cluster {
	c.epoch++
	c.guard = NewGuard(GuardConfig{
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

// atEveryPhase plays with an owner at each moment of its cycle of renewals, in an ordinary bucket and in a locked one.
func atEveryPhase(t *testing.T, play func(original *cluster)) {
	for phase := range renewIntervals {
		for _, locked := range []bool{false, true} {
			withOwner(t, func(original *cluster) {
				original.Locked = locked
				runFor(phase, original)
				play(original)
			})
		}
	}
}

func withOwner(t *testing.T, play func(original *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		original := (&cluster{Bucket: new(storetest.Bucket), t: t, prefix: "prod"}).restart()
		original.expect("the first claim", true)
		play(original)
	})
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
		restored.recorded = remotelog.Claim{}
		restored.epoch = 1 << 20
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
		c.Locked = false
		c.Set("prod/owner/c/0", "rubbish")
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
		c.Bucket = new(storetest.Bucket)
		c.recorded = remotelog.Claim{}
		c.epoch = 1 << 20
		runFor(long, c.restart())
		c.expect("a drill with an old backup", false)
		if got, _ := c.guard.ClaimState(c.t.Context()); got != remotestate.RestoredUnclaimed || !got.MayCopy() {
			t.Errorf("got the state %d, want one that copies", got)
		}
	})
}

func TestAClaimIsNotStoredBeforeItsRecordIsDurable(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		c.logFailure = errors.New("too few replicas")
		runFor(long, c)
		c.guard.Renew(c.t.Context())
		c.guard.TakeOver(c.t.Context())
		runFor(long, c.restart())
		if recorded, err := c.guard.OwnsFormer(c.t.Context(), "prod"); !recorded {
			c.t.Fatalf("the store has a claim that the log lacks (%v)", err)
		}
	})
}

// Release 0.7 reads and writes only this object.
func TestTheClaimOfRelease07(t *testing.T) {
	withOwner(t, func(c *cluster) {
		const key = "prod/owner/c/0"
		c.Set(key, "00000000000005242880 AQAAAAAAAAAAAAAAAAAAAA\n")
		c.expect("under a later claim of 0.7", false)
		c.guard.token = uuid.UUID{2}
		if err := c.guard.TakeOver(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		const want = "00000000001053818880 AgAAAAAAAAAAAAAAAAAAAA\n"
		if got, err := c.guard.config.Claims.Store.Get(c.t.Context(), key, 0, 100); string(got) != want {
			c.t.Errorf("got %q and %v, want %q", got, err, want)
		}
	})
}

func TestNumberedClaimsGoWhenTheLockEnds(t *testing.T) {
	withOwner(t, func(c *cluster) {
		c.Locked = true
		runFor(long, c)
		before := c.Holding("")
		c.Locked = false
		runFor(long, c)
		if after := c.Holding(""); len(before) < 4 || len(after) != 1 {
			c.t.Errorf("got %q and then %q, want several claims and then one", before, after)
		}
	})
}

func TestNumberedClaimsThatCannotBeListedStopDeletions(t *testing.T) {
	withOwner(t, func(c *cluster) {
		c.Deny = func(op, _ string) bool { return op == "list" }
		c.expect("while claims are overwritten", true)
		c.Locked = true
		runFor(long, c)
		if err := c.guard.MayDelete(c.t.Context()); !errors.Is(err, objectstore.ErrCredentials) {
			c.t.Errorf("got %v, want the refusal", err)
		}
	})
}

func TestTheFirstClaimNeedsNo404(t *testing.T) {
	withOwner(t, func(c *cluster) {
		c.Bucket = new(storetest.Bucket)
		c.recorded = remotelog.Claim{}
		c.Deny = func(op, _ string) bool { return op == "get" && len(c.Holding("")) == 0 }
		c.restart().expect("in a store that denies reads of missing objects", true)
		c.Deny = func(op, _ string) bool { return op == "get" }
		if err := c.guard.MayDelete(c.t.Context()); !errors.Is(err, objectstore.ErrCredentials) {
			c.t.Errorf("got %v for a claim that exists, want the refusal", err)
		}
	})
}

func TestAFormerPrefixIsOwnedUntilAnotherClusterGoesOnThere(t *testing.T) {
	withOwner(t, func(c *cluster) {
		for _, c.prefix = range []string{"pilot", "live"} {
			runFor(long, c.restart())
		}
		if got, err := c.guard.FormerPrefixes(c.t.Context()); !slices.Equal(got, []string{"pilot", "prod"}) {
			c.t.Errorf("got %q and %v, want pilot and prod", got, err)
		}
		for _, want := range []bool{true, false} {
			if got, err := c.guard.OwnsFormer(c.t.Context(), "pilot"); got != want || err != nil {
				c.t.Errorf("got %t and %v, want %t", got, err, want)
			}
			c.Set("pilot/owner/c/0", string(encode(remotelog.Claim{Number: 7, Token: uuid.UUID{1}})))
		}
	})
}

// A repair may find an orphan under a prefix that the shard has never used.
func TestNothingIsDeletedUnderAFurtherPrefixThatAnotherClusterClaims(t *testing.T) {
	for _, prefixes := range [][]string{{"taken"}, {"free", "taken"}, {"taken", "prod"}} {
		withOwner(t, func(c *cluster) {
			theirs := remotelog.Claim{Number: remotestate.FirmAfter(c.recorded.Number, 1), Token: uuid.UUID{1}}
			c.Set("taken/owner/c/0", string(encode(theirs)))
			if err := c.guard.MayDelete(c.t.Context(), "free"); err != nil {
				c.t.Errorf("under a prefix without a claim: got %v, want permission", err)
			}
			if err := c.guard.MayDelete(c.t.Context(), prefixes...); !errors.Is(err, ErrRefused) {
				c.t.Errorf("under %q: got %v, want a refusal", prefixes, err)
			}
		})
	}
}

func TestAHolderDeletesWhileTheStoreTakesNoUploads(t *testing.T) {
	atEveryPhase(t, func(original *cluster) {
		original.readOnly = true
		clone := original.snapshot().restart()
		for range long {
			runFor(1, clone, original)
			original.expect("the original", true)
			if clone.guard.MayDelete(clone.t.Context()) == nil || !clone.guard.IsBlocked() || original.guard.IsBlocked() {
				t.Fatal("want only the copy to be blocked, and to delete nothing")
			}
		}
		original.readOnly = false
		clone.readOnly = false
		runFor(long, clone, original)
		clone.expect("the copy, once there is room", false)
		original.expect("the original, once there is room", true)
	})
}

func TestUnblockingLastsUntilAnotherClusterClaimsTheStore(t *testing.T) {
	atEveryPhase(t, func(c *cluster) {
		other := c.snapshot()
		c.readOnly = true
		runFor(1, c.restart())
		if err := c.guard.Unblock(c.t.Context()); err != nil {
			t.Fatal(err)
		}
		runFor(long, c)
		c.expect("after the operator's word", true)
		if err := other.restart().guard.TakeOver(c.t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expect("after a take-over", false)
		if err := c.guard.Unblock(c.t.Context()); !errors.Is(err, ErrRefused) || c.guard.IsBlocked() {
			t.Errorf("got %v, want a refusal to unblock a cluster that has been replaced", err)
		}
	})
}
