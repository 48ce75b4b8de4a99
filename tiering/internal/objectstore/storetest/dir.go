package storetest

import (
	"os"
	"testing"
)

// Dir returns a temporary directory for a store, in memory where the system has one. The directory store syncs each object, which on a
// disk takes most of a test's time.
func Dir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "chancery-store-") //nolint:usetesting // TempDir cannot choose the file system.
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
