package throttle

import (
	"context"
	"testing"
)

// Otherwise consumers that start together are refused together, and then each take a whole batch at the same moment.
func TestARefusedFirstFetchTakesTurnsAgain(t *testing.T) {
	m, now, _ := newManager("cluster")
	fetch := Arrival{Fetch: true}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	first, turn := m.Bind(nil, Identity{User: "u"}).AwaitTurn(over, fetch)
	if turn != AtOnce {
		t.Fatalf("got turn %d for the only fetch, want it to run at once", turn)
	}
	first.Charge(*now, Fetched, 10_000)
	second, turn := m.Bind(nil, Identity{User: "u"}).AwaitTurn(over, fetch)
	if turn != Refused {
		t.Fatalf("got turn %d behind ten seconds' worth, want a refusal", turn)
	}
	if !second.TakesTurns(fetch) {
		t.Error("the fetch after a refused one takes no turn, although its size is still unknown")
	}
	if second.Charge(*now, Fetched, 10); second.TakesTurns(fetch) {
		t.Error("the fetch after a small response takes a turn")
	}
}
