// Package memfs is an in-memory disk that can lose unsynced data, for crash tests and simulations.
//
// It owns the model of a power loss. It must never hold a cluster's data.
//
// File contents are durable after Sync; later writes may survive, vanish, be torn, or read as zeros or old data. Directory
// changes are durable after SyncDir of any directory; as with a journal, a prefix of the later ones survives.
package memfs

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
)

// Disk is a file system. It is safe for concurrent use.
type Disk struct {
	now func() time.Time

	// mu also guards the inodes.
	mu sync.Mutex
	// names are the files and directories, durable those that a power loss cannot undo, and journal the changes in between.
	names   map[string]*inode
	durable map[string]*inode
	journal []change
}

// change is what one call does to the names: it gives each name its new inode, or nil if the name is removed. A power loss keeps or undoes a
// change as a whole, so a rename is atomic.
type change map[string]*inode

var _ vfs.FS = (*Disk)(nil)

// New creates an empty disk, whose files are dated by a clock.
func New(now func() time.Time) *Disk {
	return &Disk{now: now, names: map[string]*inode{}, durable: map[string]*inode{}}
}

// inode is a file or a directory.
type inode struct {
	isDir    bool
	data     []byte
	durable  []byte
	modified time.Time
}

func (d *Disk) apply(c change) {
	merge(d.names, c)
	d.journal = append(d.journal, c)
}

