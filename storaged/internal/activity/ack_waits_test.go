package activity

import "testing"

func TestAFollowerIsSlowOnlyBeyondItsDistanceAndItsPeers(t *testing.T) {
	mean := func(ms int64) waitTotals { return waitTotals{appends: 10, microseconds: 10_000 * ms} }
	for name, c := range map[string]struct {
		totals      map[int32]waitTotals
		roundTripMs float64
		want        bool
	}{
		"it stalls":            {map[int32]waitTotals{2: mean(2), 3: mean(170)}, 1, true},
		"it is always last":    {map[int32]waitTotals{2: {}, 3: mean(300)}, 1, true},
		"two of three stall":   {map[int32]waitTotals{2: mean(2), 3: mean(170), 4: mean(170)}, 1, true},
		"it is far away":       {map[int32]waitTotals{2: mean(2), 3: mean(300)}, 150, false},
		"all are late":         {map[int32]waitTotals{2: mean(250), 3: mean(300)}, 1, false},
		"nobody would notice":  {map[int32]waitTotals{2: mean(1), 3: mean(20)}, 1, false},
		"nothing was appended": {map[int32]waitTotals{3: {}}, 0, false},
	} {
		if got := wasSlow(3, nil, c.totals, c.roundTripMs); got != c.want {
			t.Errorf("%s: got slow=%t, want %t", name, got, c.want)
		}
	}
}
