package writeback

import (
	"os"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
)

// marginBytes keeps write-back clear of a segment's end. On some devices, an append waits while its page is being written.
const marginBytes = 64 << 10

// FS returns a view of a file system that queues the growth of the files which are segments.
func (q *Queue) FS(inner vfs.FS, isSegment func(name string) bool) vfs.FS {
	return &watchedFS{inner, q, isSegment}
}

type watchedFS struct {
	vfs.FS
	queue     *Queue
	isSegment func(name string) bool
}

func (s *watchedFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil || flag == os.O_RDONLY || !s.isSegment(name) {
		return f, err
	}
	return &segment{File: f, queue: s.queue, growth: growth{name: name, lastStepAt: time.Now()}}, nil
}

type segment struct {
	vfs.File
	queue  *Queue
	growth growth
}

// stepsEnd returns where the whole steps of a segment of some size end.
func stepsEnd(size int64) int64 { return max(size-marginBytes, 0) / stepBytes * stepBytes }

// wrote takes no lock for a write that completes no step.
func (f *segment) wrote(offset, bytes int64) {
	if from, to := stepsEnd(offset), stepsEnd(offset+bytes); from < to {
		f.queue.add(&f.growth, from, to)
	}
}

func (f *segment) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.wrote(offset, int64(n))
	return n, err
}

func (f *segment) WriteBuffers(buffers [][]byte, offset int64) (int64, error) {
	n, err := f.File.WriteBuffers(buffers, offset)
	f.wrote(offset, n)
	return n, err
}

// Sync writes all that waits.
func (f *segment) Sync() error {
	f.queue.syncBegan.Store(true)
	f.queue.remove(&f.growth)
	return f.File.Sync()
}

func (f *segment) Close() error {
	f.queue.remove(&f.growth)
	return f.File.Close()
}
