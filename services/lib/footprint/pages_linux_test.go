package footprint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOnlyUnmodifiedPagesAreReleased(t *testing.T) {
	var smaps strings.Builder
	for i, m := range []struct {
		mode, path      string
		anonymous, swap int
	}{
		{"r-xp", "/opt/a b", 0, 0}, {"r--p", "/opt/a b", 0, 0}, {"r--p", "/opt/a b", 4, 0}, {"r--p", "/opt/a b", 0, 4},
		{"rw-p", "/opt/a b", 0, 0}, {"r-xp", "/lib/libc.so", 0, 0}, {"r--p", "", 0, 0},
	} {
		fmt.Fprintf(&smaps, "%x-%x %s 00000000 fe:00 12   %s\nAnonymous: %d kB\nSwap: %d kB\nVmFlags: rd mr\n", i<<12, (i+1)<<12, m.mode, m.path, m.anonymous, m.swap)
	}
	if got, want := cleanMappings(smaps.String(), "/opt/a b"), []mapping{{0, 0x1000}, {0x1000, 0x2000}}; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}
