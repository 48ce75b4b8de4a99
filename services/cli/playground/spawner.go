package playground

import (
	"errors"
	"os/exec"
	"runtime"
)

// spawner starts children on one thread that lives as long as the supervisor. The kernel ties a child's lifetime to the thread
// that started it, not to the process, so that thread must never exit before the supervisor does.
type spawner struct {
	requests chan spawnRequest
	// ended is closed when the supervisor is done, and with it all children.
	ended chan struct{}
}

type spawnRequest struct {
	cmd  *exec.Cmd
	done chan error
}

func newSpawner() *spawner {
	s := &spawner{requests: make(chan spawnRequest), ended: make(chan struct{})}
	go func() {
		runtime.LockOSThread()
		for {
			select {
			case r := <-s.requests:
				r.done <- r.cmd.Start()
			case <-s.ended:
				return
			}
		}
	}()
	return s
}

func (s *spawner) start(cmd *exec.Cmd) error {
	tieToParent(cmd)
	r := spawnRequest{cmd: cmd, done: make(chan error)}
	select {
	case s.requests <- r:
		return <-r.done
	case <-s.ended:
		return errors.New("the playground has ended")
	}
}
