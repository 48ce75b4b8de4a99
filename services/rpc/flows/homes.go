package flows

import (
	"time"

	"chancery.example/chancery.git/services/kafka"
)

// Linger is how long work stays spread after its load has gone, so that a load which comes in waves is not moved for each.
const Linger = 30 * time.Second

// Homes gives each partition of a busy path a flow, on which it stays. It goes by the partitions' rates and not by the queues: where
// requests span several flows, the whole queue gathers on the slowest, however little slower that is. Its owner must lock it.
type Homes struct {
	of map[kafka.TopicIDPartition]*home
	// bytes has the sum of each flow's homes.
	bytes []int
}

type home struct {
	flow int
	// bytes is what the partition has moved. Each Deal halves it.
	bytes  int
	usedAt time.Time
}

// NewHomes creates the homes on so many flows.
func NewHomes(count int) *Homes {
	return &Homes{of: map[kafka.TopicIDPartition]*home{}, bytes: make([]int, count)}
}

// Of returns a partition's flow, which is the first if it has no home.
func (h *Homes) Of(key kafka.TopicIDPartition) int {
	if at := h.of[key]; at != nil {
		return at.flow
	}
	return 0
}

// Add counts bytes of a partition, and returns its flow. One without a home gets the flow that has had the least.
func (h *Homes) Add(key kafka.TopicIDPartition, bytes int, now time.Time) int {
	at := h.of[key]
	if at == nil {
		// It counts as an average partition until its rate is known, or many new ones would all take the same flow.
		at = &home{flow: least(h.bytes), bytes: max(sum(h.bytes)/max(len(h.of), 1)-bytes, 0)}
		h.bytes[at.flow] += at.bytes
		h.of[key] = at
	}
	at.bytes += bytes
	at.usedAt = now
	h.bytes[at.flow] += bytes
	return at.flow
}

// Move gives a partition that has a home another one.
func (h *Homes) Move(key kafka.TopicIDPartition, flow int) { h.move(h.of[key], flow) }

func (h *Homes) move(at *home, flow int) {
	h.bytes[at.flow] -= at.bytes
	h.bytes[flow] += at.bytes
	at.flow = flow
}

// Deal moves partitions away from the flows that have had clearly more than their part.
func (h *Homes) Deal() {
	mean := sum(h.bytes) / len(h.bytes)
	for _, at := range h.of {
		from := h.bytes[at.flow]
		to := least(h.bytes)
		// A move costs its partition a round trip, so it must do more than swap the places of the two flows.
		if at.bytes > 0 && from > mean+mean/8 && h.bytes[to]+at.bytes < from-at.bytes/2 {
			h.move(at, to)
		}
	}
	clear(h.bytes)
	for _, at := range h.of {
		at.bytes /= 2
		h.bytes[at.flow] += at.bytes
	}
}

// Forget takes the homes of the partitions that have had nothing since a time.
func (h *Homes) Forget(since time.Time) {
	for key, at := range h.of {
		if at.usedAt.Before(since) {
			h.bytes[at.flow] -= at.bytes
			delete(h.of, key)
		}
	}
}

// inUse returns how many flows have had bytes lately.
func (h *Homes) inUse() (count int) {
	for _, bytes := range h.bytes {
		if bytes > 0 {
			count++
		}
	}
	return count
}
