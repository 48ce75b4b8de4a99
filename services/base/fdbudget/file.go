package fdbudget

import (
	"container/list"
	"io/fs"
	"os"
	"sync"

	"chancery.example/chancery.git/services/base/vfs"
)

// file is a vfs.File whose descriptor may be closed between operations. An operation on a cached file takes no
// process-wide lock.
type file struct {
	fs   *fileSystem
	name string
	flag int
	// changing is held while the descriptor is reopened or closed. It is taken before the budget's mutex.
	changing sync.Mutex

	mu sync.Mutex
	// handle and entry, its place in the cache, are nil while the file has no descriptor.
	handle vfs.File
	entry  *list.Element
	// users counts running operations and pins; either prevents eviction.
	users, pins int
	// recent gives the file a second chance at eviction.
	recent  bool
	evicted bool
	// err fails all further operations: the file was closed, or its eviction reported a delayed write error.
	err error
}

// use returns the open file, which stays open until done.
func (f *file) use() (vfs.File, error) {
	if h, err := f.useCached(); h != nil || err != nil {
		return h, err
	}
	f.changing.Lock()
	defer f.changing.Unlock()
	if h, err := f.useCached(); h != nil || err != nil {
		return h, err
	}
	return f.open(f.flag, 0)
}

func (f *file) useCached() (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.handle != nil {
		f.users++
		f.recent = true
	}
	return f.handle, f.err
}

func (f *file) done() {
	f.mu.Lock()
	f.users--
	f.mu.Unlock()
}

// admitEvery is how many reopened files it takes for one to get a full turn in the cache; the others are the next to be evicted
// unless they are used again. Otherwise producers that cycle through a few more partitions than fit would miss every time.
const admitEvery = 8

func (f *file) open(flag int, perm os.FileMode) (h vfs.File, err error) {
	b := f.fs.budget
	f.fs.withDescriptor(func() error { h, err = f.fs.FS.OpenFile(f.name, flag, perm); return err })
	if err != nil {
		b.open.Add(-1)
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handle, f.entry = h, b.cache.PushBack(f)
	if f.evicted {
		b.reopened++
		if b.reopened%admitEvery != 0 {
			b.cache.MoveToFront(f.entry)
		}
	}
	f.users++
	return h, nil
}

// detach takes the descriptor, if any, out of the cache. The caller holds all three mutexes.
func (f *file) detach() vfs.File {
	h := f.handle
	if h != nil {
		f.fs.budget.cache.Remove(f.entry)
		f.handle = nil
		f.entry = nil
	}
	return h
}

func (f *file) Close() error {
	b := f.fs.budget
	f.changing.Lock()
	defer f.changing.Unlock()
	b.mu.Lock()
	f.mu.Lock()
	h := f.detach()
	err := f.err
	f.err = fs.ErrClosed
	f.mu.Unlock()
	b.mu.Unlock()
	if h == nil {
		return err
	}
	defer b.open.Add(-1)
	return h.Close()
}

// evict closes one idle file and reports whether there was one.
func (b *Budget) evict() bool {
	f, h := b.victim()
	if f == nil {
		return false
	}
	defer f.changing.Unlock()
	if err := h.Close(); err != nil {
		f.mu.Lock()
		f.err = err
		f.mu.Unlock()
	}
	b.open.Add(-1)
	b.evictions.Add(1)
	return true
}

// victim picks a file by the CLOCK algorithm and detaches its descriptor. The file is returned with changing held.
func (b *Budget) victim() (*file, vfs.File) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range 2 * b.cache.Len() {
		f := b.cache.Front().Value.(*file)
		f.mu.Lock()
		if f.users == 0 && !f.recent && f.changing.TryLock() {
			h := f.detach()
			f.evicted = true
			f.mu.Unlock()
			return f, h
		}
		f.recent = false
		b.cache.MoveToBack(f.entry)
		f.mu.Unlock()
	}
	return nil, nil
}

func (f *file) Pin() (*os.File, error) {
	h, err := f.use()
	if err != nil {
		return nil, err
	}
	defer f.done()
	pinned, err := h.Pin()
	if pinned == nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pins == 0 && !f.fs.budget.hold(Pinned) {
		h.Unpin()
		return nil, nil
	}
	f.pins++
	f.users++
	return pinned, nil
}

func (f *file) Unpin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handle.Unpin()
	f.users--
	f.pins--
	if f.pins == 0 {
		f.fs.budget.unhold(Pinned)
	}
}

// using runs an operation on the open file.
func using[T any](f *file, op func(vfs.File) (T, error)) (none T, _ error) {
	h, err := f.use()
	if err != nil {
		return none, err
	}
	defer f.done()
	return op(h)
}

// do is using for an operation without a result.
func (f *file) do(op func(vfs.File) error) error {
	_, err := using(f, func(h vfs.File) (any, error) { return nil, op(h) })
	return err
}

func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	return using(f, func(h vfs.File) (int, error) { return h.ReadAt(p, offset) })
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	return using(f, func(h vfs.File) (int, error) { return h.WriteAt(p, offset) })
}

func (f *file) WriteBuffers(buffers [][]byte, offset int64) (int64, error) {
	return using(f, func(h vfs.File) (int64, error) { return h.WriteBuffers(buffers, offset) })
}

func (f *file) Size() (int64, error) { return using(f, vfs.File.Size) }

func (f *file) Reserve(size int64) error {
	return f.do(func(h vfs.File) error { return h.Reserve(size) })
}

func (f *file) Truncate(size int64) error {
	return f.do(func(h vfs.File) error { return h.Truncate(size) })
}

func (f *file) Sync() error { return f.do(vfs.File.Sync) }
