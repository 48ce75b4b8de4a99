package lifetime

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A plan is a life as text, with one step in each line:
//
//	cluster TRAIT...         starts the clusters, with the pipeline and the topic that keeps everything
//	create TOPIC TRAIT...    creates a topic
//	link TRAIT...            links the standby to the primary
//	ACTION TOPIC NUMBER      is a row of the table
//	check                    heals all faults, and compares the clusters with the model
type plan []step

type step []string

func (p plan) String() string {
	var text strings.Builder
	for _, s := range p {
		fmt.Fprintln(&text, strings.Join(s, " "))
	}
	return text.String()
}

func findAction(name string) (action, bool) {
	all := actions()
	i := slices.IndexFunc(all, func(a action) bool { return a.name == name })
	if i < 0 {
		return action{}, false
	}
	return all[i], true
}

// parsePlan takes indented lines, as a failure prints them, and comments after #.
func parsePlan(text string) (p plan, err error) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		s := step(strings.Fields(line))
		if len(s) == 0 {
			continue
		}
		if err := s.validate(len(p) == 0); err != nil {
			return nil, fmt.Errorf("line %d, %q: %w", i+1, strings.TrimSpace(line), err)
		}
		p = append(p, s)
	}
	if len(p) == 0 || p[len(p)-1][0] != "check" {
		return nil, fmt.Errorf("the last of the %d steps must be check", len(p))
	}
	return p, nil
}

func (s step) validate(first bool) error {
	traits := func(given []string, known ...string) error {
		if i := slices.IndexFunc(given, func(trait string) bool { return !slices.Contains(known, trait) }); i >= 0 {
			return fmt.Errorf("%q is none of %q", given[i], known)
		}
		return nil
	}
	_, isAction := findAction(s[0])
	switch {
	case first != (s[0] == "cluster"):
		return fmt.Errorf("want cluster as the first step, and only there")
	case slices.Contains(s, wholeTenants) && (!slices.Contains(s, secure) || !slices.Contains(s, mirrored) || !slices.Contains(s, inTenant)):
		return fmt.Errorf("%s needs a cluster with %s, %s and %s", wholeTenants, secure, mirrored, inTenant)
	case first:
		return traits(s[1:], spareNode, quorum, inTenant, acksOne, mirrored, validated, recoverable, secure, consumerProtocol, trimming, pooled, wholeTenants, joined)
	case s[0] == "link":
		return traits(s[1:], fromEnd, archive, defaultReplicas)
	case s[0] == "check":
		return traits(s[1:])
	case s[0] != "create" && !isAction:
		return fmt.Errorf("the table has no action %q", s[0])
	case len(s) < 2 || !topicName.MatchString(s[1]):
		return fmt.Errorf("want a topic that matches %s", topicName)
	case s[1] == keptTopic:
		return fmt.Errorf("topic %s keeps everything, so no step may name it", keptTopic)
	case slices.Contains(s, compacted) && slices.Contains(s, tiered) && !slices.Contains(s, remoteOnly):
		return fmt.Errorf("a topic that is %s and %s must be %s", compacted, tiered, remoteOnly)
	case s[0] == "create":
		return traits(s[2:], compacted, tiered, remoteOnly, relayed, oneReplica, expiring, sizeBound)
	}
	if n, err := strconv.Atoi(s[len(s)-1]); err != nil || n < 0 || len(s) != 3 {
		return fmt.Errorf("want an action, a topic and a number from 0")
	}
	return nil
}

const phases = 3

// planner draws a life. It picks few features, so that those meet often.
type planner struct {
	random   *rand.Rand
	excluded []exclusion
	picked   []string
	topics   []step
	actions  map[class][]action
	plan     plan
}

