package log

import (
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/lib/vfs"
)

// IsCleanerOutput reports whether a file belongs to a compaction in progress. A failed write to it leaves the log intact.
func IsCleanerOutput(name string) bool { return strings.HasSuffix(name, cleanedSuffix) }

// IsDoomed reports whether a file or directory has been renamed for deletion.
func IsDoomed(name string) bool {
	return strings.HasSuffix(name, deletedSuffix) || IsDeletedDir(filepath.Base(name))
}

// renameForDeletion deletes a file or directory at once if there is no space for its new name.
func (l *Log) renameForDeletion(from, to string) error {
	err := l.fs.Rename(from, to)
	if vfs.IsFull(err) {
		return l.fs.RemoveAll(from)
	}
	return err
}
