package footprint

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// ReleaseStartupPages unmaps the executable's unmodified pages. Startup touches most of the binary, including the initializers of
// services that this process does not run, and the kernel reclaims mapped code last. The pages stay in the page cache, from which
// those still in use are mapped again. It is only advice, so errors are ignored.
func ReleaseStartupPages() {
	self, err := os.Executable()
	if err != nil {
		return
	}
	smaps, _ := os.ReadFile("/proc/self/smaps")
	for _, m := range cleanMappings(string(smaps), self) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

type mapping struct{ start, end uintptr }

// cleanMappings returns a file's read-only mappings that have no private pages. Relocations and breakpoints are in private pages,
// and would be lost.
func cleanMappings(smaps, path string) []mapping {
	var clean []mapping
	var current mapping
	candidate := false
	for line := range strings.Lines(smaps) {
		fields := strings.Fields(line)
		switch {
		case len(fields) < 2:
		case !strings.HasSuffix(fields[0], ":"):
			_, err := fmt.Sscanf(fields[0], "%x-%x", &current.start, &current.end)
			candidate = err == nil && strings.HasPrefix(fields[1], "r-") && strings.HasSuffix(line, " "+path+"\n")
		case fields[0] == "Anonymous:" || fields[0] == "Swap:":
			candidate = candidate && fields[1] == "0"
		case fields[0] == "VmFlags:" && candidate:
			clean = append(clean, current)
		}
	}
	return clean
}
