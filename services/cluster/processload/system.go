package processload

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// number returns a field of a file; 0 if there is none, or it is a word such as "max".
func number(root fs.FS, name string, field int) float64 {
	text, _ := fs.ReadFile(root, name)
	fields := strings.Fields(string(text))
	if field >= len(fields) {
		return 0
	}
	n, _ := strconv.ParseInt(fields[field], 10, 64)
	return float64(n)
}

// waitedForProcessors sums the time that the threads have spent in Linux's run queues.
// It is 0 where the file system at the path proc does not tell.
func waitedForProcessors(proc string, pid int) (waited time.Duration) {
	system, err := procfs.NewFS(proc)
	if err != nil {
		return 0
	}
	threads, _ := system.AllThreads(pid)
	for _, thread := range threads {
		times, _ := thread.Schedstat() // The thread may have ended.
		waited += time.Duration(times.WaitingNanoseconds)
	}
	return waited
}

// quotaCores returns the lowest CPU quota of the process's cgroup and those above it; 0 for none. GOMAXPROCS does not tell it,
// because the runtime rounds the quota up, and to at least two.
func quotaCores(root fs.FS) (lowest float64) {
	memberships, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(memberships)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		// A container may have its own cgroup mounted as the root, where this walk ends.
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			cores := quotaOfGroup(root, fields[1], group)
			if cores > 0 && (lowest == 0 || cores < lowest) {
				lowest = cores
			}
			if group == "/" {
				break
			}
		}
	}
	return lowest
}

// quotaOfGroup reads a cgroup of version 1, which names its controllers, or of version 2.
func quotaOfGroup(root fs.FS, controllers, group string) (cores float64) {
	var quota, period float64
	switch {
	case controllers == "":
		file := path.Join("sys/fs/cgroup", group, "cpu.max")
		quota = number(root, file, 0)
		period = number(root, file, 1)
	case slices.Contains(strings.Split(controllers, ","), "cpu"):
		dir := path.Join("sys/fs/cgroup/cpu", group)
		quota = number(root, path.Join(dir, "cpu.cfs_quota_us"), 0)
		period = number(root, path.Join(dir, "cpu.cfs_period_us"), 0)
	}
	if quota <= 0 || period <= 0 {
		return 0
	}
	return quota / period
}
