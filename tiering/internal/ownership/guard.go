// Package ownership keeps an instance from writing into the wrong store, and a copy of a cluster from deleting the original's objects.
//
// A marker in the store shows that it is the cluster's; package marker has the pure state of that. Who may delete there is shown by
// each shard's claim: a number that the shard's holder keeps raising, first in the shard's log and then in the store. A copy's log
// stops at its snapshot, so the store soon has a number that the copy has no record of. It must never delete anything but claims and
// unused markers, nor replace another cluster's claim unless it is told to.
package ownership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// A holder records a new claim every renewIntervals, and stores it settleIntervals later. By then the storage nodes have usually
	// written the record to disk, so that a power failure does not look like a snapshot.
	renewIntervals  = 10
	settleIntervals = 2
	// A new holder's first claim is tentative for waitIntervals, which is longer than a renewal takes. If the new holder is a copy of a
	// cluster that still runs, the original stores a higher claim in that time, and the copy never deletes.
	waitIntervals = 15
	// takeOverSteps put a take-over ahead of claims that the former owner has recorded, but has failed to store.
	takeOverSteps = 1000
)

// ErrRefused means that the shard may not change the store. It is a state, not a failure.
var ErrRefused = errors.New("the store is left as it is")

// ErrWrongStore means that an instance's settings lead to another store than the one with the cluster's objects.
var ErrWrongStore = errors.New("the object store is not the cluster's")

// Shard is the log in which claims are recorded.
type Shard interface {
	// Claim returns the last durable claim; the zero claim if there is none.
	Claim(ctx context.Context) (remotelog.Claim, error)
	// History sums up all durable claims.
	History(ctx context.Context) (remotestate.History, error)
	// Prefixes returns the prefixes that the shard's segments have recorded.
	Prefixes(ctx context.Context) ([]string, error)
	// Write returns when the record is durable. It fails for a former holder of the shard.
	Write(ctx context.Context, r remotelog.Record) error
}

// GuardConfig is what a Guard needs.
type GuardConfig struct {
	Claims        Claims
	Shard         Shard
	Number, Epoch int32
	// RestoreEpoch is metadata.RestoreEpoch.
	RestoreEpoch int32
	// Moves keep a cluster that was restored from a copy away from the original's claims.
	Moves recovery.Moves
	// Unconfirmed, if set, reports whether the cluster is a restore from the bucket that is not meant to own it yet.
	Unconfirmed func() bool
	// UseStore, if set, is asked before each claim, and fails unless this instance's store is the cluster's.
	UseStore func(context.Context) error
	// Interval is remote.log.manager.task.interval.ms.
	Interval time.Duration
	Logger   *slog.Logger
}

// Guard has one shard's claim, for as long as this instance holds the shard. It is safe for concurrent use.
type Guard struct {
	config GuardConfig
	token  uuid.UUID
	// claimState is nil before the first look.
	claimState atomic.Pointer[remotestate.ClaimState]
	// blocked is set while the guard may not delete, and the store refuses the claim that would allow it.
	blocked atomic.Bool

	// turn guards what follows, and is held during requests, so that claims are written in order.
	turn *semaphore.Weighted
	// incumbent is set once this guard has stored a claim, and held if its last stored claim is firm. Only a firm claim allows deletions.
	incumbent, held bool
	// unblocked is set once the operator has confirmed that this cluster is no copy. It stands in for held.
	unblocked bool
	// unstored is the claim that was recorded last, until the store has it.
	unstored *remotelog.Claim
	// due is when the next claim is to be recorded or stored, or another cluster's to be looked at again.
	due time.Time
	// prefixes are all that the shard has objects under: a copy with a prefix of its own still has segments under the original's.
	prefixes []string
	// numbered is set for the prefixes under which the last claim could not overwrite the one before.
	numbered map[string]bool
}

// NewGuard creates the guard of a shard that has been loaded.
func NewGuard(config GuardConfig) *Guard {
	return &Guard{config: config, token: uuid.Random(), turn: semaphore.NewWeighted(1), numbered: map[string]bool{}}
}

func (g *Guard) postpone(intervals int64) {
	g.due = time.Now().Add(saturate.Millis(saturate.Mul(intervals, g.config.Interval.Milliseconds())))
}

// Problem says why the store is not this cluster's, as far as is known; it is empty otherwise.
func (g *Guard) Problem() string {
	if s := g.claimState.Load(); s != nil {
		return s.Problem()
	}
	return ""
}

// inTurn runs a step when no other is running.
func (g *Guard) inTurn(ctx context.Context, step func() error) error {
	if err := g.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer g.turn.Release(1)
	return step()
}

// ClaimState returns what the last look found. If the store has never answered, it goes by the shard's log alone.
func (g *Guard) ClaimState(ctx context.Context) (remotestate.ClaimState, error) {
	if s := g.claimState.Load(); s != nil {
		return *s, nil
	}
	err := g.inTurn(ctx, func() error {
		if g.claimState.Load() != nil {
			return nil
		}
		return g.tend(ctx)
	})
	if s := g.claimState.Load(); s != nil {
		return *s, nil
	}
	return remotestate.Superseded, err
}

