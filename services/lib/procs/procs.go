// Package procs owns GOMAXPROCS, the number of threads that run Go code at once. Nothing else may set it. It must never lower a
// number that the environment has fixed.
package procs

import (
	"os"
	"runtime"
	"strconv"
	"sync"
)

// wanted is what decides GOMAXPROCS. It is global because GOMAXPROCS is.
var wanted struct {
	sync.Mutex
	single bool
	extra  int
}

// WithExtra runs a task with GOMAXPROCS raised by one.
func WithExtra(task func()) {
	change(func() { wanted.extra++ })
	defer change(func() { wanted.extra-- })
	task()
}

func setSingle(single bool) { change(func() { wanted.single = single }) }

func change(update func()) {
	wanted.Lock()
	defer wanted.Unlock()
	update()
	switch n := fixed(); {
	case n > 0:
		runtime.GOMAXPROCS(n + wanted.extra)
	case wanted.single:
		runtime.GOMAXPROCS(1 + wanted.extra)
	default:
		// Setting GOMAXPROCS stops the runtime from tracking the container's CPU limit; this call resumes it.
		runtime.SetDefaultGOMAXPROCS()
		if wanted.extra > 0 {
			runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + wanted.extra)
		}
	}
}

// fixed is the environment's GOMAXPROCS. Only a positive number counts, as for the runtime.
func fixed() int {
	n, _ := strconv.Atoi(os.Getenv("GOMAXPROCS"))
	return n
}
