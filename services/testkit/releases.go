package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
)

// FromEachRelease runs a test of an upgrade with each binary in CHANCERY_UPGRADE_FROM, a list like PATH. The runs are parallel, because
// a rolling restart mostly waits.
func FromEachRelease(t *testing.T, test func(t *testing.T, released string)) {
	binaries := filepath.SplitList(os.Getenv("CHANCERY_UPGRADE_FROM"))
	if len(binaries) == 0 {
		t.Skip("run make test-upgrade, or set CHANCERY_UPGRADE_FROM to the binary of a release")
	}
	slots.Parallel(t)
	for _, released := range binaries {
		t.Run(filepath.Base(released), func(t *testing.T) {
			slots.Parallel(t)
			test(t, released)
		})
	}
}

// HasCommand reports whether a binary has a command, such as "tiering convert". It tells releases apart, of which the first ones do
// not know their version.
func HasCommand(t testing.TB, binary, command string) bool {
	t.Helper()
	words := strings.Fields(command)
	name := words[len(words)-1]
	words[len(words)-1] = "--help"
	help, err := exec.CommandContext(t.Context(), binary, words...).Output()
	Must(t, err)
	return strings.Contains(string(help), "\n  "+name+" ")
}
