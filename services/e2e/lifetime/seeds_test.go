package lifetime

import (
	"slices"
	"strings"
	"testing"
)

// fixedSeeds are the lives that CI plays. A change of the table or of the exclusions changes what they do.
func fixedSeeds() []uint64 { return []uint64{12, 35, 72, 119, 366, 381, 531, 536, 543} }

func TestFixedSeedsDrawEveryAction(t *testing.T) {
	var words []string
	for _, seed := range fixedSeeds() {
		words = append(words, strings.Fields(draw(seed, exclusions()).String())...)
	}
	for _, a := range actions() {
		excluded := slices.ContainsFunc(exclusions(), func(e exclusion) bool { return slices.Equal(e.of, []string{a.name}) })
		if !excluded && !slices.Contains(words, a.name) {
			t.Errorf("none of the fixed seeds draws %s; add or replace a seed", a.name)
		}
	}
}
