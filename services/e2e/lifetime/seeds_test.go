package lifetime

import (
	"slices"
	"strings"
	"testing"
)

// fixedSeeds are the lives that make lifetime plays, the longest first. CI plays only the first. A change of the table or of the
// exclusions changes what they do.
func fixedSeeds() []uint64 { return []uint64{178, 2967, 539, 2085, 1598, 776, 1238} }

// fixedSteps is one more fixed life.
const fixedSteps = "testdata/history.txt"

func TestFixedSeedsDrawEveryAction(t *testing.T) {
	words := strings.Fields(readPlan(t, fixedSteps).String())
	for _, seed := range fixedSeeds() {
		words = append(words, strings.Fields(draw(seed, exclusions()).String())...)
	}
	for _, a := range actions() {
		excluded := slices.ContainsFunc(exclusions(), func(e exclusion) bool { return slices.Equal(e.of, []string{a.name}) })
		if !excluded && !slices.Contains(words, a.name) {
			t.Errorf("none of the fixed seeds draws %s; add or replace a seed", a.name)
		}
	}
	for _, trait := range []string{secure, consumerProtocol, trimming, inTenant, quorum, acksOne, remoteOnly, relayed, expiring, sizeBound} {
		if !slices.Contains(words, trait) {
			t.Errorf("none of the fixed seeds has the trait %s; add or replace a seed", trait)
		}
	}
}

// restoresCompacted reports whether a life aims a restore at a topic that has been compacted by then, at a moment that fits.
func (p plan) restoresCompacted(restore string) bool {
	if slices.Contains(p[0], mirrored) {
		return false
	}
	compacts := map[string]bool{}
	healed := false
	for _, s := range p {
		a, _ := findAction(s[0])
		switch {
		case s[0] == "create":
			compacts[s[1]] = slices.Contains(s, compacted) && !slices.Contains(s, expiring)
		case s[0] == "switch-compaction" || s[0] == "switch-retention" || s[0] == "recreate":
			compacts[s[1]] = false
		case s[0] == "check":
			healed = true
		case a.class == fault:
			healed = false
		case s[0] == restore && healed && compacts[s[1]]:
			return true
		}
	}
	return false
}

func TestFixedSeedsRestoreACompactedTopic(t *testing.T) {
	for _, restore := range []string{"restore-cluster", "restore-topic"} {
		if !slices.ContainsFunc(fixedSeeds(), func(seed uint64) bool { return draw(seed, exclusions()).restoresCompacted(restore) }) {
			t.Errorf("none of the fixed seeds plays %s on a compacted topic; add or replace a seed", restore)
		}
	}
}
