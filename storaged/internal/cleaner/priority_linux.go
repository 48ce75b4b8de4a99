package cleaner

import (
	"runtime"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/lib/procs"
)

// niceness is the nice value of cleaner threads, which reduces their CPU share under contention.
const niceness = 10

// lowerPriority permanently lowers the calling goroutine's priority, in favor of produce and fetch. It does nothing if the
// system does not allow that.
func lowerPriority() {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
}

// withExtraProc runs a pass with GOMAXPROCS raised by one. A low-priority thread keeps its Go scheduler slot while the
// kernel makes it wait, which would otherwise take that slot away from produce and fetch.
func withExtraProc(pass func()) { procs.WithExtra(pass) }