// Tend looks at the claim and renews it, as far as that is due. It is to be called once in each interval.
func (g *Guard) Tend(ctx context.Context) error {
	return g.inTurn(ctx, func() error { return g.tend(ctx) })
}

// Renew raises the claim ahead of time. Before a stop, that outdates all snapshots of the running cluster.
func (g *Guard) Renew(ctx context.Context) error {
	return g.inTurn(ctx, func() error {
		if !g.incumbent {
			return nil
		}
		recorded, err := g.look(ctx, g.prefixes)
		switch {
		case err != nil || !g.incumbent:
			return err
		case g.held:
			return g.claimNow(ctx, remotestate.FirmAfter(recorded.Number, 1))
		}
		return g.claimNow(ctx, recorded.Number+1)
	})
}

// isEntitled reports whether the guard needs no further claim in order to delete.
func (g *Guard) isEntitled() bool { return g.held || g.unblocked }

// tendUnlessEntitled takes the next due step towards a claim that allows deletions. A guard that may delete already leaves its renewals to
// Tend, so that no deletion depends on an upload. A failed upload is no evidence of another owner, and a full store could otherwise never be
// emptied.
func (g *Guard) tendUnlessEntitled(ctx context.Context) error {
	if g.isEntitled() {
		return nil
	}
	return g.tend(ctx)
}

// IsBlocked reports whether only Unblock or a store that takes uploads again can let the guard delete.
func (g *Guard) IsBlocked() bool { return g.blocked.Load() }

// Unblock lets the guard delete although it has stored no claim, for as long as the store has no other cluster's.
func (g *Guard) Unblock(ctx context.Context) error {
	return g.inTurn(ctx, func() error {
		if err := g.findPrefixes(ctx); err != nil {
			return err
		}
		if _, err := g.look(ctx, g.prefixes); err != nil {
			return err
		}
		if problem := g.Problem(); problem != "" {
			return fmt.Errorf("%w: this cluster does not own it: %s", ErrRefused, problem)
		}
		g.unblocked = true
		g.blocked.Store(false)
		return nil
	})
}

// MayDelete returns nil if this guard holds the claim, and the store has no other cluster's now, not even under morePrefixes.
func (g *Guard) MayDelete(ctx context.Context, morePrefixes ...string) error {
	return g.inTurn(ctx, func() error {
		if err := g.tendUnlessEntitled(ctx); err != nil {
			return err
		}
		if g.isEntitled() {
			if _, err := g.look(ctx, union(g.prefixes, morePrefixes...)); err != nil {
				return err
			}
		}
		if problem := g.Problem(); problem != "" {
			return fmt.Errorf("%w: this cluster does not own it: %s", ErrRefused, problem)
		}
		if !g.isEntitled() {
			return fmt.Errorf("%w: shard %d deletes nothing for %d times remote.log.manager.task.interval.ms after it is loaded",
				ErrRefused, g.config.Number, waitIntervals+settleIntervals)
		}
		return nil
	})
}

// MayWrite returns nil if the store has no other cluster's claim now.
func (g *Guard) MayWrite(ctx context.Context) error {
	return g.inTurn(ctx, func() error {
		if err := g.tendUnlessEntitled(ctx); err != nil {
			return err
		}
		if _, err := g.look(ctx, g.prefixes); err != nil {
			return err
		}
		if g.Problem() == "" {
			return g.useStore(ctx)
		}
		return fmt.Errorf("%w: this cluster does not own it: %s", ErrRefused, g.Problem())
	})
}

// TakeOver replaces whatever claim the store has, even a damaged one.
func (g *Guard) TakeOver(ctx context.Context) error {
	return g.inTurn(ctx, func() error {
		if err := g.findPrefixes(ctx); err != nil {
			return err
		}
		recorded, err := g.config.Shard.Claim(ctx)
		if err != nil {
			return err
		}
		number := recorded.Number
		for _, prefix := range g.prefixes {
			stored, err := g.config.Claims.read(ctx, prefix, g.config.Number, g.numbered[prefix])
			if err != nil && !errors.Is(err, objectstore.ErrCorrupt) {
				return err
			}
			for _, claim := range stored {
				number = max(number, claim.Number)
			}
		}
		return g.claimNow(ctx, remotestate.FirmAfter(number, takeOverSteps))
	})
}

func union(prefixes []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(prefixes, more))))
}

func (g *Guard) findPrefixes(ctx context.Context) error {
	prefixes, err := g.config.Shard.Prefixes(ctx)
	if err == nil {
		g.prefixes = union(g.resolve(prefixes), g.config.Claims.Prefix)
	}
	return err
}

