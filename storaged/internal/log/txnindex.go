package log

import (
	"fmt"
	"os"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

func parseAbortedTxns(data []byte, base int64) ([]segmentindex.AbortedTxn, error) {
	list, err := segmentindex.ParseAborted(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errIndex, err)
	}
	for i, t := range list {
		if t.Last < base || i > 0 && t.Last <= list[i-1].Last {
			return nil, fmt.Errorf("%w: aborted transactions out of order", errIndex)
		}
	}
	return list, nil
}

// loadAbortedTxns reads a segment's transaction index; a missing file counts as empty.
func loadAbortedTxns(fsys vfs.FS, path string, base int64) ([]segmentindex.AbortedTxn, error) {
	data, err := fsys.ReadFile(path)
	if err != nil {
		return nil, unlessMissing(err)
	}
	return parseAbortedTxns(data, base)
}

// writeAbortedTxn writes an entry after the file's n existing ones, without syncing.
func writeAbortedTxn(fsys vfs.FS, path string, n int, t segmentindex.AbortedTxn) error {
	return withFile(fsys, path, os.O_CREATE|os.O_WRONLY, func(f vfs.File) error {
		_, err := f.WriteAt(segmentindex.EncodeAborted(t), int64(n*segmentindex.AbortedTxnBytes))
		return err
	})
}

// cutAbortedTxns truncates the file to n entries.
func cutAbortedTxns(fsys vfs.FS, path string, n int) error {
	return unlessMissing(withFile(fsys, path, os.O_WRONLY, func(f vfs.File) error { return f.Truncate(int64(n * segmentindex.AbortedTxnBytes)) }))
}
