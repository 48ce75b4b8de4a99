package report

import (
	"slices"
	"testing"
)

func TestANodeIsSlowIfMostOfItsLeadersSaySo(t *testing.T) {
	slow := func(leader, follower int32) AckWait {
		return AckWait{Leader: leader, Follower: follower, Appends: 1, SlowSeconds: 30}
	}
	quick := func(leader, follower int32) AckWait { return AckWait{Leader: leader, Follower: follower, Appends: 1} }
	for name, c := range map[string]struct {
		waits []AckWait
		want  []int32
	}{
		"all agree":               {[]AckWait{slow(1, 3), slow(2, 3), quick(1, 2)}, []int32{3}},
		"one bad path":            {[]AckWait{slow(1, 3), quick(2, 3)}, nil},
		"the slow one blames too": {[]AckWait{slow(1, 3), slow(2, 3), slow(3, 1)}, []int32{3}},
		"two blame each other":    {[]AckWait{slow(1, 2), slow(2, 1)}, nil},
	} {
		if got := SlowNodes(c.waits); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
