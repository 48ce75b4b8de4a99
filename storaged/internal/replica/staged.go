package replica

import (
	"time"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A write takes at most this many batches and bytes, so that those behind it need not wait for all of them.
const (
	maxWriteBatches = 512
	maxWriteBytes   = 8 << 20
)

// stagedAppend is a validated append waiting to be written; its batch has the same index in batches.
type stagedAppend struct {
	appendEvent
	result appendResult
}

// stagedWrite collects the appends that will share one write to the log.
type stagedWrite struct {
	appends []stagedAppend
	batches []recordbatch.Batch
	bytes   int
}

// spareBatch returns the zeroed slot after the staged batches, so that judging allocates nothing.
func (s *stagedWrite) spareBatch() *recordbatch.Batch {
	n := len(s.batches)
	grown := append(s.batches, recordbatch.Batch{})
	s.batches = grown[:n]
	return &grown[n]
}

// nextOffset returns where a log will end once the staged batches are written.
func (s *stagedWrite) nextOffset(logEnd int64) int64 {
	if n := len(s.batches); n > 0 {
		return s.batches[n-1].Header().NextOffset()
	}
	return logEnd
}

func (s *stagedWrite) add(a appendEvent, batch *recordbatch.Batch, logStart int64) {
	h := batch.Header()
	s.batches = append(s.batches, *batch)
	s.appends = append(s.appends, stagedAppend{a, appendResult{h.BaseOffset(), batch.LogAppendTimeMs, logStart}})
	s.bytes += h.Size()
}

func (s *stagedWrite) isFull() bool {
	return len(s.appends) >= maxWriteBatches || s.bytes >= maxWriteBytes
}

// written returns what the append with an index waits for, once it is in the log.
func (s *stagedWrite) written(i int, now time.Time) waitingAck {
	return waitingAck{s.appends[i].appendEvent, s.batches[i].Header().NextOffset(), s.appends[i].result, now}
}

func (s *stagedWrite) clear() {
	clear(s.appends)
	clear(s.batches)
	*s = stagedWrite{appends: s.appends[:0], batches: s.batches[:0]}
}
