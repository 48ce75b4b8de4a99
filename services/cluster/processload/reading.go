// Package processload measures how much of its processors and memory this process uses.
//
// It owns what is read from the system and the runtime for that. It must never fail: what a system does not tell counts as zero.
package processload

import (
	"math"
	"os"
	"runtime"
	"runtime/metrics"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// maxSlowdown bounds what waiting adds to a process's work. On a crowded host, even an idle one's threads wait at each wake-up.
const maxSlowdown = 20

// Reading is the state of the process at one time.
type Reading struct {
	At time.Time
	// Used is the CPU time since the start. Waited is how long the threads that exist now have waited for a processor.
	Used, Waited time.Duration
	// Processors is how many goroutines may run at once. QuotaCores is the cgroup's limit; 0 for none.
	Processors int
	QuotaCores float64
	// MemoryLimitBytes is 0 without a limit.
	MemoryBytes, MemoryLimitBytes int64
}

// Read takes a reading. It opens a file for each thread, so it does not belong on the path of a request.
func Read() Reading {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for wrong arguments.
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(samples)
	r := Reading{
		At:          time.Now(),
		Used:        time.Duration(usage.Utime.Nano() + usage.Stime.Nano()),
		Waited:      waitedForProcessors("/proc", os.Getpid()),
		Processors:  runtime.GOMAXPROCS(0),
		QuotaCores:  quotaCores(os.DirFS("/")),
		MemoryBytes: int64(samples[0].Value.Uint64() - samples[1].Value.Uint64()),
	}
	if limit := samples[2].Value.Uint64(); limit < math.MaxInt64 {
		r.MemoryLimitBytes = int64(limit)
	}
	return r
}

// Since returns the use of the processors after an earlier reading.
func (r Reading) Since(earlier Reading) report.CPU {
	cpu := report.CPU{LimitCores: float64(r.Processors)}
	if r.QuotaCores > 0 {
		cpu.LimitCores = min(cpu.LimitCores, r.QuotaCores)
	}
	seconds := r.At.Sub(earlier.At).Seconds()
	if seconds <= 0 {
		return cpu
	}
	cpu.UsedCores = (r.Used - earlier.Used).Seconds() / seconds
	cpu.WaitingCores = max(0, r.Waited-earlier.Waited).Seconds() / seconds // A thread that ends takes its time along.

	// On a crowded host a process stays below its limit, and yet has no time to spare. It cannot get the host's other processors, however
	// many Go counts, if a thread waits all the time for each one that it uses.
	waiting := min(cpu.WaitingCores, (maxSlowdown-1)*cpu.UsedCores)
	wanted := (cpu.UsedCores + waiting) / float64(r.Processors)
	crowded := waiting / max(cpu.UsedCores, 1)
	cpu.BusyRatio = min(1, max(cpu.UsedCores/cpu.LimitCores, wanted, crowded))
	return cpu
}