func draw(seed uint64, excluded []exclusion) plan {
	p := &planner{random: rand.New(rand.NewPCG(seed, 0)), excluded: excluded, actions: map[class][]action{}}
	p.add(slices.Concat(step{"cluster"}, p.maybe(60, spareNode), p.maybe(15, quorum), p.maybe(20, inTenant), p.maybe(40, acksOne), p.maybe(35, mirrored)))
	for _, name := range []string{"a", "b"} {
		p.topics = append(p.topics, slices.Concat(step{"create", name}, p.topicTraits()))
	}
	for _, create := range p.topics {
		p.add(create)
		p.act("write", create[1])
	}
	if p.has(mirrored) {
		link := step{"link"}
		link = append(link, p.maybe(25, fromEnd)...)
		if len(link) == 1 {
			link = append(link, p.maybe(20, archive)...)
		}
		p.add(append(link, p.maybe(10, defaultReplicas)...))
	}
	p.pickActions(operation, 4)
	p.pickActions(client, 4)
	p.pickActions(fault, 4)
	for range phases {
		p.phase()
	}
	p.random = rand.New(rand.NewPCG(seed, 1))
	p.plan = p.withSchemas()
	p.random = rand.New(rand.NewPCG(seed, 2))
	p.plan = p.withRestores()
	// These come last, so that an exclusion of one changes no step.
	p.plan[0] = slices.Concat(p.plan[0], p.maybe(30, secure), p.maybe(50, consumerProtocol), p.maybe(100, trimming))
	p.random = rand.New(rand.NewPCG(seed, 3))
	p.plan = p.withMistakes()
	p.random = rand.New(rand.NewPCG(seed, 5)) // With this stream, no fixed life gets the fourth check.
	p.plan = p.withLateTiering().withPool(seed)
	p.plan = p.withRemoteCompaction(seed)
	return p.withWholeTenants(seed)
}

// withLateTiering may end a topic's compaction after the first phase, and tier it from then on. Single actions would hardly
// ever do that, because they must come in this order, with a check between them.
func (p *planner) withLateTiering() plan {
	create := slices.IndexFunc(p.plan, func(s step) bool { return s[0] == "create" && slices.Contains(s, compacted) })
	if create < 0 || p.has("switch-compaction") || p.random.IntN(4) > 0 || !p.pick("switch-compaction", "switch-tiering", tiered, remoteOnly) {
		return p.plan
	}
	topic := p.plan[create][1]
	p.plan[create] = append(p.plan[create], remoteOnly)
	at := 1 + slices.IndexFunc(p.plan, func(s step) bool { return s[0] == "check" })
	return slices.Insert(p.plan, at, step{"switch-compaction", topic, "0"}, step{"check"}, step{"switch-tiering", topic, "0"})
}

func (p *planner) add(s step) { p.plan = append(p.plan, s) }

func (p *planner) act(name, topic string) { p.add(step{name, topic, strconv.Itoa(p.random.IntN(60))}) }

func (p *planner) has(feature string) bool { return slices.Contains(p.picked, feature) }

// pick adds features to the life, unless that completes an excluded combination.
func (p *planner) pick(features ...string) bool {
	with := slices.Concat(p.picked, features)
	for _, e := range p.excluded {
		if !slices.ContainsFunc(e.of, func(feature string) bool { return !slices.Contains(with, feature) }) {
			return false
		}
	}
	p.picked = with
	return true
}

func (p *planner) maybe(percent int, trait string) []string {
	if p.random.IntN(100) < percent && p.pick(trait) {
		return []string{trait}
	}
	return nil
}

func (p *planner) topicTraits() []string {
	traits := p.maybe(35, compacted)
	if traits == nil {
		traits = p.maybe(65, tiered)
		if traits != nil {
			traits = append(traits, p.maybe(45, remoteOnly)...)
		}
	}
	return slices.Concat(traits, p.maybe(20, relayed), p.maybe(20, oneReplica), p.maybe(12, expiring), p.maybe(12, sizeBound))
}

// pickActions prefers the actions that need a trait, because fewer lives can have them.
func (p *planner) pickActions(c class, count int) {
	var candidates []action
	for _, a := range actions() {
		switch {
		case a.class != c || a.alone && p.has(mirrored):
		case a.needs == "":
			candidates = append(candidates, a)
		case p.has(a.needs):
			candidates = append(candidates, a, a, a)
		}
	}
	p.random.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	for _, a := range candidates {
		if len(p.actions[c]) < count && !p.has(a.name) && p.pick(a.name, a.gives) {
			p.actions[c] = append(p.actions[c], a)
		}
	}
}

// withTrait returns a topic that has a trait, preferably the given one. It returns that one also if none has the trait.
func (p *planner) withTrait(trait, preferred string) string {
	found := preferred
	for _, create := range p.topics {
		if slices.Contains(create[2:], trait) {
			found = create[1]
			if found == preferred {
				break
			}
		}
	}
	return found
}

