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
	"chancery.example/chancery.git/services/testkit/site"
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
	// rewind tells it that the cluster has gone back to a point in time, and may lack the input that was acknowledged later.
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

// rehearsal is what its parts have in common: the applications, and the checks of their results.
type rehearsal struct {
	machine
	t        *testing.T
	began    time.Time
	operator login
	// tenants is where their users log in.
	tenants           *entrance
	shop, bank, media tenant
	archiveSize       archiveSize
	disturbances      disturbances
	figures           []string

	mu sync.Mutex
	// applications are those that still take part, and results those of all that were set up.
	applications map[string]application
	results      []result
	outcomes     []outcome
}

// part is a way to run a cluster. Each gets new applications.
type part struct {
	name string
	play func(*rehearsal)
}

const deployPart = "deploy"

func parts() []part { return []part{{"chart", playOnChart}, {deployPart, playDeployed}} }

func TestRehearsal(t *testing.T) {
	if *toolsFlag == "" {
		t.Skip("run make rehearsal")
	}
	checkOptions(t)
	checkDisk(t, *dataFlag)
	if chosen(deployPart) {
		site.PrepareNamespaces(t)
	}
	logs, err := os.MkdirTemp("", "chancery-rehearsal-")
	testkit.Must(t, err)
	say("the logs are in %s", logs)
	began := time.Now()
	var tables string
	for _, p := range parts() {
		if chosen(p.name) {
			t.Run(p.name, func(t *testing.T) {
				r := newRehearsal(t, machine{data: filepath.Join(*dataFlag, p.name), logs: filepath.Join(logs, p.name)})
				defer func() { tables += fmt.Sprintf("\n== %s\n%s", p.name, r.verdict()) }()
				p.play(r)
			})
		}
	}
	text := fmt.Sprintf("\nThe %s rehearsal with seed %d took %s. Its logs are in %s.\n%s",
		chosenScale().name, *seedFlag, time.Since(began).Round(time.Second), logs, tables)
	if *skipFlag != "" {
		text += "\nIt has left out: " + *skipFlag + "\n"
	}
	fmt.Println(text)
	testkit.Must(t, os.WriteFile(filepath.Join(logs, "verdict.txt"), []byte(text), 0o644))
}

func newRehearsal(t *testing.T, m machine) *rehearsal {
	testkit.Must(t, errors.Join(os.Mkdir(m.data, 0o711), os.Mkdir(m.logs, 0o755)))
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(m.data)) })
	return &rehearsal{machine: m, t: t, began: time.Now(), applications: map[string]application{}}
}

// setUpApplications begins with their tenants.
func (r *rehearsal) setUpApplications(t testing.TB, size archiveSize) {
	r.archiveSize = size
	r.shop = r.createTenant(t, "shop", ownUsers)
	r.bank = r.createTenant(t, "bank", operatorsUsers)
	r.media = r.createTenant(t, "media", ownUsers)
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

func (r *rehearsal) startApplications() {
	r.eachApplication("starts", func(t testing.TB, a application) {
		a.launch(t)
		a.feed(t)
	})
}

func (r *rehearsal) feedApplications() {
	r.eachApplication("goes on", func(t testing.TB, a application) { a.feed(t) })
}

func (r *rehearsal) killApplications() {
	r.eachApplication("is killed", func(_ testing.TB, a application) { a.kill() })
}

// restartApplications is for a cluster that has all that was acknowledged until a time.
func (r *rehearsal) restartApplications(when string, point time.Time) {
	r.eachApplication("starts"+when, func(t testing.TB, a application) {
		a.rewind(t, point)
		a.launch(t)
		a.feed(t)
	})
}

// timePauses measures those of the results until stop is called.
func (r *rehearsal) timePauses() (stop func()) {
	timed := r.results
	for _, result := range timed {
		result.progress.setTiming(true)
	}
	return func() {
		for _, result := range timed {
			result.progress.setTiming(false)
		}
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
	say("%s ...", name)
	began := time.Now()
	return r.check(name, func(t testing.TB) string {
		run(t)
		return time.Since(began).Round(time.Second).String()
	})
}

func (r *rehearsal) record(o outcome) {
	say("%s: %s", o.check, o.details())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes = append(r.outcomes, o)
}

// say prints a line with the time of day, by which it can be found in the logs.
func say(format string, args ...any) {
	fmt.Println(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// verdict returns the tables of the checks and the figures, and fails the test unless each check has ended as it should.
func (r *rehearsal) verdict() string {
	table, passed := verdict(r.outcomes, expectedFailures())
	if !passed {
		r.t.Error("the rehearsal has failed: see the rows in capitals")
	}
	for _, result := range r.results {
		r.figures = append(r.figures, fmt.Sprintf("longest pause\t%s\t%s", result.name, result.progress))
	}
	slices.Sort(r.figures)
	return table + "\n" + align(r.figures)
}
