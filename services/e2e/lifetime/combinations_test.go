package lifetime

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// combination is an action with one trait that its cluster, its link or its topic had at that moment. It has taken effect if the
// step was not skipped, and a check has passed after it.
type combination struct{ action, trait string }

// The traits that no step names.
const (
	plain             = "plain"
	onceCompacted     = "once-compacted"
	compactedFirst    = "compacted-then-tiered"
	compactedRemotely = "compacted-and-tiered"
)

// combinations is a set. As text, each line has an action and its traits.
type combinations map[combination]bool

func (c combinations) add(action string, traits []string) {
	for _, trait := range traits {
		c[combination{action, trait}] = true
	}
}

func (c combinations) without(others combinations) combinations {
	rest := maps.Clone(c)
	maps.DeleteFunc(rest, func(one combination, _ bool) bool { return others[one] })
	return rest
}

func (c combinations) String() string {
	traits := map[string][]string{}
	for one := range c {
		traits[one.action] = append(traits[one.action], one.trait)
	}
	var text strings.Builder
	for _, action := range slices.Sorted(maps.Keys(traits)) {
		slices.Sort(traits[action])
		fmt.Fprintf(&text, "%-20s %s\n", action, strings.Join(traits[action], " "))
	}
	return text.String()
}

// fixedForecast returns what the fixed lives would have if no step were skipped.
func fixedForecast(t *testing.T) combinations {
	c := readPlan(t, fixedSteps).forecast()
	maps.Copy(c, readPlan(t, wholeTenantsSteps).forecast())
	maps.Copy(c, readPlan(t, remoteCompactionSteps).forecast())
	for _, seed := range fixedSeeds() {
		maps.Copy(c, draw(seed, exclusions()).forecast())
	}
	return c
}

// withoutEffectFile has the part of that forecast which did not take effect when the lives were played.
const withoutEffectFile = "without_effect.txt"

func withoutEffect(t *testing.T) combinations {
	text, err := os.ReadFile(withoutEffectFile)
	if err != nil {
		t.Fatal(err)
	}
	c := combinations{}
	for line := range strings.Lines(string(text)) {
		action, traits, _ := strings.Cut(line, " ")
		c.add(action, strings.Fields(traits))
	}
	return c
}

// topicState says which traits a topic has at one moment.
type topicState map[string]bool

func stateOf(traits []string) topicState {
	s := topicState{}
	for _, trait := range traits {
		s[trait] = true
	}
	return s
}

func (s topicState) traits() (traits []string) {
	s = maps.Clone(s)
	s[plain] = !s[compacted] && !s[onceCompacted] && !s[tiered]
	s[onceCompacted] = s[onceCompacted] && !s[compacted]
	s[compactedFirst] = s[onceCompacted] && s[tiered]
	s[compactedRemotely] = s[compacted] && s[tiered]
	s[remoteOnly] = s[remoteOnly] && s[tiered]
	for trait, has := range s {
		if has {
			traits = append(traits, trait)
		}
	}
	return traits
}

// traitsNow returns the traits that an action on a topic meets.
func (l *life) traitsNow(t *topic) []string {
	p := t.policy()
	s := topicState{
		compacted: p.compact, onceCompacted: t.wasCompacted, expiring: p.retention > 0, sizeBound: p.retentionBytes > 0,
		tiered: t.tieredAt[l.primary.name], remoteOnly: t.has(remoteOnly) && t.createdAt == l.primary,
		relayed: t.relayedAt[l.primary.name], oneReplica: t.has(oneReplica),
	}
	traits := slices.Concat(l.traits, s.traits())
	if l.link == nil {
		return slices.DeleteFunc(traits, func(trait string) bool { return trait == mirrored })
	}
	return append(traits, l.link.traits...)
}

// forecast returns the combinations that a plan would have if no step were skipped.
func (p plan) forecast() combinations {
	c := combinations{}
	ofClusters := []string(nil)
	created := map[string][]string{}
	topics := map[string]topicState{}
	for _, s := range p {
		switch s[0] {
		case "check":
		case "cluster", "link":
			ofClusters = append(ofClusters, s[1:]...)
		case "create":
			created[s[1]] = s[2:]
			topics[s[1]] = stateOf(s[2:])
		default:
			c.add(s[0], slices.Concat(ofClusters, topics[s[1]].traits()))
			topics[s[1]].follow(s[0])
			if s[0] == "recreate" {
				topics[s[1]] = stateOf(created[s[1]])
			}
		}
	}
	return c
}

