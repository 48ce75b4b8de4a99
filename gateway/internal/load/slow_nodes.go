package load

import (
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

// This file tells waits for a slow or distant node from an overload, which more nodes would relieve.

// leastBytesToFillALink is the rate, for each second, below which a long round trip is distance and not a queue in the network.
const leastBytesToFillALink = 1 << 20

func (f *Facts) ackWaits() (waits []report.AckWait) {
	for _, n := range f.Nodes {
		waits = append(waits, n.AckWaits...)
	}
	return waits
}

// slowNodeBehind returns the slow node that explains a delay: the leader itself, or the follower that the delay's time goes to.
func (f *Facts) slowNodeBehind(d Delay) (node int32, found bool) {
	waits := f.ackWaits()
	slow := report.SlowNodes(waits)
	if slices.Contains(slow, d.Node) {
		return d.Node, true
	}
	for _, w := range waits {
		if d.awaitsFollowers() && w.Leader == d.Node && w.SlowSeconds > 0 && slices.Contains(slow, w.Follower) {
			return w.Follower, true
		}
	}
	return 0, false
}

// isDueToDistance takes the distances that the storage nodes have measured among each other.
func (f *Facts) isDueToDistance(d Delay) bool {
	var roundTripMs float64
	for _, w := range f.ackWaits() {
		if w.Leader == d.Node || w.Follower == d.Node {
			roundTripMs = max(roundTripMs, w.RoundTripMs)
		}
	}
	return d.BytesPerSecond < leastBytesToFillALink && report.IsDueToDistance(1000*max(d.Slow.Followers, d.Slow.link()), roundTripMs) && roundTripMs > 0
}

func (d *Delay) awaitsFollowers() bool { return d.Slow.Followers > max(d.Slow.Leader, d.Slow.link()) }
