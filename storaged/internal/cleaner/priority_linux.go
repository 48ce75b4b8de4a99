package cleaner

import (
	"os"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// niceness is the nice value of cleaner threads, which reduces their CPU share under contention.
const niceness = 10

// lowerPriority permanently lowers the calling goroutine's priority, in favor of produce and fetch. It does nothing if the
// system does not allow that.
func lowerPriority() {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
}

// extraProcs counts the running passes. It is global because GOMAXPROCS is.
var extraProcs struct {
	sync.Mutex
	n int
}

// withExtraProc runs a pass with GOMAXPROCS raised by one. A low-priority thread keeps its Go scheduler slot while the
// kernel makes it wait, which would otherwise take that slot away from produce and fetch.
func withExtraProc(pass func()) {
	changeProcs(+1)
	defer changeProcs(-1)
	pass()
}

func changeProcs(by int) {
	extraProcs.Lock()
	defer extraProcs.Unlock()
	extraProcs.n += by
	if fixed, err := strconv.Atoi(os.Getenv("GOMAXPROCS")); err == nil && fixed > 0 {
		runtime.GOMAXPROCS(fixed + extraProcs.n)
		return
	}
	// Setting GOMAXPROCS stops the runtime from tracking the container's CPU limit; this call resumes it.
	runtime.SetDefaultGOMAXPROCS()
	if extraProcs.n > 0 {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + extraProcs.n)
	}
}
