package playground

import (
	"errors"
	"os/exec"
	"runtime"
)

// spawner starts children on one thread that lives as long as the supervisor. The kernel ties a child's lifetime to the thread
// that started it, not to the process, so that thread must never exit before the supervisor does.
type spawner struct {
	requests chan func()
	// ended is closed when the supervisor is done, and with it all children.
	ended chan struct{}
}

func newSpawner() *spawner {
	s := &spawner{requests: make(chan func()), ended: make(chan struct{})}
	go func() {
		runtime.LockOSThread()
		for {
			select {
			case start := <-s.requests:
				start()
			case <-s.ended:
				return
			}
		}
	}()
	return s
}

func (s *spawner) start(cmd *exec.Cmd) error {
	tieToParent(cmd)
	done := make(chan error)
	select {
	case s.requests <- func() { done <- cmd.Start() }:
		return <-done
	case <-s.ended:
		return errors.New("the playground has ended")
	}
}
