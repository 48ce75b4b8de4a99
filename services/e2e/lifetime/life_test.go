package lifetime

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/wait"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "the first seed")
	fixed        = flag.Bool("fixed", false, "play the fixed lives; with -short, the three that CI plays")
	seedCount    = flag.Uint64("seeds", 0, "how many seeds to play")
	duration     = flag.Duration("for", 0, "start new seeds for this long")
	preferNew    = flag.Bool("new", false, "choose the seeds that have most of the combinations that the fixed lives lack")
	atOnce       = flag.Int("at-once", 2, "how many lives to play at the same time")
	noExclusions = flag.Bool("no-exclusions", false, "also draw the combinations with known faults")
	withTrait    = flag.String("with", "", "play only the seeds whose cluster has this trait")
	stepsFile    = flag.String("steps", "", "play the steps in this file")
	shortening   = flag.Bool("shorten", false, "with -steps: remove steps for as long as the same rule is broken")
	patience     = flag.Duration("patience", time.Minute, "how long anything may take that needs no command")
	failuresDir  = flag.String("failures", filepath.Join(os.TempDir(), "chancery-lifetime"), "where the steps and logs of failed lives go")
)

// TestLifetime plays seeds. Without flags it plays none: see make lifetime.
func TestLifetime(t *testing.T) {
	if *stepsFile != "" {
		replay(t, *stepsFile)
		return
	}
	if *seedCount == 0 && *duration == 0 && !*fixed {
		t.Skip("run make lifetime")
	}
	if err := (step{"cluster", secure, mirrored, inTenant, *withTrait}).validate(true); err != nil && *withTrait != "" {
		t.Fatalf("WITH must be a trait of a cluster: %v", err)
	}
	excluded := exclusions()
	if *noExclusions {
		excluded = nil
	}
	total := newTotals(t)
	seeds := seedQueue{began: time.Now(), excluded: excluded, coverage: total.coverage}
	var played atomic.Uint64
	var players sync.WaitGroup
	for player := range *atOnce {
		players.Go(func() {
			if *fixed && player == 0 && *withTrait == "" {
				if !testing.Short() {
					play(t, "history", readPlan(t, fixedSteps), total)
					play(t, joined, readPlan(t, "testdata/joined.txt"), total)
					play(t, "mirrored-table", readPlan(t, "testdata/mirrored-table.txt"), total)
				}
				play(t, wholeTenants, readPlan(t, wholeTenantsSteps), total)
				play(t, compactedRemotely, readPlan(t, remoteCompactionSteps), total)
			}
			for {
				seed, ok := seeds.next()
				if !ok {
					return
				}
				if p := draw(seed, excluded); *withTrait == "" || slices.Contains(p[0], *withTrait) {
					played.Add(1)
					play(t, fmt.Sprint("seed-", seed), p, total)
				}
			}
		})
	}
	players.Wait()
	if played.Load() == 0 {
		t.Fatalf("none of these seeds has the trait %q; give more LIVES, or a time with FOR", *withTrait)
	}
	t.Logf("excuses in all lives:%v", total.excuses)
	total.coverage.report(t)
	if *fixed && !testing.Short() && *withTrait == "" && os.Getenv("CHANCERY_UPDATE") == "1" && !t.Failed() {
		missed := fixedForecast(t).without(total.coverage.effective)
		if err := os.WriteFile(withoutEffectFile, []byte(missed.String()), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// totals is what the lives of a run add up.
type totals struct {
	excuses  *tally
	coverage *coverage
}

func newTotals(t *testing.T) totals {
	ofFixed := fixedForecast(t).without(withoutEffect(t))
	return totals{newTally(nil), newCoverage(ofFixed)}
}

// seedQueue hands out the seeds that the flags ask for. It is safe for concurrent use.
type seedQueue struct {
	began    time.Time
	excluded []exclusion
	coverage *coverage

	mu    sync.Mutex
	taken uint64
}

func (q *seedQueue) next() (seed uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.taken
	q.taken++
	switch {
	case *fixed && n < uint64(len(fixedSeeds())) && (n == 0 || !testing.Short()):
		return fixedSeeds()[n], true
	case *fixed, n >= *seedCount && time.Since(q.began) >= *duration:
		return 0, false
	case *preferNew:
		return q.coverage.choose(*firstSeed+n*candidates, q.excluded), true
	}
	return *firstSeed + n, true
}

func readPlan(t *testing.T, path string) plan {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	p, err := parsePlan(string(text))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return p
}

func replay(t *testing.T, path string) {
	total := newTotals(t)
	played, broken := play(t, "replay", readPlan(t, path), total)
	total.coverage.report(t)
	if !*shortening || broken == "" {
		return
	}
	shortest := shorten(played, func(p plan) bool {
		_, rule := play(t, "shorter", p, total)
		return rule == broken
	})
	path = strings.TrimSuffix(path, ".txt") + "-short.txt"
	t.Errorf("%s after these %d steps, which are in %s:\n%v", broken, len(shortest), path, shortest)
	if err := os.WriteFile(path, []byte(shortest.String()), 0o644); err != nil {
		t.Error(err)
	}
}

// play plays a life as a subtest. If it fails, it returns the steps up to there and the broken rule.
func play(t *testing.T, name string, p plan, total totals) (played plan, broken string) {
	passed := t.Run(name, func(t *testing.T) {
		dir := filepath.Join(*failuresDir, filepath.Base(t.Name()))
		l := &life{
			t: t, logs: dir, topics: map[string]*topic{}, schemas: map[int32]*issued{}, refusedAt: map[string]bool{}, excuses: newTally(total.excuses),
			unchecked: combinations{}, effective: combinations{}, unfit: combinations{},
		}
		t.Cleanup(func() {
			total.coverage.add(l)
			t.Logf("excuses:%v", l.excuses)
			broken = l.broken
			if t.Failed() {
				if played[len(played)-1][0] != "check" {
					played = append(played, step{"check"})
				}
				path := filepath.Join(dir, "steps.txt")
				err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(path, []byte(played.String()), 0o644))
				t.Logf("the steps were:\n%vrepeat them with: make lifetime STEPS=%s, and add SHORTEN=1 to shorten them", played, path)
				if err != nil {
					t.Error(err)
				}
			}
		})
		for _, s := range p {
			played = append(played, s)
			l.step(s)
		}
	})
	if !passed && broken == "" {
		broken = ruleStuck
	}
	return played, broken
}

// life is a primary cluster, perhaps a standby, and the model of their topics.
type life struct {
	t *testing.T
	// logs is where the processes' logs go if the life fails, and broken is the rule that it has broken.
	logs, broken string
	traits       []string
	// random makes the records of a step. Each step has its own, so that leaving one out does not change the others.
	random *rand.Rand

	primary, standby *site
	link             *link
	pipeline         *pipeline
	excuses          *tally
	topics           map[string]*topic
	schemas          map[int32]*issued
	// refusedAt has the sites that were sent an invalid record, which diagnose then reports.
	refusedAt map[string]bool
	// ids numbers the records, topics and transactions.
	ids int
	// copyDestroyed is set from a fault that destroys one copy of something until the next check. A second one could take the last.
	copyDestroyed bool
	// faulted is set after the first fault.
	faulted bool
	// spoiledStore is set once objects have gone behind the back of a cluster, or of a drill's copy of it.
	spoiledStore bool
	// objectsPutBack is set once objects that were away have turned up again.
	objectsPutBack bool
	// skipped is set if the current step does nothing.
	skipped bool
	// The combinations of a step are unfit if it is skipped. Otherwise they are unchecked, and effective after the next check.
	unfit, unchecked, effective combinations
}

func (l *life) step(s step) {
	began := time.Now()
	l.skipped = false
	switch s[0] {
	case "cluster":
		l.traits = s[1:]
		l.primary = startSite(l, "east")
		if l.has(mirrored) {
			l.standby = startSite(l, "west")
		}
		l.create(keptTopic, nil)
		l.pipeline = startPipeline(l.primary)
	case "create":
		l.create(s[1], s[2:])
	case "link":
		l.createLink(s[1:])
	case "check":
		l.check()
		maps.Copy(l.effective, l.unchecked)
	default:
		l.act(s)
	}
	for _, site := range l.sites() {
		if l.has(pooled) {
			site.checkOtherPool()
		}
	}
	if l.skipped {
		l.excuses.add(excuseSkipped)
		l.t.Logf("skipped %v, whose topic, link or trait of the cluster is missing, or which does not fit the moment", s)
	} else {
		l.t.Logf("played %v at %s for %.1f s", s, began.Format(time.TimeOnly), time.Since(began).Seconds())
	}
}

func (l *life) act(s step) {
	a, _ := findAction(s[0])
	n, _ := strconv.Atoi(s[2])
	t := l.topics[s[1]]
	if l.skips(t == nil) {
		return
	}
	traits := l.traitsNow(t)
	l.perform(a, t, n)
	if l.skipped {
		l.unfit.add(a.name, traits)
	} else {
		l.unchecked.add(a.name, traits)
	}
}

func (l *life) perform(a action, t *topic, n int) {
	if l.skips(t.ruined || a.needs == mirrored && l.link == nil || a.class >= registry && a.needs != "" && !l.has(a.needs)) {
		return
	}
	needsReplicas := a.class == client || a.name == "write"
	if l.skips(needsReplicas && !l.primary.serves(t)) {
		return
	}
	l.random = rand.New(rand.NewPCG(uint64(n), 1))
	l.faulted = l.faulted || a.class == fault
	if a.class == fault || a.class == operation || a.class >= restore {
		l.write(l.topics[keptTopic], n)
	}
	a.run(l, t, n)
}

// skips returns its argument, and notes that the current step does nothing if that is true.
func (l *life) skips(unfit bool) bool {
	l.skipped = unfit
	return unfit
}

func (l *life) has(trait string) bool { return slices.Contains(l.traits, trait) }

func (l *life) nextID() int {
	l.ids++
	return l.ids
}

func (l *life) sites() []*site {
	if l.standby == nil {
		return []*site{l.primary}
	}
	return []*site{l.primary, l.standby}
}

// allTopics returns the topics in the order of their names.
func (l *life) allTopics() (topics []*topic) {
	for _, name := range slices.Sorted(maps.Keys(l.topics)) {
		topics = append(topics, l.topics[name])
	}
	return topics
}

func (l *life) fail(rule, format string, args ...any) {
	l.t.Helper()
	l.broken = rule
	l.t.Fatalf("%s: %s", rule, fmt.Sprintf(format, args...))
}

// must fails the life if something that a healthy cluster does has not worked.
func (l *life) must(what string, err error) {
	l.t.Helper()
	var v *violation
	if errors.As(err, &v) {
		l.fail(v.rule, "%s: %s", what, v.detail)
	} else if err != nil {
		l.fail(ruleStuck, "%s: %v", what, err)
	}
}

// context bounds one request or command.
func (l *life) context() context.Context {
	ctx, cancel := context.WithTimeout(l.t.Context(), *patience)
	l.t.Cleanup(cancel)
	return ctx
}

// await waits until check returns nil. The rule is broken if that does not happen.
func (l *life) await(rule, what string, check func() error) {
	l.t.Helper()
	l.broken = rule
	wait.Within(l.context(), l.t, fmt.Sprintf("%s (%s)", what, rule), func() (bool, error) {
		l.failIfAProcessExited()
		err := check()
		return err == nil, err
	})
	l.broken = ""
}