func merge(names map[string]*inode, c change) {
	for name, n := range c {
		if n == nil {
			delete(names, name)
		} else {
			names[name] = n
		}
	}
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// OpenFile opens a file.
func (d *Disk) OpenFile(name string, flag int, _ os.FileMode) (vfs.File, error) {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[name]
	switch {
	case n != nil && n.isDir:
		return nil, pathError("open", name, fs.ErrInvalid)
	case n == nil && (flag&os.O_CREATE == 0 || !d.hasDir(filepath.Dir(name))):
		return nil, pathError("open", name, fs.ErrNotExist)
	case n == nil:
		n = &inode{modified: d.now()}
		d.apply(change{name: n})
	}
	if flag&os.O_TRUNC != 0 {
		n.data = n.data[:0]
		n.modified = d.now()
	}
	return &file{n, d}, nil
}

// ReadFile reads a whole file.
func (d *Disk) ReadFile(name string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[filepath.Clean(name)]
	if n == nil || n.isDir {
		return nil, pathError("read", name, fs.ErrNotExist)
	}
	return slices.Clone(n.data), nil
}

func (d *Disk) hasDir(name string) bool { return d.names[name] != nil && d.names[name].isDir }

// ReadDir lists a directory, sorted by name.
func (d *Disk) ReadDir(name string) ([]fs.DirEntry, error) {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.hasDir(name) {
		return nil, pathError("readdir", name, fs.ErrNotExist)
	}
	var out []fs.DirEntry
	for path, n := range d.names {
		if filepath.Dir(path) == name && path != name {
			out = append(out, fs.FileInfoToDirEntry(n.info(path)))
		}
	}
	slices.SortFunc(out, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return out, nil
}

// Stat describes a file or directory.
func (d *Disk) Stat(name string) (fs.FileInfo, error) {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[name]
	if n == nil {
		return nil, pathError("stat", name, fs.ErrNotExist)
	}
	return n.info(name), nil
}

// MkdirAll creates a directory and its parents.
func (d *Disk) MkdirAll(name string, _ os.FileMode) error {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	made := change{}
	for dir := name; ; dir = filepath.Dir(dir) {
		if n := d.names[dir]; n != nil && !n.isDir {
			return pathError("mkdir", dir, fs.ErrExist)
		} else if n == nil {
			made[dir] = &inode{isDir: true, modified: d.now()}
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	if len(made) > 0 {
		d.apply(made)
	}
	return nil
}

// Rename moves a file or directory; it replaces a file.
func (d *Disk) Rename(from, to string) error {
	from = filepath.Clean(from)
	to = filepath.Clean(to)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.names[from] == nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: fs.ErrNotExist}
	}
	moved := change{}
	for name := range d.removalOf(from) {
		moved[name] = nil
		moved[to+strings.TrimPrefix(name, from)] = d.names[name]
	}
	d.apply(moved)
	return nil
}

// removalOf is the change that removes a name and all below it.
func (d *Disk) removalOf(parent string) change {
	gone := change{}
	for name := range d.names {
		if name == parent || strings.HasPrefix(name, parent+string(filepath.Separator)) {
			gone[name] = nil
		}
	}
	return gone
}

// Remove removes a file or an empty directory.
func (d *Disk) Remove(name string) error {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.names[name] == nil {
		return pathError("remove", name, fs.ErrNotExist)
	}
	if len(d.removalOf(name)) > 1 {
		return pathError("remove", name, fs.ErrExist)
	}
	d.apply(change{name: nil})
	return nil
}

// RemoveAll removes a file or a directory with everything in it.
func (d *Disk) RemoveAll(name string) error {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if gone := d.removalOf(name); len(gone) > 0 {
		d.apply(gone)
	}
	return nil
}

// Chtimes sets when a file was modified.
func (d *Disk) Chtimes(name string, modified time.Time) error {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[name]
	if n == nil {
		return pathError("chtimes", name, fs.ErrNotExist)
	}
	n.modified = modified
	return nil
}

// SyncDir makes all changes of names so far durable.
func (d *Disk) SyncDir(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.hasDir(filepath.Clean(name)) {
		return pathError("sync", name, fs.ErrNotExist)
	}
	d.commit(len(d.journal))
	return nil
}

// commit makes the first changes of the journal durable.
func (d *Disk) commit(changes int) {
	for _, c := range d.journal[:changes] {
		merge(d.durable, c)
	}
	d.journal = d.journal[changes:]
}

// LosePower brings the disk to a state that a power loss could leave. It makes its random choices with draw, which returns a number from 0 to
// n-1. Files that are open keep working on their old bytes, which nobody else sees any more.
func (d *Disk) LosePower(draw func(n int) int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.commit(draw(len(d.journal) + 1))
	d.journal = nil
	left := map[string]*inode{}
	for _, name := range slices.Sorted(maps.Keys(d.durable)) {
		left[name] = d.durable[name].afterPowerLoss(draw)
	}
	d.names = left
	d.durable = maps.Clone(left)
}

// afterPowerLoss returns what is left of a file. The prefix that has not changed since the last sync always survives. The rest meets one of
// five fates, of which the last three tear it at a random offset.
func (n *inode) afterPowerLoss(draw func(n int) int) *inode {
	same := 0
	for same < len(n.data) && same < len(n.durable) && n.data[same] == n.durable[same] {
		same++
	}
	data := n.durable
	if same < len(n.data) || same < len(n.durable) {
		at := same + draw(len(n.data)-same+1)
		switch draw(5) {
		case 0: // nothing since the last sync
		case 1: // everything
			data = n.data
		case 2: // cut anywhere
			data = n.data[:at]
		case 3: // the size is there, the bytes are not
			data = append(slices.Clone(n.data[:at]), make([]byte, len(n.data)-at)...)
		case 4: // what was there before is still there behind what has been written over it
			data = append(slices.Clone(n.data[:at]), n.durable[min(at, len(n.durable)):]...)
		}
	}
	return &inode{isDir: n.isDir, data: slices.Clone(data), durable: slices.Clone(data), modified: n.modified}
}

// info describes a file under a name.
func (n *inode) info(name string) fs.FileInfo {
	// An archive's entry is an fs.FileInfo that can be built from its fields.
	entry := tar.Header{Name: filepath.Base(name), Size: int64(len(n.data)), ModTime: n.modified, Mode: 0o644}
	if n.isDir {
		entry.Typeflag = tar.TypeDir
		entry.Mode = 0o755
	}
	return entry.FileInfo()
}

// file is an open file.
type file struct {
	*inode
	disk *Disk
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return bytes.NewReader(f.data).ReadAt(p, off)
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.resize(max(len(f.data), int(off)+len(p)))
	copy(f.data[off:], p)
	f.modified = f.disk.now()
	return len(p), nil
}

func (f *file) WriteBuffers(buffers [][]byte, offset int64) (int64, error) {
	n, err := f.WriteAt(bytes.Join(buffers, nil), offset)
	return int64(n), err
}

// resize cuts the data, or adds zeros.
func (n *inode) resize(size int) {
	if size <= len(n.data) {
		n.data = n.data[:size]
		return
	}
	n.data = append(n.data, make([]byte, size-len(n.data))...)
}

func (f *file) Reserve(int64) error { return nil }

func (f *file) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.resize(int(size))
	f.modified = f.disk.now()
	return nil
}

func (f *file) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.durable = slices.Clone(f.data)
	return nil
}

func (f *file) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return int64(len(f.data)), nil
}

func (f *file) Close() error { return nil }

// Pin returns nil: a file in memory has no descriptor.
func (f *file) Pin() (*os.File, error) { return nil, nil }

func (f *file) Unpin() {}

// WriteBack does nothing: it promises no durability.
func (*Disk) WriteBack(vfs.Range) {}

// WritingBack reports false.
func (*Disk) WritingBack(vfs.Range) bool { return false }
