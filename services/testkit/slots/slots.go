// Package slots lets the cluster tests of several processes wait in one queue, so that the machine is neither idle nor overloaded.
//
// A slot is a locked file, so a process that dies frees its own. A test must never wait for a slot that only its own end would free.
// Without DirEnv there is no queue, and go test's -parallel is the only limit.
package slots

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// DirEnv names the directory of the queue. With it, -parallel must let all tests start, because those that wait here count as running.
const DirEnv = "CHANCERY_TEST_SLOTS"

const (
	// perCore follows from a test with a cluster computing for about half of its time. With more, real timeouts expire.
	perCore = 2
	poll    = 20 * time.Millisecond
)

// process is this process's end of the queue.
var process = newQueue(os.Getenv(DirEnv), perCore*runtime.NumCPU())

// Parallel replaces t.Parallel in tests with clusters. It returns when the test has a slot.
func Parallel(t *testing.T) {
	t.Helper()
	if process.isHolder(t.Name()) { // It would keep its slots while it waits for the serial tests, which need them.
		t.Fatal("call slots.Parallel before starting a cluster")
	}
	t.Parallel()
	process.take(t, 1)
}

// Serial gives a core's slots to a test that has none, and so is not parallel. Such tests are heavy, or sensitive to load.
func Serial(t testing.TB) {
	t.Helper()
	if process.spareOf(t.Name()) != nil {
		return
	}
	process.serial.Lock()
	defer process.serial.Unlock()
	if !process.isHolder(t.Name()) {
		process.take(t, perCore)
	}
}

type queue struct {
	dir   string
	slots int
	// turn belongs to the one test of this process that polls the files.
	turn chan struct{}
	// serial keeps a test that starts several clusters at once from taking slots for each.
	serial sync.Mutex

	mu sync.Mutex
	// spare has a token for each test with slots. While it waits for its parallel subtests, one of them at a time runs in its place.
	spare map[string]chan struct{}
}

func newQueue(dir string, slots int) *queue {
	return &queue{dir: dir, slots: slots, turn: make(chan struct{}, 1), spare: map[string]chan struct{}{}}
}

func (q *queue) isHolder(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.spare[name] != nil
}

// spareOf returns the token of a test or of its nearest ancestor that has one, or nil.
func (q *queue) spareOf(name string) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.spare[name] == nil && strings.Contains(name, "/") {
		name = name[:strings.LastIndex(name, "/")]
	}
	return q.spare[name]
}

// take holds slots until the test and its subtests have ended.
func (q *queue) take(t testing.TB, n int) {
	t.Helper()
	if q.dir == "" {
		return
	}
	began := time.Now()
	release, err := q.await(n, q.spareOf(t.Name()))
	if err != nil {
		t.Fatalf("wait for a slot in %s: %v", DirEnv, err)
	}
	t.Logf("queued for %.1f s", time.Since(began).Seconds()) // .ci/slowest.jq subtracts this.
	token := make(chan struct{}, 1)
	token <- struct{}{}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.spare[t.Name()] = token
	t.Cleanup(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.spare, t.Name())
		release()
	})
}

// await returns when it has n slots, or else the token of an ancestor.
func (q *queue) await(n int, spare chan struct{}) (release func(), err error) {
	giveBack := func() { spare <- struct{}{} }
	select {
	case <-spare:
		return giveBack, nil
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	}
	// Only the process at the head collects slots, so two never hold a part each. It pauses first, so the processes take turns there.
	var head, held locks
	defer head.release()
	for len(held) < n {
		select {
		case <-spare:
			held.release()
			return giveBack, nil
		case <-time.After(poll):
		}
		if len(head) == 0 {
			err = head.try(filepath.Join(q.dir, "head"))
		}
		for i := 0; err == nil && len(head) > 0 && len(held) < n && i < q.slots; i++ {
			err = held.try(filepath.Join(q.dir, fmt.Sprint("slot-", i)))
		}
		if err != nil {
			held.release()
			return nil, err
		}
	}
	return held.release, nil
}

type locks []*os.File

// try adds a file unless it is locked already.
func (l *locks) try(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		*l = append(*l, f)
		return nil
	}
	f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	return err
}

func (l *locks) release() {
	for _, f := range *l {
		f.Close()
	}
}
