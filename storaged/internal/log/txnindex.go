package log

import (
	"encoding/binary"
	"fmt"
	"os"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

const abortedTxnBytes = 34

func appendAbortedTxn(b []byte, t producerstate.AbortedTxn) []byte {
	b = binary.BigEndian.AppendUint16(b, 0)
	for _, v := range [...]int64{t.ProducerID, t.First, t.Last, t.LastStable} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func parseAbortedTxns(data []byte, base int64) ([]producerstate.AbortedTxn, error) {
	if len(data)%abortedTxnBytes != 0 {
		return nil, fmt.Errorf("%w: a transaction index of %d bytes ends in a partial entry", errIndex, len(data))
	}
	out := make([]producerstate.AbortedTxn, 0, len(data)/abortedTxnBytes)
	for ; len(data) > 0; data = data[abortedTxnBytes:] {
		field := func(i int) int64 { return int64(binary.BigEndian.Uint64(data[2+8*i:])) }
		t := producerstate.AbortedTxn{ProducerID: field(0), First: field(1), Last: field(2), LastStable: field(3)}
		if version := binary.BigEndian.Uint16(data); version != 0 {
			return nil, fmt.Errorf("%w: version %d of an aborted transaction", errIndex, version)
		}
		if t.Last < base || len(out) > 0 && t.Last <= out[len(out)-1].Last {
			return nil, fmt.Errorf("%w: aborted transactions out of order", errIndex)
		}
		out = append(out, t)
	}
	return out, nil
}

// loadAbortedTxns reads a segment's transaction index; a missing file counts as empty.
func loadAbortedTxns(fsys vfs.FS, path string, base int64) ([]producerstate.AbortedTxn, error) {
	data, err := fsys.ReadFile(path)
	if err != nil {
		return nil, unlessMissing(err)
	}
	return parseAbortedTxns(data, base)
}

// writeAbortedTxn writes an entry after the file's n existing ones, without syncing.
func writeAbortedTxn(fsys vfs.FS, path string, n int, t producerstate.AbortedTxn) error {
	return withFile(fsys, path, os.O_CREATE|os.O_WRONLY, func(f vfs.File) error {
		_, err := f.WriteAt(appendAbortedTxn(make([]byte, 0, abortedTxnBytes), t), int64(n*abortedTxnBytes))
		return err
	})
}

// cutAbortedTxns truncates the file to n entries.
func cutAbortedTxns(fsys vfs.FS, path string, n int) error {
	return unlessMissing(withFile(fsys, path, os.O_WRONLY, func(f vfs.File) error { return f.Truncate(int64(n * abortedTxnBytes)) }))
}
