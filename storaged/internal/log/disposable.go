package log

import (
	"path/filepath"
	"strings"
)

// IsCleanerOutput reports whether a file belongs to a compaction in progress. A failed write to it leaves the log intact.
func IsCleanerOutput(name string) bool { return strings.HasSuffix(name, cleanedSuffix) }

// IsDoomed reports whether a file or directory has been renamed for deletion.
func IsDoomed(name string) bool {
	return strings.HasSuffix(name, deletedSuffix) || IsDeletedDir(filepath.Base(name))
}
