package marker

import (
	"fmt"
	"testing"
	"time"
)

func TestSearches(t *testing.T) {
	now := time.Unix(1, 0)
	for name, c := range map[string]struct {
		searches            []State
		want                State
		expires, allowsMark bool
	}{
		"nothing to look for":      {[]State{Unknown}, Unknown, true, true},
		"found":                    {[]State{Found}, Found, false, true},
		"under a former prefix":    {[]State{FoundElsewhere}, FoundElsewhere, false, true},
		"gone, but claimed":        {[]State{Wrong, Unmarked}, Unmarked, false, true},
		"refused":                  {[]State{Untold}, Untold, true, false},
		"wrong, and then refused":  {[]State{Wrong, Untold}, Wrong, true, false},
		"wrong, and shards moved":  {[]State{Wrong, Unknown}, Wrong, true, false},
		"wrong, and then put back": {[]State{Wrong, Found}, Found, false, true},
	} {
		var m Machine
		for _, state := range c.searches {
			m = m.Searched("a", Search{State: state}, now)
		}
		got := fmt.Sprint(m.State, m.MustSearch("a", now), m.MustSearch("a", now.Add(Retry)), m.MustSearch("b", now), m.MayMarkFirst())
		if want := fmt.Sprint(c.want, c.want == Unknown, c.expires, true, c.allowsMark); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
		if got := m.Doubted(); got.MustSearch("a", now) == (c.want == Wrong) {
			t.Errorf("%s: got %+v after a doubt, want a new search unless the store is wrong", name, got)
		}
	}
}
