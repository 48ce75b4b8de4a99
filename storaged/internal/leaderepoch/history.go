// Package leaderepoch keeps the offset at which each leader epoch of a log begins, as Kafka's leader epoch cache does. Followers and
// consumers find out from it where their records diverge from a leader's.
//
// It also owns the format of leader-epoch-checkpoint. It is pure: package log guards a history, and reads and writes the file.
package leaderepoch

import (
	"bytes"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// History is the leader epoch history: each epoch's start offset. Both fields are increasing. Its methods never change an entry
// in place, so a reader may keep using a copy of the slice.
type History []kafka.EpochStart

// Assign records that an epoch begins at an offset, and reports whether anything changed. Conflicting entries are removed,
// since the leader's information is newer.
func (e *History) Assign(epoch int32, start int64) bool {
	if epoch < 0 || start < 0 {
		return false
	}
	s := *e
	if n := len(s); n > 0 && s[n-1].Epoch == epoch && start >= s[n-1].StartOffset {
		return false
	}
	n := len(s)
	for n > 0 && (s[n-1].Epoch >= epoch || s[n-1].StartOffset >= start) {
		n--
	}
	// A new slice, since readers may hold the old one.
	*e = append(append(make(History, 0, n+1), s[:n]...), kafka.EpochStart{Epoch: epoch, StartOffset: start})
	return true
}

// TruncateFromEnd forgets epochs that begin at an offset or after it, and reports whether there were any.
func (e *History) TruncateFromEnd(end int64) bool {
	s := *e
	n := len(s)
	for n > 0 && s[n-1].StartOffset >= end {
		n--
	}
	*e = s[:n:n]
	return n < len(s)
}

// TruncateFromStart drops the history before an offset, which becomes the start of the epoch that contains it.
func (e *History) TruncateFromStart(start int64) bool {
	s := *e
	n := 0
	for n < len(s) && s[n].StartOffset <= start {
		n++
	}
	if n == 0 || n == 1 && s[0].StartOffset == start {
		return false
	}
	out := append(History{{Epoch: s[n-1].Epoch, StartOffset: start}}, s[n:]...)
	*e = out
	return true
}

// Latest returns the newest epoch; -1 for none.
func (e History) Latest() int32 {
	if len(e) == 0 {
		return -1
	}
	return e[len(e)-1].Epoch
}

// EndOffsetFor returns the largest epoch at or below the requested one, and its end offset (KIP-101, KIP-279). An epoch older
// than the whole history is returned as is, with the start of the history as its end.
func (e History) EndOffsetFor(epoch int32, logEnd int64) storage.EpochEndOffset {
	if epoch < 0 || len(e) == 0 || epoch > e.Latest() {
		return storage.NoDivergence
	}
	if epoch == e.Latest() {
		return storage.EpochEndOffset{Epoch: epoch, EndOffset: logEnd}
	}
	above := sort.Search(len(e), func(i int) bool { return e[i].Epoch > epoch })
	found := epoch
	if above > 0 {
		found = e[above-1].Epoch
	}
	return storage.EpochEndOffset{Epoch: found, EndOffset: e[above].StartOffset}
}

// ForOffset returns the epoch that contains an offset; -1 if the offset precedes the history.
func (e History) ForOffset(offset int64) int32 {
	above := sort.Search(len(e), func(i int) bool { return e[i].StartOffset > offset })
	if above == 0 {
		return -1
	}
	return e[above-1].Epoch
}

// Encode writes the checkpoint: version, number of entries, and a line for each.
func (e History) Encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "0\n%d\n", len(e))
	for _, x := range e {
		fmt.Fprintf(&b, "%d %d\n", x.Epoch, x.StartOffset)
	}
	if len(e) == 0 {
		return b.Bytes() // Nothing may follow the number of entries on its line.
	}
	return textsum.Add(b.Bytes())
}

// Parse reads a checkpoint. An empty file is an empty history: Kafka leaves one in a new partition.
func Parse(data []byte) (History, error) {
	if len(data) == 0 {
		return nil, nil
	}
	if data[len(data)-1] != '\n' {
		return nil, errors.New("the last line is cut off")
	}
	if err := textsum.Check(data); err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
	if lines[0] != "0" {
		return nil, fmt.Errorf("version %q, expected 0", lines[0])
	}
	if len(lines) == 1 {
		return nil, nil
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%d entries, the file says %q", len(lines)-2, lines[1])
	}
	var out History
	for _, line := range lines[2:] {
		epoch, start, ok := strings.Cut(line, " ")
		v, err1 := strconv.ParseInt(epoch, 10, 32)
		w, err2 := strconv.ParseInt(strings.TrimSpace(start), 10, 64)
		if !ok || err1 != nil || err2 != nil {
			return nil, fmt.Errorf("line %q is not an epoch and an offset", line)
		}
		out.Assign(int32(v), w)
	}
	return out, nil
}

// Allow reports whether a batch has the epoch of its offsets. In a compacted log the next epoch may have begun earlier than the
// first batch of it that this replica has copied.
func (e History) Allow(h recordbatch.Header, compacted bool) bool {
	epoch := e.ForOffset(h.LastOffset())
	if epoch < 0 || h.LeaderEpoch() == epoch {
		return true
	}
	next := sort.Search(len(e), func(i int) bool { return e[i].Epoch > epoch })
	return compacted && next < len(e) && epoch < h.LeaderEpoch() && h.LeaderEpoch() <= e[next].Epoch
}

// EndOffsetAsLeader is EndOffsetFor for a leader. If the history lacks the leader's own epoch, as in a mirror, that epoch counts as
// beginning at the log's end.
func (e History) EndOffsetAsLeader(epoch, leaderEpoch int32, logEnd int64) storage.EpochEndOffset {
	switch latest := e.Latest(); {
	case epoch <= latest || epoch > leaderEpoch:
		return e.EndOffsetFor(epoch, logEnd)
	case epoch < leaderEpoch && latest >= 0:
		return storage.EpochEndOffset{Epoch: latest, EndOffset: logEnd}
	}
	return storage.EpochEndOffset{Epoch: epoch, EndOffset: logEnd}
}
