package testkit

import (
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
)

// FromEachRelease runs a test of a rolling upgrade with each binary in CHANCERY_UPGRADE_FROM, a list like PATH.
func FromEachRelease(t *testing.T, test func(t *testing.T, released string)) {
	withEachBinary(t, "CHANCERY_UPGRADE_FROM", "test-upgrade", test)
}

// FromEachOlderRelease runs a test with each binary in CHANCERY_OLDER_RELEASES, which are too old to run beside this build.
func FromEachOlderRelease(t *testing.T, test func(t *testing.T, released string)) {
	withEachBinary(t, "CHANCERY_OLDER_RELEASES", "test-older-upgrades", test)
}

// withEachBinary runs the tests in parallel, because restarts mostly wait.
func withEachBinary(t *testing.T, variable, target string, test func(t *testing.T, released string)) {
	binaries := filepath.SplitList(os.Getenv(variable))
	if len(binaries) == 0 {
		t.Skipf("run make %s, or set %s to the binary of a release", target, variable)
	}
	slots.Parallel(t)
	for _, released := range binaries {
		t.Run(filepath.Base(released), func(t *testing.T) {
			slots.Parallel(t)
			test(t, released)
		})
	}
}
