package rehearsal

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// application is a tenant's program together with its input.
type application interface {
	// launch starts the program without any local state.
	launch(t testing.TB)
	// feed starts the input, and returns when the program works on it.
	feed(t testing.TB)
	// results are judged in their order.
	results() []result
	// kill ends the program and the input at once.
	kill()
	// rewind tells it that the cluster has gone back to a recovery point, and may lack the input that was acknowledged later.
	rewind(t testing.TB, point time.Time)
}

// result is something that an application must get exactly right.
type result struct {
	name     string
	progress *progress
	// settle stops the input, waits until the result agrees with it, and says how much it has compared.
	settle func(testing.TB) string
}

func allApplications() map[string]func(testing.TB, *rehearsal) application {
	return map[string]func(testing.TB, *rehearsal) application{
		"streams": newStreams, "debezium": newDebezium, "queue": newQueue, "archive": newArchive,
		"kafka-go": newKafkaGo, "librdkafka": newAsyncCommits,
	}
}

type rehearsal struct {
	machine
	t                 *testing.T
	began             time.Time
	cluster           *kubernetes
	operator          login
	shop, bank, media tenant
	disturbances      disturbances

	mu sync.Mutex
	// applications are those that still take part, and results those of all that were set up.
	applications map[string]application
	results      []result
	outcomes     []outcome
}

func TestRehearsal(t *testing.T) {
	if *toolsFlag == "" {
		t.Skip("run make rehearsal")
	}
	checkOptions(t)
	checkDisk(t, *dataFlag)
	logs, err := os.MkdirTemp("", "chancery-rehearsal-")
	testkit.Must(t, err)
	r := &rehearsal{machine: machine{data: *dataFlag, logs: logs}, t: t, began: time.Now(), applications: map[string]application{}}
	r.say("the logs are in %s", logs)
	r.cluster = newKubernetes(t, r.machine)
	defer r.conclude()

	if !r.step("the cluster and its tenants are set up", r.setUp) {
		return
	}
	if chosen(historyName) && !r.step("a topic gets a long history", r.ageHistory) {
		return
	}
	r.eachApplication("starts", func(t testing.TB, a application) {
		a.launch(t)
		a.feed(t)
	})
	if !chosen(upgradeEvent) {
		r.step(tierTablesStep, r.tierTables)
	}
	r.playEvents()
	r.judge(exact)
	var tables sync.WaitGroup
	r.checkTables(&tables)
	if chosen(historyName) {
		r.check(historyName+exact, r.readHistory)
	}
	r.check("tenants and ACLs hold", r.checkIsolation)
	r.check("each broker has a port of its own", r.checkPorts)
	if q, runs := running[*queue](r); runs && chosen("calm") {
		r.check(repeatsCheck, q.checkRepeats)
	}
	if a, runs := running[*archive](r); runs {
		r.check("the archive's beginning is only in the store", a.checkTiered)
		r.check(smallReaderCheck, a.checkSmallReader)
	}
	tables.Wait()
	if chosen("restore") {
		r.playRestores()
	}
}

func (r *rehearsal) setUp(t testing.TB) {
	if chosen(upgradeEvent) {
		r.cluster.release = earlierRelease(t, r.machine)
	} else {
		r.cluster.release = currentRelease(t)
	}
	r.cluster.install(t)
	r.operator = r.cluster.login(t, operator, operatorPort)
	if !chosen(upgradeEvent) {
		r.tierByDefault(t)
	}
	r.shop = r.createTenant(t, "shop")
	r.bank = r.createTenant(t, "bank")
	r.media = r.createTenant(t, "media")
	together(t, slices.Collect(maps.Keys(allApplications())), func(t testing.TB, name string) {
		if !chosen(name) {
			return
		}
		a := allApplications()[name](t, r)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.applications[name] = a
		r.results = append(r.results, a.results()...)
	})
}

func (r *rehearsal) playEvents() {
	for _, result := range r.results {
		result.progress.setTiming(true)
		defer result.progress.setTiming(false)
	}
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
	if a, runs := running[*archive](r); runs {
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

// judge checks all results of the applications.
func (r *rehearsal) judge(claim string) {
	first := len(r.outcomes)
	r.eachApplication("is judged", func(_ testing.TB, a application) {
		for _, result := range a.results() {
			r.check(result.name+claim, result.settle)
		}
	})
	slices.SortFunc(r.outcomes[first:], func(a, b outcome) int { return strings.Compare(a.check, b.check) })
}

// eachApplication does something with all applications at once. One that fails gets a row in the verdict, and takes no further part.
func (r *rehearsal) eachApplication(what string, run func(testing.TB, application)) {
	var all sync.WaitGroup
	for name, a := range maps.Clone(r.applications) {
		all.Go(func() {
			err := try(r.t, func(t testing.TB) { run(t, a) })
			if err == nil {
				return
			}
			r.record(outcome{check: name + " " + what, err: err})
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.applications, name)
		})
	}
	all.Wait()
}

// running returns the application of a type, if it takes part.
func running[A application](r *rehearsal) (found A, runs bool) {
	for _, candidate := range r.applications {
		if a, is := candidate.(A); is {
			return a, true
		}
	}
	return found, false
}

// check adds a row to the verdict, with the function's summary or its failure.
func (r *rehearsal) check(name string, run func(testing.TB) string) (passed bool) {
	o := outcome{check: name}
	o.err = try(r.t, func(t testing.TB) { o.summary = run(t) })
	r.record(o)
	return o.err == nil
}

// step is a check whose summary is the time that it took.
func (r *rehearsal) step(name string, run func(testing.TB)) (passed bool) {
	r.say("%s ...", name)
	began := time.Now()
	return r.check(name, func(t testing.TB) string {
		run(t)
		return time.Since(began).Round(time.Second).String()
	})
}

func (r *rehearsal) record(o outcome) {
	r.say("%s: %s", o.check, o.details())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes = append(r.outcomes, o)
}

// say prints a line with the time of day, by which it can be found in the logs.
func (r *rehearsal) say(format string, args ...any) {
	fmt.Println(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// conclude prints the verdict, and keeps it with the logs.
func (r *rehearsal) conclude() {
	r.cluster.killAll(r.t)
	r.record(outcome{check: "no service has ended unasked", err: errors.Join(r.cluster.crashes...)})
	table, passed := verdict(r.outcomes, expectedFailures())
	text := fmt.Sprintf("\nThe %s rehearsal with seed %d took %s. Its logs are in %s.\n\n%s\n%s",
		chosenScale().name, *seedFlag, time.Since(r.began).Round(time.Second), r.logs, table, r.figures())
	if *skipFlag != "" {
		text += "\nIt has left out: " + *skipFlag + "\n"
	}
	fmt.Println(text)
	testkit.Must(r.t, os.WriteFile(filepath.Join(r.logs, "verdict.txt"), []byte(text), 0o644))
	if !passed {
		r.t.Error("the rehearsal has failed: see the rows in capitals")
	}
}

func (r *rehearsal) figures() string {
	var rows []string
	for _, result := range r.results {
		rows = append(rows, fmt.Sprintf("longest pause\t%s\t%s", result.name, result.progress))
	}
	for service, peak := range r.cluster.peaks {
		rows = append(rows, fmt.Sprintf("peak memory\t%s\t%d MiB", service, peak>>20))
	}
	slices.Sort(rows)
	return align(append(rows, fmt.Sprintf("traffic\tobject store\t%s", r.cluster.store)))
}
