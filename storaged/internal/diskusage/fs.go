package diskusage

import (
	"io/fs"
	"os"

	"chancery.example/chancery.git/services/base/vfs"
)

// FS returns the meter's file system, through which all changes to logs must go.
func (m *Meter) FS() vfs.FS { return watched{m.fs, m} }

type watched struct {
	vfs.FS
	meter *Meter
}

func (w watched) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	if err != nil || flag&(os.O_WRONLY|os.O_RDWR) == 0 {
		return f, err
	}
	d := w.meter.find(name, false)
	if d == nil {
		return f, nil
	}
	if flag&os.O_CREATE != 0 {
		w.meter.wrote(d, blockBytes)
		w.meter.find(name, true)
	}
	return &file{f, w.meter, d}, nil
}

// ReadDir is how the meter learns of a log that is opened and not written to.
func (w watched) ReadDir(name string) ([]fs.DirEntry, error) {
	defer w.meter.find(name, false)
	return w.FS.ReadDir(name)
}

func (w watched) MkdirAll(name string, perm os.FileMode) error {
	defer w.meter.find(name, true)
	return w.FS.MkdirAll(name, perm)
}

func (w watched) Rename(from, to string) error {
	defer w.meter.renamed(from, to)
	return w.FS.Rename(from, to)
}

func (w watched) Remove(name string) error {
	defer w.meter.find(name, true)
	return w.FS.Remove(name)
}

func (w watched) RemoveAll(name string) error {
	defer w.meter.find(name, true)
	return w.FS.RemoveAll(name)
}

// file is a writable file of a tenant.
type file struct {
	vfs.File
	meter *Meter
	dir   *dir
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.meter.wrote(f.dir, int64(n))
	return n, err
}

func (f *file) WriteBuffers(buffers [][]byte, offset int64) (int64, error) {
	n, err := f.File.WriteBuffers(buffers, offset)
	f.meter.wrote(f.dir, n)
	return n, err
}

func (f *file) Truncate(size int64) error {
	defer f.meter.find(f.dir.path, true)
	return f.File.Truncate(size)
}

// Reserve does nothing. It would take a segment's worth of disk for each empty partition, at no rate that a limit could hold
// back. Apache Kafka's preallocation takes none either: its files are sparse.
func (*file) Reserve(int64) error { return nil }
