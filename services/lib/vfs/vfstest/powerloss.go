package vfstest

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/lib/vfs"
)

// PowerLoss is a file system for tests that can drop unsynced data. It uses real files and tracks what is durable: contents
// after Sync, directory entries after SyncDir. As with a journal, a prefix of the unsynced directory changes survives.
type PowerLoss struct {
	vfs.FS

	mu sync.Mutex
	// names lists the namespace states that a power loss may leave, newest last; the first is durable.
	names []map[string]*inode
}

// inode is a file, whatever its name.
type inode struct{ synced []byte }

// NewPowerLoss wraps a file system and tracks the files created from now on.
func NewPowerLoss(fs vfs.FS) *PowerLoss { return &PowerLoss{FS: fs, names: []map[string]*inode{{}}} }

// change appends a namespace state. The lock is held.
func (p *PowerLoss) change(f func(names map[string]*inode)) {
	next := maps.Clone(p.names[len(p.names)-1])
	f(next)
	p.names = append(p.names, next)
}

func (p *PowerLoss) now() map[string]*inode { return p.names[len(p.names)-1] }

// OpenFile opens a file whose unsynced bytes can be lost.
func (p *PowerLoss) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if flag&os.O_WRONLY != 0 {
		flag = flag&^os.O_WRONLY | os.O_RDWR // Sync reads what it makes durable
	}
	f, err := p.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.now()[name]
	if n == nil {
		n = &inode{}
		p.change(func(names map[string]*inode) { names[name] = n })
	}
	return powerLossFile{File: f, fs: p, inode: n}, nil
}

// Rename moves a file or a directory.
func (p *PowerLoss) Rename(from, to string) error {
	if err := p.FS.Rename(from, to); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.change(func(names map[string]*inode) {
		for name, n := range p.now() {
			if name == from || strings.HasPrefix(name, from+"/") {
				delete(names, name)
				names[to+strings.TrimPrefix(name, from)] = n
			}
		}
	})
	return nil
}

// Remove removes a file.
func (p *PowerLoss) Remove(name string) error {
	if err := p.FS.Remove(name); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.change(func(names map[string]*inode) { delete(names, name) })
	return nil
}

// SyncDir makes a directory's entries durable and, like a journal, all earlier changes too.
func (p *PowerLoss) SyncDir(name string) error {
	if err := p.FS.SyncDir(name); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = slices.Clone(p.names[len(p.names)-1:])
	return nil
}

// Lose simulates a power loss: synced data survives, and part of the rest. choose returns how much, from 0 to n. No file may
// be in use.
func (p *PowerLoss) Lose(choose func(what string, n int) int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	survivors := p.names[choose("changes of names", len(p.names)-1)]
	contents := map[*inode][]byte{}
	for name, n := range p.now() {
		data, err := p.ReadFile(name)
		if err != nil {
			return err
		}
		contents[n] = data
		if err := p.FS.Remove(name); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(survivors)) {
		n := survivors[name]
		data := n.synced
		// Bytes past the synced length may have reached the disk anyway, possibly with zero-filled holes.
		if now := contents[n]; len(now) > len(data) && string(now[:len(data)]) == string(data) {
			reached := len(data) + choose("bytes of "+filepath.Base(name), len(now)-len(data))
			length := reached + choose("zeros of "+filepath.Base(name), len(now)-reached)
			data = append(slices.Clone(now[:reached]), make([]byte, length-reached)...)
		}
		if err := os.WriteFile(name, data, 0o644); err != nil {
			return err
		}
		n.synced = data
	}
	p.names = []map[string]*inode{survivors}
	return nil
}

type powerLossFile struct {
	vfs.File
	fs    *PowerLoss
	inode *inode
}

func (f powerLossFile) Sync() error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	data := make([]byte, size)
	if n, err := f.ReadAt(data, 0); n < len(data) {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.inode.synced = data
	return nil
}
