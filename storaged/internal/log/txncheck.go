package log

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// txnSumsName is a file with a line for each segment that has aborted transactions: its base offset, its size, and the checksum of its
// transaction index. Without it, only reading all records could tell that an index is missing. Kafka ignores it.
//
// A line counts only while the segment has that size, and a mismatch only makes the log read the records. A stale file costs time alone.
const txnSumsName = "txnindex-checksums"

// txnSums returns the contents of that file; nil if the log needs none.
func (l *Log) txnSums() (text []byte) {
	for _, s := range guarded(l, &l.segments) {
		l.mu.RLock()
		size := s.size
		aborted := s.aborted
		l.mu.RUnlock()
		if len(aborted) > 0 {
			text = fmt.Appendf(text, "%d %d %d\n", s.base, size, sumOfAborted(aborted))
		}
	}
	if text == nil {
		return nil
	}
	return textsum.Add(text)
}

func sumOfAborted(list []segmentindex.AbortedTxn) uint32 {
	return crc32.Checksum(segmentindex.EncodeAborted(list...), castagnoli)
}

// writeTxnSums brings the file up to date, unless that would have to wait for space. The caller holds ioMu.
func (l *Log) writeTxnSums() error {
	text := l.txnSums()
	if text == nil || l.shortOfSpace() || l.dir.holds(txnSumsName, text) {
		return nil
	}
	return vfs.WriteFileAtomically(l.dir.fs, l.dir.file(txnSumsName), text, false)
}

// loadTxnIndexes reads the transaction indexes into memory, and rebuilds those that are damaged or missing.
func (l *Log) loadTxnIndexes(has func(name string) bool) error {
	type version struct{ base, size int64 }
	sums := map[version]uint32{}
	if has(txnSumsName) {
		text, _ := l.dir.read(txnSumsName) // Without it, the scrubber is the one to find damage.
		for line := range strings.Lines(string(text)) {
			var v version
			var sum uint32
			if _, err := fmt.Sscan(line, &v.base, &v.size, &sum); err == nil {
				sums[v] = sum
			}
		}
	}
	for _, s := range l.segments {
		var err error
		if s.aborted == nil && has(filepath.Base(s.path(txnIndexSuffix))) { // Recovery has rebuilt the others.
			s.aborted, err = loadAbortedTxns(l.dir.fs, s.path(txnIndexSuffix), s.base)
		}
		if sum, ok := sums[version{s.base, s.size}]; ok && err == nil && sum != sumOfAborted(s.aborted) {
			err = fmt.Errorf("%w: wrong checksum", errIndex)
		}
		if errors.Is(err, errIndex) {
			l.logger.Warn("a transaction index is damaged or missing; rebuilding it from the records", "segment", s.base, "error", err)
			err = l.rebuildTxnIndex(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rebuildTxnIndex changes no record, unlike recovery. It keeps the old entries of markers that cannot be read.
func (l *Log) rebuildTxnIndex(s *segment) error {
	t, err := l.transactionsBefore(l.segments, s)
	if err != nil {
		return err
	}
	v, _ := l.viewOfSegment(s)
	defer v.close()
	file, err := l.open(s)
	if err != nil {
		return err
	}
	w := v.walk(file, 0)
	defer w.close()
	var list []segmentindex.AbortedTxn
	for {
		batch, err := w.step(0)
		if damage, ok := errors.AsType[*Damage](err); ok {
			t.forget()
			elsewhere := func(old segmentindex.AbortedTxn) bool {
				return old.Last < damage.StartOffset || old.Last >= damage.EndOffset
			}
			list = append(list, slices.DeleteFunc(slices.Clone(s.aborted), elsewhere)...)
			continue
		}
		if err != nil {
			return err
		}
		if batch == nil {
			s.aborted = list
			return l.writeAborted(s.path(txnIndexSuffix), list, true)
		}
		if end, isMarker := t.take(batch); isMarker && end.needsEntry() {
			list = append(list, end.AbortedTxn)
		}
	}
}