// tend takes the step that is due. A new holder's first claim is due at once: of two clusters that start from the same
// disks, the first is taken for the original.
func (g *Guard) tend(ctx context.Context) error {
	if time.Now().Before(g.due) {
		return nil
	}
	if err := g.findPrefixes(ctx); err != nil {
		return err
	}
	recorded, err := g.look(ctx, g.prefixes)
	if err != nil {
		return err
	}
	switch claimState := *g.claimState.Load(); {
	case !claimState.Owns():
		g.postpone(waitIntervals)
	case claimState == remotestate.Unclaimed:
		return g.claimNow(ctx, remotestate.FirmAfter(0, 1))
	case g.unstored != nil: // The second half of a renewal, or the retry of an upload that has failed.
		return g.store(ctx)
	case !g.incumbent: // A new holder's tentative claim.
		return g.claimNow(ctx, recorded.Number+1)
	default: // The first half of a renewal: a firm claim is recorded now, and stored after settleIntervals.
		if err := g.record(ctx, remotestate.FirmAfter(recorded.Number, 1)); err != nil {
			return err
		}
		g.postpone(settleIntervals)
	}
	return nil
}

// look reads the shard's claims under some prefixes, compares them with the last claim in the shard's log, and updates claimState. It returns
// the claim from the log. If the store cannot be read, an earlier claimState stays.
func (g *Guard) look(ctx context.Context, prefixes []string) (remotelog.Claim, error) {
	recorded, err := g.config.Shard.Claim(ctx)
	if err != nil {
		return recorded, err
	}
	var stored []remotelog.Claim
	for _, prefix := range prefixes {
		claims, err := g.config.Claims.read(ctx, prefix, g.config.Number, g.numbered[prefix])
		if err != nil {
			g.claimState.CompareAndSwap(nil, new(remotestate.ClaimStateOf(recorded, g.config.Epoch, g.config.RestoreEpoch, g.incumbent, stored)))
			return recorded, fmt.Errorf("read the claim %s: %w", g.config.Claims.key(prefix, g.config.Number), err)
		}
		stored = append(stored, claims...)
	}
	claimState := remotestate.ClaimStateOf(recorded, g.config.Epoch, g.config.RestoreEpoch, g.incumbent, stored)
	if !claimState.Owns() && claimState.Problem() != g.Problem() && (g.config.Unconfirmed == nil || !g.config.Unconfirmed()) {
		g.config.Logger.Error("this cluster does not own the object store; if it is to replace the owner, run 'chancery tiering take-over'",
			"shard", g.config.Number, "reason", claimState.Problem())
	}
	if !claimState.Owns() {
		g.incumbent = false
		g.held = false
		g.unstored = nil
		g.unblocked = false
		g.blocked.Store(false)
	}
	g.claimState.Store(&claimState)
	return recorded, nil
}

// claimNow records a claim and then stores it. In this order a crash never leaves the store ahead of the log.
func (g *Guard) claimNow(ctx context.Context, number int64) error {
	g.due = time.Now() // The next Tend makes up for a failure.
	if err := g.record(ctx, number); err != nil {
		return err
	}
	return g.store(ctx)
}

func (g *Guard) record(ctx context.Context, number int64) error {
	if err := g.useStore(ctx); err != nil {
		return err
	}
	claim := remotelog.Claim{Number: number, Token: g.token, ShardEpoch: g.config.Epoch}
	record := claim.Record(time.Now().UnixMilli())
	record.Prefix = new(g.config.Claims.Prefix)
	if err := g.config.Shard.Write(ctx, record); err != nil {
		return fmt.Errorf("record the claim of shard %d: %w", g.config.Number, err)
	}
	g.unstored = &claim
	return nil
}

func (g *Guard) useStore(ctx context.Context) error {
	if g.config.UseStore == nil {
		return nil
	}
	return g.config.UseStore(ctx)
}

func (g *Guard) store(ctx context.Context) error {
	if err := g.useStore(ctx); err != nil {
		return err
	}
	for _, prefix := range g.prefixes {
		err := g.storeUnder(ctx, prefix)
		g.blocked.Store(objectstore.IsRefusal(err) && !g.isEntitled())
		if err != nil {
			return fmt.Errorf("store the claim of shard %d: %w", g.config.Number, err)
		}
	}
	g.incumbent = true
	g.held = remotestate.IsFirm(*g.unstored)
	g.unstored = nil
	g.claimState.Store(new(remotestate.Claimed))
	if g.held {
		g.postpone(renewIntervals - settleIntervals)
	} else {
		g.postpone(waitIntervals)
	}
	return nil
}

// storeUnder stores the pending claim under one prefix. A claim overwrites one object, so that an ordinary bucket collects nothing, and
// because older releases know only that object. It becomes a numbered object only if the bucket refuses to overwrite. Every look reads both
// kinds.
func (g *Guard) storeUnder(ctx context.Context, prefix string) error {
	numbered, err := g.config.Claims.write(ctx, prefix, g.config.Number, *g.unstored)
	if err != nil {
		return err
	}
	// The bucket allows overwriting again, so its lock on the ordinary claim object has ended. The locks on numbered claims from before that
	// object was last written have then ended too, and those claims can be deleted.
	if g.numbered[prefix] && !numbered {
		if err := g.config.Claims.prune(ctx, prefix, g.config.Number, g.unstored.Number); err != nil {
			g.config.Logger.Debug("some outdated claims stay in the object store", "shard", g.config.Number, "error", err)
		}
	}
	g.numbered[prefix] = numbered
	return nil
}
