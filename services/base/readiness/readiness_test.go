package readiness

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
)

func TestCodesDecideAndNotWords(t *testing.T) {
	misleading := errors.New("the object store is fine; run controllerd join")
	for name, c := range map[string]struct {
		problems error
		want     []Code
	}{
		"no problem":     {},
		"only words":     {problems: misleading},
		"a wrapped code": {problems: fmt.Errorf("controllerd: %w", FormerVoter.Mark(misleading)), want: []Code{FormerVoter}},
		"two codes":      {problems: errors.Join(LacksStore.Mark(misleading), Candidate.Mark(misleading)), want: []Code{Candidate, LacksStore}},
	} {
		h := http.Header{}
		Write(h, c.problems)
		if got := Read(h, fmt.Sprint(c.problems)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	if got := Candidate.Mark(misleading).Error(); got != misleading.Error() {
		t.Errorf("got the text %q, want %q", got, misleading)
	}
}

func TestThePagesOfTheLastReleaseAreRead(t *testing.T) {
	for page, want := range map[string][]Code{
		"ok": nil,
		"ok\nwarning: tiering instance 1 cannot reach the object store":                               {LacksStore},
		"this controller is not a voter; add it with 'chancery controllerd join --admin HOST:PORT'":   {Candidate},
		"replace the voter with 'chancery controllerd join --replace --admin HOST:PORT' (its admin.)": {FormerVoter},
	} {
		if got := Read(http.Header{}, page); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", page, got, want)
		}
	}
}
