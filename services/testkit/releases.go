package testkit

import (
	"os"
	"path/filepath"
	"testing"
)

// FromEachRelease runs a test of an upgrade with each binary in CHANCERY_UPGRADE_FROM, a list like PATH. The runs are parallel, because
// a rolling restart mostly waits.
func FromEachRelease(t *testing.T, test func(t *testing.T, released string)) {
	binaries := filepath.SplitList(os.Getenv("CHANCERY_UPGRADE_FROM"))
	if len(binaries) == 0 {
		t.Skip("run make test-upgrade, or set CHANCERY_UPGRADE_FROM to the binary of a release")
	}
	t.Parallel()
	for _, released := range binaries {
		t.Run(filepath.Base(released), func(t *testing.T) {
			t.Parallel()
			test(t, released)
		})
	}
}
