package rehearsal

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// onChart is the part in which the cluster has the Helm chart's settings.
type onChart struct {
	*rehearsal
	cluster *kubernetes
}

func playOnChart(base *rehearsal) {
	r := &onChart{base, newKubernetes(base.t, base.machine)}
	defer r.conclude()
	if !r.step("the cluster and its tenants are set up", r.setUp) {
		return
	}
	if chosen(historyName) && !r.step("a topic gets a long history", r.ageHistory) {
		return
	}
	r.startApplications()
	if !chosen(upgradeEvent) {
		r.step(tierTablesStep, r.tierTables)
	}
	r.playEvents()
	r.judge(exact)
	var tables sync.WaitGroup
	r.checkTables(&tables, "")
	if chosen(historyName) {
		r.check(historyName+exact, r.readHistory)
	}
	r.check("tenants and ACLs hold", r.checkIsolation)
	r.check("each broker has a port of its own", r.checkPorts)
	if q, runs := running[*queue](base); runs && chosen("calm") {
		r.check(repeatsCheck, q.checkRepeats)
	}
	if a, runs := running[*archive](base); runs {
		r.check(tieredCheck, a.checkTiered)
		r.check(smallReaderCheck, a.checkSmallReader)
	}
	tables.Wait()
	if chosen(restoreName) {
		r.playRestores(r)
	}
}

func (r *onChart) setUp(t testing.TB) {
	if chosen(upgradeEvent) {
		r.cluster.release = earlierRelease(t, r.machine)
	} else {
		r.cluster.release = currentRelease(t)
	}
	r.cluster.install(t)
	r.operator = r.cluster.entrance(t, operatorPort, registryPort).login(t, operator)
	r.tenants = r.cluster.entrance(t, tenantPort, tenantRegistryPort)
	if !chosen(upgradeEvent) {
		r.tierByDefault(t)
	}
	r.setUpApplications(t, chosenScale().archive)
}

func (r *onChart) playEvents() {
	defer r.timePauses()()
	r.disturbances.addSince(r.began)
	for _, e := range schedule(*seedFlag) {
		if !chosen(e.name) {
			continue
		}
		began := time.Now()
		r.step(e.title, func(t testing.TB) { e.run(r, t) })
		if !e.keepsLocks {
			r.disturbances.addSince(began)
		}
	}
	if chosen("calm") {
		r.step("connections age, and no service leaks goroutines", r.stayCalm)
	}
	if a, runs := running[*archive](r.rehearsal); runs {
		r.step("the archive reaches its size", a.awaitSize)
	}
	for _, e := range mistakes() {
		if chosen(e.name) {
			began := time.Now()
			r.step(e.title, func(t testing.TB) { e.run(r, t) })
			r.disturbances.addSince(began)
		}
	}
	if chosen("drain") {
		r.step("the drained node is removed", r.finishDrain)
	}
}

func (r *onChart) stopAll(t testing.TB) { r.cluster.killAll(t) }

func (r *onChart) loseDisks(t testing.TB) { testkit.Must(t, os.RemoveAll(r.cluster.disks())) }

func (r *onChart) restore(t testing.TB, point time.Time) {
	r.cluster.release = currentRelease(t, "--set", "recovery.restore.enabled=true", "--set", "storage.replicas=3",
		"--set-string", "recovery.restore.at="+point.UTC().Format(time.RFC3339Nano))
	r.start(t, "preview-restore", r.cluster.command(t, pod{controller, 0}, "preview-restore"), nil).awaitSuccess(t)
	r.cluster.install(t)
}

func (r *onChart) checkRestored() {
	if chosen(historyName) {
		r.check(historyName+exactAfterRestore, r.readHistory)
	}
}

func (r *onChart) conclude() {
	r.cluster.killAll(r.t)
	r.record(outcome{check: crashCheck, err: errors.Join(r.cluster.crashes...)})
	for service, peak := range r.cluster.peaks {
		r.figures = append(r.figures, fmt.Sprintf("peak memory\t%s\t%d MiB", service, peak>>20))
	}
	r.figures = append(r.figures, fmt.Sprintf("traffic\tobject store\t%s", r.cluster.store))
}
