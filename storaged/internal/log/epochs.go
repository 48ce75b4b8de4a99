package log

import (
	"bytes"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// epochs is the leader epoch history: each epoch's start offset. Both fields are increasing.
type epochs []kafka.EpochStart

// assign records that an epoch begins at an offset, and reports whether anything changed. Conflicting entries are removed,
// since the leader's information is newer.
func (e *epochs) assign(epoch int32, start int64) bool {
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
	*e = append(append(make(epochs, 0, n+1), s[:n]...), kafka.EpochStart{Epoch: epoch, StartOffset: start})
	return true
}

// truncateFromEnd forgets epochs that begin at an offset or after it, and reports whether there were any.
func (e *epochs) truncateFromEnd(end int64) bool {
	s := *e
	n := len(s)
	for n > 0 && s[n-1].StartOffset >= end {
		n--
	}
	*e = s[:n:n]
	return n < len(s)
}

// truncateFromStart drops the history before an offset, which becomes the start of the epoch that contains it.
func (e *epochs) truncateFromStart(start int64) bool {
	s := *e
	n := 0
	for n < len(s) && s[n].StartOffset <= start {
		n++
	}
	if n == 0 || n == 1 && s[0].StartOffset == start {
		return false
	}
	out := append(epochs{{Epoch: s[n-1].Epoch, StartOffset: start}}, s[n:]...)
	*e = out
	return true
}

func (e epochs) latest() int32 {
	if len(e) == 0 {
		return -1
	}
	return e[len(e)-1].Epoch
}

// endOffsetFor returns the largest epoch at or below the requested one, and its end offset (KIP-101, KIP-279). An epoch older
// than the whole history is returned as is, with the start of the history as its end.
func (e epochs) endOffsetFor(epoch int32, logEnd int64) storage.EpochEndOffset {
	if epoch < 0 || len(e) == 0 || epoch > e.latest() {
		return storage.NoDivergence
	}
	if epoch == e.latest() {
		return storage.EpochEndOffset{Epoch: epoch, EndOffset: logEnd}
	}
	above := sort.Search(len(e), func(i int) bool { return e[i].Epoch > epoch })
	found := epoch
	if above > 0 {
		found = e[above-1].Epoch
	}
	return storage.EpochEndOffset{Epoch: found, EndOffset: e[above].StartOffset}
}

// forOffset returns the epoch that contains an offset; -1 if the offset precedes the history.
func (e epochs) forOffset(offset int64) int32 {
	above := sort.Search(len(e), func(i int) bool { return e[i].StartOffset > offset })
	if above == 0 {
		return -1
	}
	return e[above-1].Epoch
}

// encode writes the checkpoint: version, number of entries, and a line for each.
func (e epochs) encode() []byte {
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

// parseEpochs reads a checkpoint. An empty file is an empty history: Kafka leaves one in a new partition.
func parseEpochs(data []byte) (epochs, error) {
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
		return nil, fmt.Errorf("version %q, want 0", lines[0])
	}
	if len(lines) == 1 {
		return nil, nil
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%d entries, the file says %q", len(lines)-2, lines[1])
	}
	var out epochs
	for _, line := range lines[2:] {
		epoch, start, ok := strings.Cut(line, " ")
		v, err1 := strconv.ParseInt(epoch, 10, 32)
		w, err2 := strconv.ParseInt(strings.TrimSpace(start), 10, 64)
		if !ok || err1 != nil || err2 != nil {
			return nil, fmt.Errorf("line %q is not an epoch and an offset", line)
		}
		out.assign(int32(v), w)
	}
	return out, nil
}
