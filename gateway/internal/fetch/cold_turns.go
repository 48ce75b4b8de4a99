package fetch

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka"
)

// A fetch may name more partitions in the remote tier, the cold ones, than its response has room for. This file chooses which of them to
// read, and how much of each. They take turns from fetch to fetch, so that none starves. Reads start together in a wave. If all reads of a
// wave reach the end of their remote records, the room that they have not used goes to another wave.

const (
	// maxColdReads bounds the reads that one fetch starts.
	maxColdReads = 256
	// minColdBytes is the least that a partition gets of a fetch's room. Each read may cost a request to the store, so many partitions
	// take turns with whole reads, and do not each get a sliver of every fetch.
	minColdBytes = 1 << 20
)

// coldPlan hands the room of a fetch to its remote partitions.
type coldPlan struct {
	// parts are in the fetch's order. waiting are the indexes of those without a read, in turn.
	parts   []coldPart
	waiting []int
	// wave are the reads that were started together last.
	wave    []*coldPart
	started int
	// room is the bytes that the response has left for new reads, and quota the bytes that the limits on reading still allow.
	room  int
	quota int32
}

// planCold resumes the reads that earlier fetches have begun, and lines the other partitions up.
func (f *fetching) planCold(cold []int, room int, quota int32) *coldPlan {
	share := int32(max(room/len(cold), min(room, minColdBytes)))
	// Reads that are late take no room, since they may be stuck. They count against what a connection may keep.
	keepable := max(room, int(f.h.maxBytes))
	parts := make([]coldPart, len(cold))
	keys := make([]kafka.TopicIDPartition, len(cold))
	for n, i := range cold {
		p := &parts[n]
		*p = coldPart{index: i, maxBytes: max(1, min(share, f.reads[i].MaxBytes))}
		keys[n] = f.key(i)
		p.read = f.conn.coldReads.resume(f.coldPosition(i))
		if p.read == nil {
			continue
		}
		p.resumed = true
		quota -= min(p.read.maxBytes, quota)
		keepable -= int(p.read.maxBytes)
		if p.read.finished.Load() {
			room -= p.read.bytes
		}
	}
	waiting := slices.DeleteFunc(f.conn.coldReads.inTurn(keys), func(n int) bool { return parts[n].resumed })
	return &coldPlan{parts: parts, waiting: waiting, room: min(room, keepable), quota: quota}
}

// next plans a wave, and returns its partitions. comesFirst says that no local records come before them in the response.
func (c *coldPlan) next(comesFirst bool) []*coldPart {
	c.wave = nil
	for ; len(c.waiting) > 0 && c.quota > 0 && c.started < maxColdReads; c.waiting = c.waiting[1:] {
		p := &c.parts[c.waiting[0]]
		if int(p.maxBytes) > c.room {
			// Less than a share is worth a read only if nothing else is being read.
			if len(c.wave) > 0 || c.started == 0 && len(c.waiting) < len(c.parts) {
				break
			}
			p.maxBytes = int32(max(1, c.room))
		}
		p.allowed = min(p.maxBytes, c.quota)
		c.room -= int(p.maxBytes)
		c.quota -= p.allowed
		c.wave = append(c.wave, p)
		c.started++
	}
	// As for local reads, the first partition gives something even if it is more than was asked for.
	first := slices.IndexFunc(c.parts, func(p coldPart) bool { return p.resumed || p.allowed > 0 })
	if comesFirst && first >= 0 {
		c.parts[first].minOne = true
	}
	return c.wave
}

// reclaim takes back the room that the last wave has not used, if each of its reads has reached the local log. It reports whether
// another wave can follow.
func (c *coldPlan) reclaim() bool {
	for _, p := range c.wave {
		if got := p.read.result.Load(); !p.arrived || got == nil || got.EndOffset < p.read.localStart {
			return false
		}
		c.room += int(p.maxBytes) - p.read.bytes
		c.quota += max(0, p.allowed-int32(p.read.bytes))
	}
	return len(c.wave) > 0 && len(c.waiting) > 0 && c.room > 0
}

// coldTurns lets the remote partitions of a connection take turns, where one fetch has no room for all. It does not rely on their
// order, which some clients keep and others change with each fetch. The zero value is ready to use.
type coldTurns struct {
	// served numbers the partitions in the order of their last answers.
	served map[kafka.TopicIDPartition]uint64
	last   uint64
}

// maxAbsentTurns is how many partitions are remembered beyond those of a fetch. Clients leave out those whose records they still hold.
const maxAbsentTurns = 4096

// order returns the indexes of some partitions, first of the one that has waited longest.
func (t *coldTurns) order(partitions []kafka.TopicIDPartition) []int {
	if keep := uint64(len(partitions) + maxAbsentTurns); uint64(len(t.served)) > 2*keep {
		maps.DeleteFunc(t.served, func(_ kafka.TopicIDPartition, n uint64) bool { return t.last-n >= keep })
	}
	order := make([]int, len(partitions))
	served := make([]uint64, len(partitions))
	for i, p := range partitions {
		order[i] = i
		served[i] = t.served[p]
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(served[a], served[b]) })
	return order
}

// serve sends a partition to the back.
func (t *coldTurns) serve(p kafka.TopicIDPartition) {
	if t.served == nil {
		t.served = map[kafka.TopicIDPartition]uint64{}
	}
	t.last++
	t.served[p] = t.last
}
