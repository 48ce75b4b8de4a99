package logdir

import (
	"errors"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// startPatience is how many timeouts a directory gets at the start, because giving it up then takes a restart to undo.
const startPatience = 4

var errHungAtStart = errors.New("it did not answer when the node started; see docs/runbooks/disk-hangs.md")

// FindHung returns the directories that would keep a node from starting with its others. If none answers, it waits for the first.
func FindHung(fsys vfs.FS, paths []string, timeout time.Duration) []string {
	if len(paths) < 2 || timeout <= 0 {
		return nil
	}
	answers := make(chan string, len(paths))
	for _, path := range paths {
		go func() {
			stall.New().Probe(fsys, path)
			answers <- path
		}()
	}
	hung := slices.Clone(paths)
	var giveUp <-chan time.Time
	for range paths {
		select {
		case answered := <-answers:
			hung = slices.DeleteFunc(hung, func(path string) bool { return path == answered })
			giveUp = time.After(startPatience * min(timeout, time.Hour))
		case <-giveUp:
			return hung
		}
	}
	return nil
}
