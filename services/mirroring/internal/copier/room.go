package copier

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file limits the fetched records that wait for their appends.
//
// Half of a link's memory is divided evenly among the local leaders, so that a slow leader cannot take the memory of the others. A leader's part
// is its room. Each tenant with partitions on that leader has a share in the room, because one tenant's appends may hang although the leader is
// well. A tenant that holds little goes on fetching, while the partitions of one that holds much wait in a line.
//
// With a leaderBytes of 64 MiB, partitions begin to wait once the room holds 32 MiB and their tenant has its even part of that. Answers that are
// on their way are still taken up to 64 MiB, and those of a tenant that holds little up to 96 MiB.

// room is the memory of one leader.
type room struct {
	// pinnedBytes is the size of the responses of which a part still waits for this leader. A part keeps the whole in memory.
	pinnedBytes int64
	shares      map[tenant.Prefix]*share
	// pinning counts the shares with pinned bytes, and waiting has those with a line.
	pinning int64
	waiting []*share
}

// share is what one tenant has in a room.
type share struct {
	of          *room
	partitions  int
	pinnedBytes int64
	// line has the partitions that wait for room, in the order in which they get it.
	line []claim
}

func (r *room) join(who tenant.Prefix) *share {
	if r.shares[who] == nil {
		r.shares[who] = &share{of: r}
	}
	r.shares[who].partitions++
	return r.shares[who]
}

func (r *room) leave(who tenant.Prefix) {
	r.shares[who].partitions--
	if r.shares[who].partitions == 0 {
		delete(r.shares, who)
	}
}

func (s *share) add(bytes int64) {
	if s.pinnedBytes > 0 {
		s.of.pinning--
	}
	s.pinnedBytes += bytes
	s.of.pinnedBytes += bytes
	if s.pinnedBytes > 0 {
		s.of.pinning++
	}
}

// response is the memory of one fetch's answer, or of a copy of a part of it. pins counts the queued pieces by share. Each share is charged the
// whole size while it has a piece. All pieces belong to one tenant; see takeAnswers.
type response struct {
	bytes int64
	pins  map[*share]int
}

func (r *response) pin(by *share) {
	if r.pins == nil {
		r.pins = map[*share]int{}
	}
	r.pins[by]++
	if r.pins[by] == 1 {
		by.add(r.bytes)
	}
}

func (r *response) unpin(by *share) {
	r.pins[by]--
	if r.pins[by] == 0 {
		by.add(-r.bytes)
	}
}

// leaderBytes is the memory of each leader. It may go beyond that by half, which is the most that one fetch brings.
func (l *link) leaderBytes() int64 { return l.memoryBytes / 2 / int64(max(len(l.leaders), 1)) }

// ceiling is the most that a room takes. A room with several tenants has an extra half, which is kept for the tenants that hold little.
func (l *link) ceiling(r *room) int64 {
	if len(r.shares) > 1 {
		return l.leaderBytes() * 3 / 2
	}
	return l.leaderBytes()
}

// spareBytes is how much more a tenant may pin before its partitions wait in line. It is the larger of two amounts: what all tenants together
// have left of half of leaderBytes, and what this tenant has left of its even part of that half.
func (l *link) spareBytes(s *share) int64 {
	half := l.leaderBytes() / 2
	return max(half-s.of.pinnedBytes, half/max(s.of.pinning, 1)-s.pinnedBytes)
}

// fits reports whether a tenant may pin so many bytes more. A single batch may have any size, so all fits a room with little in it.
// Among several tenants, what is beyond the leader's memory is kept for those that have little.
func (l *link) fits(s *share, bytes int64) bool {
	limit := l.ceiling(s.of)
	if len(s.of.shares) == 1 {
		return s.of.pinnedBytes < limit
	}
	if l.spareBytes(s) <= 0 {
		limit = l.leaderBytes()
	}
	return s.of.pinnedBytes < l.leaderBytes()/2 || s.of.pinnedBytes+bytes <= limit
}

func (p *partition) waitForRoom() {
	s := p.share
	if len(s.line) == 0 {
		s.of.waiting = append(s.of.waiting, s)
	}
	p.waitsForRoom = true
	s.line = append(s.line, claim{p, p.generation})
}

// admit lets as many partitions fetch again as are likely to fit.
func (l *link) admit(r *room) {
	if r.pinnedBytes >= l.ceiling(r) {
		return
	}
	// Advancing a partition puts none in line, so the list does not change meanwhile.
	r.waiting = slices.DeleteFunc(r.waiting, func(s *share) bool {
		for spare := l.spareBytes(s); spare > 0 && len(s.line) > 0; s.line = s.line[1:] {
			c := s.line[0]
			if !c.isCurrent() {
				continue
			}
			if !l.fits(s, c.neededBytes) {
				break
			}
			c.waitsForRoom = false
			spare -= int64(c.lastFetchBytes)
			l.advance(c.partition)
		}
		return len(s.line) == 0
	})
}
