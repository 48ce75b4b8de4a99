package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// usage is what processes have used: CPU time since their start, resident memory now.
type usage struct {
	cpuSeconds float64
	rssMiB     float64
	// privateMiB leaves out the binary's pages, which all processes share.
	privateMiB float64
	// peakMiB adds up the most that each process has had resident.
	peakMiB float64
}

// cpuSeconds reads a process's CPU clock, which counts nanoseconds. The ticks in /proc are too coarse for an idle process.
func cpuSeconds(pid int) (float64, error) {
	var t unix.Timespec
	clock := int32(^pid<<3 | 2) // What clock_getcpuclockid returns on Linux.
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read the CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()).Seconds(), nil
}

// usage leaves out processes that have ended; alive reports those.
func (c *deployment) usage() usage {
	var u usage
	for _, pid := range c.pids {
		seconds, _ := cpuSeconds(pid)
		u.cpuSeconds += seconds
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		for line := range strings.Lines(string(status)) {
			var name string
			var kib float64
			_, _ = fmt.Sscan(line, &name, &kib) // Lines without a number are of no interest.
			switch name {
			case "VmRSS:":
				u.rssMiB += kib / 1024
			case "VmHWM:":
				u.peakMiB += kib / 1024
			case "RssAnon:":
				u.privateMiB += kib / 1024
			}
		}
	}
	return u
}

// alive fails if a process has ended, since the figures would then lack its share.
func (c *deployment) alive() error {
	for _, pid := range c.pids {
		if err := unix.Kill(pid, 0); errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("process %d has ended", pid)
		}
	}
	return nil
}