// phase is mostly about one topic. Clients work and time passes between its faults and operations.
func (p *planner) phase() {
	focus := p.topics[p.random.IntN(len(p.topics))][1]
	topic := func() string {
		if p.random.IntN(5) == 0 {
			return p.topics[p.random.IntN(len(p.topics))][1]
		}
		return focus
	}
	events := []class{fault, operation, operation}
	if p.random.IntN(3) == 0 {
		events = []class{operation, fault, operation}
	}
	for _, c := range events {
		p.act("write", topic())
		for _, i := range p.random.Perm(len(p.actions[client])) {
			if p.random.IntN(2) == 0 {
				p.act(p.actions[client][i].name, topic())
			}
		}
		if p.random.IntN(5) < 2 {
			p.act("age", focus)
		}
		if picked := p.actions[c]; len(picked) > 0 {
			a := picked[p.random.IntN(len(picked))]
			p.act(a.name, p.withTrait(a.needs, topic()))
			if c == fault {
				p.overlap(a, topic())
			}
		}
	}
	p.add(step{"check"})
}

// overlap may add a second fault before the first has healed.
func (p *planner) overlap(first action, topic string) {
	for _, i := range p.random.Perm(len(p.actions[fault])) {
		if a := p.actions[fault][i]; a.overlaps && a.name != first.name && p.random.IntN(3) == 0 {
			p.act("write", topic)
			p.act(a.name, p.withTrait(a.needs, topic))
			return
		}
	}
}

// shorten removes as many steps as it can, in ever smaller runs, while the life still fails. The first and the last step stay.
func shorten(p plan, fails func(plan) bool) plan {
	for run := len(p) / 2; run > 0; run /= 2 {
		for at := len(p) - 1; at > 1; at -= run {
			if without := slices.Delete(slices.Clone(p), max(at-run, 1), at); fails(without) {
				p = without
			}
		}
	}
	return p
}

func TestSeedsGiveTheSameValidPlans(t *testing.T) {
	used := map[string]bool{}
	for seed := range uint64(300) {
		p := draw(seed, nil)
		parsed, err := parsePlan(p.String())
		if again := draw(seed, nil); err != nil || parsed.String() != again.String() {
			t.Fatalf("seed %d: got %v and\n%v\nwant\n%v", seed, err, parsed, again)
		}
		for _, s := range p {
			used[s[0]] = true
		}
	}
	for _, a := range actions() {
		if !used[a.name] {
			t.Errorf("no seed plays %s", a.name)
		}
	}
}

func TestExcludedCombinationsAreNotDrawn(t *testing.T) {
	words := map[string]bool{}
	for seed := range uint64(300) {
		for _, word := range strings.Fields(draw(seed, nil).String()) {
			words[word] = true
		}
		text := strings.Fields(draw(seed, []exclusion{{of: []string{compacted, "trim"}}}).String())
		if slices.Contains(text, "trim") && (slices.Contains(text, compacted) || slices.Contains(text, "switch-compaction")) {
			t.Fatalf("seed %d has both a trim and compaction", seed)
		}
	}
	for _, e := range exclusions() {
		for _, feature := range e.of {
			if !words[feature] {
				t.Errorf("the exclusion %q names %q, which is no trait or action", e.fault, feature)
			}
		}
	}
}

func TestMistakesInStepsAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"":                   "must be check",
		"cluster\nwrite a 1": "must be check",
		"check":              "want cluster as the first step",
		"cluster\nchek":      `the table has no action "chek"`,
		"cluster\ncreate a compacted tiered\ncheck": "must be remote-only",
		"cluster big\ncheck":                        `"big" is none of`,
		"cluster\n\nwirte a 1\ncheck":               `line 3, "wirte a 1": the table has no action`,
		"cluster\nwrite a -1\ncheck":                "a number from 0",
		"cluster\ntrim k 1\ncheck":                  "keeps everything",
		"cluster\ncreate orders\ncheck":             "want a topic that matches",
		"cluster\ncreate a compact\ncheck":          `"compact" is none of`,
	} {
		if _, err := parsePlan(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestSavedStepsAreValid(t *testing.T) {
	files, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		readPlan(t, filepath.Join("testdata", file.Name()))
	}
}

func TestShorteningKeepsOnlyTheCause(t *testing.T) {
	p := draw(1, nil)
	p = slices.Insert(p, 30, step{"cause", "2"})
	p = slices.Insert(p, 4, step{"cause", "1"})
	got := shorten(p, func(p plan) bool { return strings.Count(p.String(), "cause") == 2 })
	if want := (plan{p[0], {"cause", "1"}, {"cause", "2"}, {"check"}}); got.String() != want.String() {
		t.Errorf("got\n%vwant\n%v", got, want)
	}
}
