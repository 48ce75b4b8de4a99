package log

import "strings"

// IsCleanerOutput reports whether a file belongs to a compaction in progress. A failed write to it leaves the log intact.
func IsCleanerOutput(name string) bool { return strings.HasSuffix(name, cleanedSuffix) }
