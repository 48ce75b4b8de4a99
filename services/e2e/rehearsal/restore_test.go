package rehearsal

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// awaitRecovery waits until the state of the recovery points meets a condition.
func (r *rehearsal) awaitRecovery(t testing.TB, limit time.Duration, what string, met func(report.RecoveryState) bool) (state report.RecoveryState) {
	client := r.operator.client(t)
	defer client.Close()
	awaitWithin(t, limit, what, func() error {
		answer, err := report.Recovery.Get(t.Context(), client, report.Query{})
		if err != nil {
			return err
		}
		state = cmp.Or(answer.Rows...)
		if !met(state) {
			return fmt.Errorf("the newest atomic point is %.0f s old; doubt %q, failure %q", state.AtomicAgeSeconds, state.Doubt, state.Failure)
		}
		return nil
	})
	return state
}

// awaitPoint returns the time of an atomic point that was cut after another time.
func (r *rehearsal) awaitPoint(t testing.TB, limit time.Duration, after time.Time) time.Time {
	return r.awaitRecovery(t, limit, "a recovery point", func(s report.RecoveryState) bool { return s.NewestAtomic.After(after) }).NewestAtomic
}

const restoreName = "restore"

// restorable is a cluster that can be lost.
type restorable interface {
	// stopAll ends all its processes at once.
	stopAll(t testing.TB)
	loseDisks(t testing.TB)
	// restore returns when a new cluster serves what the old one had at a recovery point.
	restore(t testing.TB, point time.Time)
	// checkRestored judges what is particular to this cluster.
	checkRestored()
}

// playRestores restores the cluster as often as asked, each time from a point of the cluster that was restored before.
func (r *rehearsal) playRestores(c restorable) {
	random := rand.New(rand.NewPCG(*seedFlag, 1))
	for range *restoresFlag {
		if !r.loseAndRestore(c, time.Duration(random.Int64N(int64(chosenScale().outage)))) {
			return
		}
	}
}

// loseAndRestore destroys all disks while the applications work, and follows docs/runbooks/restore-cluster.md. The loss
// comes at a delay after a point, in which the applications get ahead, and the next point may begin or end.
func (r *rehearsal) loseAndRestore(c restorable, delay time.Duration) (restored bool) {
	patience := chosenScale().patience
	r.feedApplications()
	var point time.Time
	lost := r.step("all disks are destroyed after a recovery point", func(t testing.TB) {
		fed := time.Now()
		r.awaitPoint(t, patience, fed)
		time.Sleep(delay)
		point = r.awaitPoint(t, patience, fed)
		c.stopAll(t)
		r.killApplications()
		c.loseDisks(t)
	})
	if !lost {
		return false
	}
	if !r.step("the cluster is restored from the bucket", func(t testing.TB) { c.restore(t, point) }) {
		return false
	}
	r.restartApplications(afterRestore, point)
	r.step("the restore is confirmed, and points go on", func(t testing.TB) {
		r.awaitRecovery(t, patience, "the lost cluster's silence", func(s report.RecoveryState) bool { return s.IsOld(s.SilenceSeconds) })
		confirmed := time.Now()
		r.operator.run(t, "recovery confirm --execute")
		r.awaitPoint(t, patience, confirmed)
	})
	r.judge(exactAfterRestore)
	c.checkRestored()
	r.check("tenants and ACLs hold"+afterRestore, r.checkIsolation)
	return true
}
