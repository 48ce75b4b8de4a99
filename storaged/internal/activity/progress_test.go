package activity

import (
	"testing"
	"time"
)

func TestProgress(t *testing.T) {
	// Each letter is a minute in which a follower copies, waits for its turn, truncates, does so for a new leader, or does nothing.
	for minutes, want := range map[string]int{
		"cccccc": 0, "cwwwww": 0, "cc....": 4, "....c": 0, "ww..": 2,
		"tccccctc": 0, "tttt": 4, "ctctctcc": 3, "twtwtww": 3, "LcLcLcLc": 0, "tttLc": 0, "tttccccccccccc": 0,
	} {
		now := time.Unix(1000, 0)
		at := position{logEnd: 500}
		p := progress{}.next(now, at)
		for _, event := range minutes {
			at.awaitsTurn = event == 'w'
			switch event {
			case 'c':
				at.logEnd++
			case 't':
				at = position{leaderEpoch: at.leaderEpoch, truncations: at.truncations + 1}
			case 'L':
				at = position{leaderEpoch: at.leaderEpoch + 1, truncations: at.truncations + 1}
			}
			now = now.Add(time.Minute)
			p = p.next(now, at)
		}
		if got := p.stalledFor(); got != time.Duration(want)*time.Minute {
			t.Errorf("%s: stalled for %v, want %d minutes", minutes, got, want)
		}
	}
}
