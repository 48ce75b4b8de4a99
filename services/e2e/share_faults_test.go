package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
)

// longerFault outlasts the sessions of quickFencing.
const longerFault = 5 * time.Second

// TestShareFaults kills, pauses and cuts off every service in turn, and kills and freezes consumers, under a share group's load.
// Fifteen rounds cover every kind; FAULTS.md has the table.
func TestShareFaults(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Properties: quickShares(testkit.QuickFencing(), map[string]string{"replica.lag.time.max.ms": "3000"})})
	network := testkit.Intercept(t, p)
	random := rand.New(rand.NewPCG(uint64(testkit.NumberFromEnv(t, "CHANCERY_E2E_SEED", 1)), 0))
	l := startQueueLoad(t, clusterShape{p.Bootstrap, 3}, "jobs")
	for range 4 {
		l.startWorker()
	}
	l.awaitProgress("the start")

	type fault struct {
		service, name string
		do, undo      func(process string)
	}
	die := func(frozen bool) func(string) {
		return func(string) {
			select {
			case l.deaths <- frozen:
			case <-time.After(testkit.RecoveryTime):
				t.Fatal("no consumer received records")
			}
		}
	}
	faults := []fault{{"consumer", "killed", die(false), func(string) {}}}
	for _, f := range []fault{{"", "killed", p.Kill, p.Restart}, {"", "paused", p.Pause, p.Resume}, {"", "cut off", network.Cut, network.Mend}} {
		for _, f.service = range []string{"coordinator", "storage", "gateway", "controller"} {
			faults = append(faults, f)
		}
	}
	faults = append(faults, fault{"storage", "stopped", p.Stop, p.Restart}, fault{"consumer", "frozen", die(true), func(string) {}})

	for round := range testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 4) {
		f := faults[round%len(faults)]
		instance := 1 + random.Int32N(2)
		switch f.service {
		case "storage":
			instance = 1 + random.Int32N(3)
		case "controller":
			instance = testkit.ActiveController(t.Context(), t, p.Bootstrap) - testkit.ControllerIDs
		}
		process := fmt.Sprintf("%s-%d", f.service, instance)
		began := time.Now()
		f.do(process)
		if f.name == "paused" || f.name == "cut off" {
			time.Sleep(time.Duration(random.Int64N(int64(longerFault))) + aMoment) // shorter or longer than sessions and locks
		} else {
			l.awaitProgress(process + " was " + f.name)
		}
		f.undo(process)
		testkit.AwaitInSync(t, l.adm, l.name)
		l.awaitProgress(process + " was " + f.name + " and came back")
		t.Logf("round %d: %s %s, %s", round+1, process, f.name, time.Since(began).Round(time.Millisecond))
	}
	for violation, records := range l.finish() {
		t.Errorf("%s: %d records, want none; for example %v", violation, len(records), records[:min(3, len(records))])
	}
}

// TestShareCheckerFindsPlantedFaults has a real cluster skip records and exceed the delivery limit that the checker knows.
func TestShareCheckerFindsPlantedFaults(t *testing.T) {
	slots.Parallel(t)
	bootstrap := []string{testkit.StartAll(t, testkit.AllOptions{Properties: quickShares()}).Bootstrap}
	l := startQueueLoad(t, clusterShape{bootstrap, 1}, "planted")
	tiered.AwaitOffset(t, bootstrap, l.name, 0, tiered.Latest, 7)
	resetShareGroup(t, l.adm, l.name, l.name, 7)
	configureGroup(t, bootstrap, l.name, "share.delivery.count.limit=10")
	l.startWorker()
	awaitWithin(t, "a delivery beyond the limit", func(context.Context) (bool, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, j := range l.jobs {
			if len(j.deliveries) > queueLimit {
				return true, nil
			}
		}
		return false, nil
	})
	if found := l.finish(); len(found[jobLost]) != 7 || len(found[jobBeyondLimit]) == 0 {
		t.Errorf("found %v, want 7 lost records and some beyond the limit", found)
	}
}
