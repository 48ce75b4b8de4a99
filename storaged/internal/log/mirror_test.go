package log

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// FuzzAppendMirrored: whatever a source sends is refused whole, or is in the log after a crash, with the same end and epochs.
func FuzzAppendMirrored(f *testing.F) {
	marker := header(recordbatch.MarkerBatch(1, 0, recordbatch.EndTxnMarker{Type: recordbatch.Abort}, 1))
	marker.SetBaseOffset(40)
	marker.SetLeaderEpoch(5)
	f.Add(slices.Concat(makeBatch(f, 2, 3, spec{records: 2}), makeBatch(f, 30, 5, spec{records: 1, pid: 1}), []byte(marker)), int64(50), int64(0))
	f.Add(makeBatch(f, 1<<33, 3, spec{records: 1}), int64(0), int64(9))
	f.Add([]byte{}, int64(1<<32), int64(1<<32))
	f.Fuzz(func(t *testing.T, records []byte, skipTo, lostBelow int64) {
		records = slices.Clone(records)
		for it := recordbatch.Iterate(records); it.Next() && it.Header().Magic() == recordbatch.Magic; {
			binary.BigEndian.PutUint32(it.Bytes()[magicAt+1:], recordbatch.ComputeCRC(it.Bytes()))
		}
		l := newFixture(t, "/data", func(o *Options) { o.FS = memfs.New(o.Now) })
		defer func() { l.Abandon() }()
		l.append(3, spec{records: 2})
		_, err := l.AppendMirrored(&Mirrored{Records: buffers(records, 50), LeaderEpoch: 1000, SkipTo: skipTo, LostBelow: lostBelow})
		end := l.LogEndOffset()
		epochs := l.Epochs()
		all := l.all(0)
		switch code := errcode.Of(err); {
		case err == nil && end < skipTo, err != nil && end != 2:
			t.Fatalf("the log ends at %d after %v", end, err)
		case err != nil && code != errcode.CorruptMessage && code != errcode.InvalidRecord && code != errcode.FencedLeaderEpoch:
			t.Fatal(err)
		}
		l.reopen(true)
		if l.LogEndOffset() != end || !slices.Equal(l.Epochs(), epochs) || !bytes.Equal(l.all(0), all) {
			t.Fatalf("after a crash the log ends at %d with the epochs %v, want %d and %v", l.LogEndOffset(), l.Epochs(), end, epochs)
		}
	})
}
