package partition

import (
	"slices"
	"testing"
	"time"
)

func TestProgressOfAnIdleFollowerUsesItsLastContact(t *testing.T) {
	written := time.Unix(100, 0)
	contact := time.Unix(500, 0)
	p := New(&Config{LastContact: func(int32) time.Time { return contact }}, 0, 7, 7)
	p.role = Leading
	p.followers = []follower{{id: 2, known: true, logEnd: 7, lastFetch: written, caughtUp: written}}
	want := []Progress{{Follower: 2, LogEnd: 7, LastFetch: contact, CaughtUp: contact}}
	if got := slices.Collect(p.Progress); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
