package log

import (
	"bytes"
	"os"
	"testing"

	"chancery.example/chancery.git/services/lib/vfs/vfstest"
)

// A replica fetches only from its end, so nothing would bring back records that are missing before that.
func TestInterruptedTruncationLeavesTheBeginningOfTheLog(t *testing.T) {
	for name, truncate := range map[string]func(*Log) error{
		"fully":                  func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
		"into the first segment": func(l *Log) error { return l.TruncateTo(4) },
	} {
		t.Run(name, func(t *testing.T) {
			for steps, done := 0, false; !done; steps++ {
				r := newRotting(t)
				r.o.Config.CleanupCompact = true // Recovery then takes a gap for the cleaner's work.
				left := steps
				r.inject = func(op vfstest.Op, _ string) error {
					left--
					if left < 0 && op != vfstest.OpRead {
						return os.ErrClosed
					}
					return nil
				}
				done = truncate(r.Log) == nil
				r.inject = func(vfstest.Op, string) error { return nil }
				r.reopen(true)
				if r.LogStartOffset() != 0 || !bytes.HasPrefix(r.intact, r.all(0)) {
					t.Fatalf("after %d steps: got the segments %+v, want all records up to some offset", steps, r.Segments())
				}
			}
		})
	}
}
