package sim

import (
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"math/rand/v2"
	"slices"
	"sort"
	"time"
)

// Options configures a run.
type Options struct {
	Seed uint64
	// Events is how many events happen before the faults end.
	Events int
	// Durable gives the topic flush.messages=1, and lets any nodes lose their power at any time.
	Durable bool
	// ShortLogs has nodes return without their newest segments, and no other fault that takes records from a disk.
	ShortLogs bool
	// Relay sends most batches as references, and adds faults of the object store.
	Relay bool
	// FollowerReads lets consumers read from any in-sync replica, as gateways with zones do.
	FollowerReads bool
	// Balancer runs the balancer, and lets nodes join, leave, die and fill.
	Balancer bool
	// Pools adds a second pool to a run with the balancer, and moves the topic between the two.
	Pools bool
	// Mirror makes the topic a mirror of a modelled source, which ends in a failover or a promotion.
	Mirror bool
	// CutOff cuts leaders off from their followers, changes min.insync.replicas, and delays the metadata.
	CutOff bool
	// Wrong are the rules that are broken on purpose.
	Wrong Wrong
	// Trace, if set, takes a line about everything that happens.
	Trace io.Writer
}

// Wrong lists bugs to inject, to prove that the checks catch them.
type Wrong struct {
	// NeverSync leaves flush.messages unset in a durable run.
	NeverSync bool
	// TruncateToHighWatermark has followers cut their logs to the high watermark when they begin to follow.
	TruncateToHighWatermark bool
	// SkipEpochs has followers fetch without leader epochs, and take what they asked for in another one.
	SkipEpochs bool
	// AcknowledgeEarly answers appends with acks=all when the leader alone has them.
	AcknowledgeEarly bool
	// ForgetELR has controllers lose the eligible leader replicas.
	ForgetELR bool
	// ElectIneligible has controllers replace a cut-off leader with a replica that is not eligible.
	ElectIneligible bool
	// ClaimCleanStops has storage nodes say after each crash that they had stopped in order.
	ClaimCleanStops bool
	// HideLostDisks gives a new log directory the id of the old one, and has storage nodes report no logs.
	HideLostDisks bool
	// HideDiskTrouble has storage nodes report no hung disks or damaged replicas.
	HideDiskTrouble bool
}

// Report is what happened in a run.
type Report struct {
	Events int
	Time   time.Duration
	// Digest is the same for two runs only if the same things happened in the same order.
	Digest uint64
	Faults map[string]int
	// Committed and Acknowledged count records; Unclean are elections that were allowed to lose some.
	Committed, Acknowledged, Unclean int
	// Shortened counts the logs that have lost their newest segments.
	Shortened int
	// Leaders is how many leader epochs there were.
	Leaders int
	// Replaced counts the cut-off leaders whose partitions went to eligible leader replicas.
	Replaced int
	// Repaired counts the segments that were restored.
	Repaired int
	// Relayed counts the batches that followers took from the relay, and Unresolved the times that they could not.
	Relayed, Unresolved int
	// FollowerReads counts the fetches that followers answered with records, and FollowerRefusals those with an error.
	FollowerReads, FollowerRefusals int
	// Mirrored counts the batches that were copied, Cuts the resyncs that dropped records, and Aborted the transactions that were left open.
	Mirrored, Cuts, Aborted int
}

// epochStart is when every simulated clock begins.
var epochStart = time.UnixMilli(1_700_000_000_000)

// World is the whole simulated cluster.
type World struct {
	o      Options
	random *rand.Rand
	now    time.Duration
	// queue has the next event last. Events of one time happen in the order in which they were added.
	queue  []event
	report Report
	digest hash.Hash64
	// failure is the first thing that must not be.
	failure error

	processes []*process
	cut       map[[2]int]bool
	// severed are cuts that outlast the mending of the others.
	severed     map[[2]int]bool
	lastArrival map[[2]int]time.Duration

	quorum      quorum
	controllers []*controller
	nodes       []*node
	producers   []*producer
	consumers   []*consumer
	admin       *client
	shape       shape
	checker     checker
	disks       diskFaults
	relay       relay
	mirroring   mirroring
	// healed says that no more faults happen.
	healed bool
	// cutOffUntil is when the last leader that was cut off gets its links back.
	cutOffUntil time.Duration
	// lastMove is when the balancer last began a move.
	lastMove time.Duration
}

// shape is what a seed's cluster looks like.
type shape struct {
	nodes, partitions, minISR int
	// unclean is unclean.leader.election.enable.
	unclean bool
}

// event is something that happens at a time.
type event struct {
	at time.Duration
	do func()
}

// after lets something happen later, whoever is up by then.
func (w *World) after(delay time.Duration, do func()) {
	at := w.now + delay
	i := sort.Search(len(w.queue), func(i int) bool { return w.queue[i].at <= at })
	w.queue = slices.Insert(w.queue, i, event{at, do})
}

// step lets the next event happen.
func (w *World) step() {
	e := w.queue[len(w.queue)-1]
	w.now = e.at
	w.queue = w.queue[:len(w.queue)-1]
	w.report.Events++
	e.do()
}

// draw returns a number from 0 to n-1.
func (w *World) draw(n int) int { return w.random.IntN(n) }

// chance is true in this many of a hundred cases.
func (w *World) chance(percent int) bool { return w.random.IntN(100) < percent }

// between returns a time from least to most.
func (w *World) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.random.Int64N(int64(most-least)+1))
}

func pick[T any](w *World, list []T) T { return list[w.draw(len(list))] }

// fail records that something is not as it must be. The first time counts.
func (w *World) fail(format string, args ...any) {
	if w.failure == nil {
		w.failure = fmt.Errorf("after %d events, at %s: "+format, append([]any{w.report.Events, w.now}, args...)...)
		w.note("FAILURE %s", w.failure)
	}
}

// note tells what happens. The digest of a run is made of that, so that two runs can be compared.
func (w *World) note(format string, args ...any) {
	if w.o.Trace != nil {
		_, _ = fmt.Fprintf(w.o.Trace, "%12s %s\n", w.now, fmt.Sprintf(format, args...)) // A trace that cannot be written is none.
	}
}

// stamp adds numbers to the digest.
func (w *World) stamp(numbers ...int64) {
	_ = binary.Write(w.digest, binary.LittleEndian, append(numbers, int64(w.now))) // A hash never fails.
}