// follow applies an action that switches a trait.
func (s topicState) follow(action string) {
	switch action {
	case "switch-compaction":
		s[onceCompacted] = s[onceCompacted] || s[compacted]
		s[compacted] = !s[compacted] && (!s[tiered] || s[remoteOnly])
	case "switch-tiering":
		if s[compacted] {
			s[tiered] = s[remoteOnly]
		} else {
			s[tiered] = !s[tiered]
		}
	case "switch-retention":
		s[expiring] = !s[expiring]
	case "switch-size-bound":
		s[sizeBound] = !s[sizeBound]
	}
}

// candidates is the number of seeds among which each new life is chosen.
const candidates = 200

// coverage collects what the lives of a run have played. It is safe for concurrent use.
type coverage struct {
	// ofFixed is what the fixed lives have.
	ofFixed combinations

	mu sync.Mutex
	// planned has the forecasts of the lives that were chosen. Choices depend only on that, so that a first seed repeats them.
	planned, effective, skipped combinations
}

func newCoverage(ofFixed combinations) *coverage {
	return &coverage{ofFixed: ofFixed, planned: combinations{}, effective: combinations{}, skipped: combinations{}}
}

// choose returns the candidate from a seed on with the most combinations that neither the fixed lives nor earlier choices have.
func (c *coverage) choose(first uint64, excluded []exclusion) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	best := first
	most := combinations{}
	for i := range uint64(candidates) {
		added := draw(first+i, excluded).forecast().without(c.ofFixed).without(c.planned)
		if len(added) > len(most) {
			best = first + i
			most = added
		}
	}
	maps.Copy(c.planned, most)
	return best
}

func (c *coverage) add(l *life) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.effective, l.effective)
	maps.Copy(c.skipped, l.unfit)
}

func (c *coverage) report(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.Logf("%d combinations of an action and a trait took effect:\n%v", len(c.effective), c.effective)
	added := c.effective.without(c.ofFixed)
	t.Logf("%d of them are not expected of the fixed lives:\n%v", len(added), added)
	skipped := c.skipped.without(c.effective)
	t.Logf("%d more were drawn, but always skipped:\n%v", len(skipped), skipped)
}

func TestForecastFollowsATopicsTraits(t *testing.T) {
	p, err := parsePlan(`cluster quorum
		create a compacted remote-only
		elect a 0
		switch-compaction a 0
		switch-tiering a 0
		drain a 0
		recreate a 0
		trim a 0
		check`)
	if err != nil {
		t.Fatal(err)
	}
	want := `drain                compacted-then-tiered once-compacted quorum remote-only tiered
elect                compacted quorum
recreate             compacted-then-tiered once-compacted quorum remote-only tiered
switch-compaction    compacted quorum
switch-tiering       once-compacted quorum
trim                 compacted quorum
`
	if got := p.forecast().String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestChosenLivesHaveWhatTheFixedOnesLack(t *testing.T) {
	all := combinations{}
	for seed := range uint64(candidates) {
		maps.Copy(all, draw(seed, nil).forecast())
	}
	lacking := combinations{{"drain", archive}: true, {"write", compactedFirst}: true}
	c := newCoverage(all.without(lacking))
	for range len(lacking) {
		lacking = lacking.without(draw(c.choose(0, nil), nil).forecast())
	}
	if len(lacking) > 0 {
		t.Errorf("no chosen life has\n%v", lacking)
	}
}

func TestCombinationsWithoutEffectAreOfTheFixedLives(t *testing.T) {
	if stale := withoutEffect(t).without(fixedForecast(t)); len(stale) > 0 {
		t.Errorf("no fixed life has these combinations of %s; run CHANCERY_UPDATE=1 make lifetime:\n%v", withoutEffectFile, stale)
	}
}
