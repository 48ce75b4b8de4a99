package report

import (
	"maps"
	"slices"
)

const (
	// noticeableWaitMs is the least that a follower must add to appends before anybody is told.
	noticeableWaitMs = 50
	// roundTripsPerWait is what distance alone can cost an append: it may just miss a fetch, and a batch may need a second window.
	roundTripsPerWait = 4
)

// IsDueToDistance reports whether a wait is no more than a peer at that round trip causes when all is well.
func IsDueToDistance(waitMs, roundTripMs float64) bool {
	return waitMs < noticeableWaitMs+roundTripsPerWait*roundTripMs
}

// SlowNodes returns the nodes that most of their leaders find slow, in order. A node that stalls may blame its own followers, so its
// word alone is not enough.
func SlowNodes(waits []AckWait) []int32 {
	majority := map[int32]int{}
	for _, w := range waits {
		if w.SlowSeconds > 0 {
			majority[w.Follower]++
		} else if w.Appends > 0 {
			majority[w.Follower]--
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(majority)), func(node int32) bool {
		isWitness := func(w AckWait) bool { return w.Follower == node && w.SlowSeconds > 0 && majority[w.Leader] <= 0 }
		return majority[node] <= 0 || !slices.ContainsFunc(waits, isWitness)
	})
}
