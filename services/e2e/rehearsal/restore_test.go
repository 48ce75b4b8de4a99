package rehearsal

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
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

// playRestores restores the cluster as often as asked, each time from a point of the cluster that was restored before.
func (r *rehearsal) playRestores() {
	random := rand.New(rand.NewPCG(*seedFlag, 1))
	for range *restoresFlag {
		if !r.loseAndRestore(time.Duration(random.Int64N(int64(chosenScale().outage)))) {
			return
		}
	}
}

// loseAndRestore destroys all disks while the applications work, and follows docs/runbooks/restore-cluster.md. The loss
// comes at a delay after a point, in which the applications get ahead, and the next point may begin or end.
func (r *rehearsal) loseAndRestore(delay time.Duration) (restored bool) {
	patience := chosenScale().patience
	r.eachApplication("goes on", func(t testing.TB, a application) { a.feed(t) })
	var point time.Time
	lost := r.step("all disks are destroyed after a recovery point", func(t testing.TB) {
		fed := time.Now()
		r.awaitPoint(t, patience, fed)
		time.Sleep(delay)
		point = r.awaitPoint(t, patience, fed)
		r.cluster.killAll(t)
		r.eachApplication("is killed", func(_ testing.TB, a application) { a.kill() })
		testkit.Must(t, os.RemoveAll(r.cluster.disks()))
	})
	if !lost {
		return false
	}
	restored = r.step("the cluster is restored from the bucket", func(t testing.TB) {
		r.cluster.release = currentRelease(t, "--set", "recovery.restore.enabled=true", "--set", "storage.replicas=3",
			"--set-string", "recovery.restore.at="+point.UTC().Format(time.RFC3339Nano))
		r.start(t, "preview-restore", r.cluster.command(t, pod{controller, 0}, "preview-restore"), nil).awaitSuccess(t)
		r.cluster.install(t)
	})
	if !restored {
		return false
	}
	r.eachApplication("starts after the restore", func(t testing.TB, a application) {
		a.rewind(t, point)
		a.launch(t)
		a.feed(t)
	})
	r.step("the restore is confirmed, and points go on", func(t testing.TB) {
		r.awaitRecovery(t, patience, "the lost cluster's silence", func(s report.RecoveryState) bool { return s.IsOld(s.SilenceSeconds) })
		confirmed := time.Now()
		r.operator.run(t, "recovery confirm --execute")
		r.awaitPoint(t, patience, confirmed)
	})
	r.judge(exactAfterRestore)
	if chosen(historyName) {
		r.check(historyName+exactAfterRestore, r.readHistory)
	}
	r.check("tenants and ACLs hold after the restore", r.checkIsolation)
	return true
}
