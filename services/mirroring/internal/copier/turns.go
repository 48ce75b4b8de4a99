package copier

import (
	"container/heap"
	"container/list"
	"math"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file shares a broker's fetches fairly among tenants.
//
// A broker fills its answer in the order of the session, so a tenant with a backlog in a thousand partitions would make all others wait for a
// thousand reads. The session therefore has all partitions that keep up, but only as many of the others as fill one answer.
//
// Those are chosen by fair queueing. Each tenant has a lane, a queue of its partitions with a backlog. A turn puts one of them into the next
// fetch, and costs the lane the bytes that it is expected to bring. The next turn goes to the lane that will have spent the least after it. A
// deal is the handing out of the turns for one fetch.

// turns decides which of a broker's partitions with a backlog are in the next fetch.
type turns struct {
	lanes map[tenant.Prefix]*lane
	// behind has the lanes with a backlog.
	behind map[*lane]struct{}
	// number counts the deals, and dealt has the partitions of the last.
	number int64
	dealt  []*partition
	// clockBytes is the virtual time of the fair queueing: the most that any lane had spent when it got a turn.
	clockBytes int64
	// sizes stand in for those of a lane that has had no records yet.
	sizes sizes
}

// lane is one tenant's partitions at a broker.
type lane struct {
	partitions int
	// backlog has the partitions that are behind, and could be fetched. The first has waited longest.
	backlog list.List
	sizes   sizes
	// spentBytes adds up the costs of the lane's turns, also of those that brought nothing. Each turn of this deal costs turnBytes.
	spentBytes, turnBytes int64
	// next is the partition of backlog that gets the lane's next turn in this deal.
	next *list.Element
	// answerBytes is what all of its turns in this deal could bring, with a margin for the estimate.
	answerBytes int64
}

// seat is a partition's part in the turns.
type seat struct {
	lane *lane
	// place is nil unless the partition is in its lane's backlog. dealtIn is the last deal in which it had a turn there.
	place   *list.Element
	dealtIn int64
}

// sizes estimates what a partition brings in one fetch: the mean of the last answer, but at least half of the estimate before.
type sizes struct{ deal, bytes, count, before int64 }

func (s *sizes) add(deal, bytes int64) {
	if deal != s.deal {
		*s = sizes{deal: deal, before: s.estimate()}
	}
	s.bytes += bytes
	s.count++
}

func (s *sizes) estimate() int64 { return max(s.bytes/max(s.count, 1), s.before/2) }

func newTurns() turns { return turns{lanes: map[tenant.Prefix]*lane{}, behind: map[*lane]struct{}{}} }

func (t *turns) join(p *partition) {
	who := p.topic.tenant
	if t.lanes[who] == nil {
		t.lanes[who] = new(lane)
	}
	p.seat = seat{lane: t.lanes[who]}
	p.lane.partitions++
}

func (t *turns) leave(p *partition) {
	t.setBehind(p, false)
	p.lane.partitions--
	if p.lane.partitions == 0 {
		delete(t.lanes, p.topic.tenant)
	}
	p.seat = seat{}
}

func (t *turns) setBehind(p *partition, behind bool) {
	switch {
	case behind && p.place == nil:
		p.place = p.lane.backlog.PushBack(p)
		p.dealtIn = -1
		t.behind[p.lane] = struct{}{}
	case !behind && p.place != nil:
		p.lane.backlog.Remove(p.place)
		p.place = nil
		if p.lane.backlog.Len() == 0 {
			delete(t.behind, p.lane)
		}
	}
}

// served notes that an answer has records of a partition. If it is still behind, it goes to the end of its lane.
func (t *turns) served(p *partition, bytes int64) {
	t.sizes.add(t.number, bytes)
	p.lane.sizes.add(t.number, bytes)
	t.setBehind(p, false)
	p.broker.touch(p)
}

func (p *partition) waitsForTurn() bool { return p.place != nil && p.dealtIn != p.broker.turns.number }

// partitionBytes is a partition's limit in a fetch, which the tenants with a backlog divide evenly.
func (t *turns) partitionBytes(p *partition, fetchBytes int32) int32 {
	even := int(fetchBytes) / max(len(t.behind), 1) / max(p.lane.backlog.Len(), 1)
	return min(int32(max(even, minPartitionBytes)), maxPartitionBytes, fetchBytes)
}

// deal chooses the partitions with a backlog for a fetch, and touches those that enter or leave the session for that.
func (l *link) deal(b *broker, fetchBytes int32) {
	t := &b.turns
	for p := range b.session.touched {
		if p.broker == b {
			t.setBehind(p, p.isReady() && p.next < p.sourceEnd)
		}
	}
	for _, p := range t.dealt {
		b.touch(p)
	}
	t.dealt = nil
	t.number++
	left := int64(fetchBytes)
	if len(t.lanes) == 1 {
		left = math.MaxInt64 // The broker's own order is as good.
	}
	var due laneHeap
	for at := range t.behind {
		t.prepare(at, int64(fetchBytes))
		// A partition whose turn has brought nothing keeps it, so that it becomes the broker's first, or is found to be stalled. It
		// takes nothing from the others unless the answers are full.
		if at.next.Value.(*partition).dealtIn == t.number-1 {
			bytes := l.giveTurn(b, at)
			if b.lastNotFull != b.count {
				left -= bytes
			}
		}
		if at.next != nil {
			due = append(due, at)
		}
	}
	heap.Init(&due)
	for len(due) > 0 && (left > 0 || len(t.dealt) == 0) {
		at := due[0]
		t.clockBytes = max(t.clockBytes, at.spentBytes)
		left -= l.giveTurn(b, at)
		if at.next == nil {
			heap.Pop(&due)
		} else {
			heap.Fix(&due, 0)
		}
	}
}

// prepare readies a lane for a deal, and estimates the cost of its turns. A lane that was idle has spent far less than the others, and would get
// all turns for a long time. So its spentBytes is raised to within one largest turn of clockBytes.
func (t *turns) prepare(at *lane, fetchBytes int64) {
	mostBytes := min(fetchBytes, maxPartitionBytes)
	expected := at.sizes.estimate()
	if expected == 0 {
		expected = t.sizes.estimate()
	}
	at.turnBytes = min(max(expected, 1), mostBytes)
	at.spentBytes = max(at.spentBytes, t.clockBytes-mostBytes)
	at.answerBytes = min(2*at.turnBytes*int64(at.backlog.Len()), fetchBytes)
	at.next = at.backlog.Front()
}

// giveTurn returns what the lane's next partition is expected to bring. One for whose records the leader has no room waits for that instead.
func (l *link) giveTurn(b *broker, at *lane) int64 {
	p := at.next.Value.(*partition)
	at.next = at.next.Next()
	b.touch(p)
	if !l.fits(p.share, at.answerBytes) {
		p.neededBytes = at.answerBytes
		p.waitForRoom()
		b.turns.setBehind(p, false)
		return 0
	}
	p.dealtIn = b.turns.number
	b.turns.dealt = append(b.turns.dealt, p)
	at.spentBytes += at.turnBytes
	return at.turnBytes
}

// laneHeap has first the lane that will have spent the least after its next turn. So a few records go before a flood.
type laneHeap []*lane

func (h laneHeap) Len() int      { return len(h) }
func (h laneHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h laneHeap) Less(i, j int) bool {
	return h[i].spentBytes+h[i].turnBytes < h[j].spentBytes+h[j].turnBytes
}
func (h *laneHeap) Push(at any) { *h = append(*h, at.(*lane)) }

func (h *laneHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
