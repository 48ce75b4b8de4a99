package handler

import "sync/atomic"

// leastFetchBytes is the size that a fetch is always allowed.
const leastFetchBytes = 64 << 10

// fetchMemory bounds the records in memory that clients have not read yet. What is in files, because the storage node is on this
// machine, is not in memory and does not count.
//
// Slow readers could each hold a response of fetch.max.bytes, so responses shrink as memory fills. Clients just fetch again.
type fetchMemory struct {
	limit int64
	held  atomic.Int64
}

// room returns how many of the wanted bytes a fetch may return.
func (m *fetchMemory) room(wanted int32) int32 {
	if m.limit <= 0 {
		return wanted
	}
	// A quarter of what is left, since others ask at the same time.
	left := (m.limit - m.held.Load()) / 4
	return int32(min(int64(wanted), max(left, leastFetchBytes)))
}

// hold counts bytes until the returned function is called.
func (m *fetchMemory) hold(bytes int) (release func()) {
	m.held.Add(int64(bytes))
	return func() { m.held.Add(-int64(bytes)) }
}
