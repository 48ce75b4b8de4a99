package procs

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"time"
)

// clocks are CPU times at one moment.
type clocks struct {
	at time.Time
	// used is the process's. idle is that of all the machine's cores; 0 if either is unknown.
	used, idle time.Duration
}

func readClocks() clocks {
	c := clocks{at: time.Now()}
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return c
	}
	c.used = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	if stat, err := os.Open("/proc/stat"); err == nil {
		defer stat.Close()
		c.idle = idleTime(stat)
	}
	return c
}

// idleTime reads the first line of /proc/stat, which sums all cores. A core that waits for a disk is free too.
func idleTime(stat io.Reader) time.Duration {
	const tick = 10 * time.Millisecond
	var line [128]byte
	n, _ := stat.Read(line[:])
	var user, nice, system, idle, ioWait int64
	if _, err := fmt.Sscanf(string(line[:n]), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait); err != nil {
		return 0
	}
	return time.Duration(idle+ioWait) * tick
}
