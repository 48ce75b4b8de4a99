// Package need decides what happens to a test when this machine lacks a tool or a right that it needs.
package need

import (
	"os"
	"testing"
)

// Met does nothing if err is nil. Otherwise it skips the test, or fails it when CI=true, where a skip would go unnoticed.
func Met(t testing.TB, what string, err error) {
	t.Helper()
	switch {
	case err == nil:
	case os.Getenv("CI") == "true":
		t.Fatalf("this test needs %s, and CI must run it: %v", what, err)
	default:
		t.Skipf("this test needs %s: %v", what, err)
	}
}
