// Package diskusage knows how much disk each tenant's replicas hold: every block of every file in their directories, whatever it is
// for and whether or not it waits for deletion.
//
// It sees writes as a layer of the file system, and counts them at once. After any other change it measures the directory again,
// in the background. It must never know the format of a log, nor delay a write.
package diskusage

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Interval is how often Measure should be called.
const Interval = 250 * time.Millisecond

const (
	// blockBytes is what a new file counts until it is measured.
	blockBytes = 4096
	// statBlockBytes is the unit in which the kernel reports a file's blocks.
	statBlockBytes = 512
	// leastUnmeasuredBytes and an eighth of a directory may be written before it is measured again. Writes overstate the growth if
	// they land in blocks that a file has already.
	leastUnmeasuredBytes = 256 << 10
	// A directory rests for restFactor times as long as its measurement took, up to maxRest, before it is measured again.
	restFactor, maxRest = 20, 10 * time.Second
)

// Meter has the directories of tenants' replicas. It is safe for concurrent use.
type Meter struct {
	fs  vfs.FS
	add func(p tenant.Prefix, bytes int64)

	mu   sync.Mutex
	dirs map[string]*dir
	// stale holds the directories that have to be measured, by the log directory that they are in.
	stale map[string]map[*dir]struct{}
}

// dir is the directory of one replica.
type dir struct {
	path   string
	tenant tenant.Prefix
	// measuring guards restUntil. A measurement that hung with its disk may still be running when the next begins.
	measuring sync.Mutex
	restUntil time.Time

	mu sync.Mutex
	// The tenant is charged measured, and what was written since.
	measured, written int64
	gone              bool
	// waived means that the tenant is charged nothing.
	waived bool
}

// New returns a meter of a file system, which tells add how the bytes of a tenant change.
func New(fsys vfs.FS, add func(p tenant.Prefix, bytes int64)) *Meter {
	return &Meter{fs: fsys, add: add, dirs: map[string]*dir{}, stale: map[string]map[*dir]struct{}{}}
}

// replicaDirOf returns the directory of a tenant's replica, given its own path or that of a file in it; empty for any other path.
func replicaDirOf(name string) string {
	for range 2 {
		if tenant.PrefixOf(filepath.Base(name)) != "" {
			return name
		}
		name = filepath.Dir(name)
	}
	return ""
}

// find returns the directory of a name, or nil if it is no tenant's. One that is new or changed will be measured.
func (m *Meter) find(name string, changed bool) *dir {
	path := replicaDirOf(name)
	if path == "" {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.dirs[path]
	if d == nil {
		d = &dir{path: path, tenant: tenant.PrefixOf(filepath.Base(path))}
		changed = true
		m.dirs[path] = d
	}
	if changed {
		m.markStale(d)
	}
	return d
}

// Charge says whether a replica's directory counts, as it does at first. The extra replica of a move does not.
func (m *Meter) Charge(path string, charged bool) {
	d := m.find(path, false)
	if d == nil {
		return
	}
	d.mu.Lock()
	bytes := d.measured + d.written
	changed := d.waived == charged
	d.waived = !charged
	d.mu.Unlock()
	switch {
	case changed && charged:
		m.add(d.tenant, bytes)
	case changed:
		m.add(d.tenant, -bytes)
	}
}

// renamed keeps a waiver with its directory, so that a replica that has moved away does not count again until it is deleted.
func (m *Meter) renamed(from, to string) {
	if d := m.find(from, true); d != nil && d.path == from {
		d.mu.Lock()
		waived := d.waived
		d.mu.Unlock()
		m.Charge(to, !waived)
	}
	m.find(to, true)
}

// markStale needs m.mu.
func (m *Meter) markStale(d *dir) {
	logDir := filepath.Dir(d.path)
	if m.stale[logDir] == nil {
		m.stale[logDir] = map[*dir]struct{}{}
	}
	m.stale[logDir][d] = struct{}{}
}

// wrote charges bytes at once, so that a limit holds between two measurements.
func (m *Meter) wrote(d *dir, bytes int64) {
	d.mu.Lock()
	if d.gone {
		d.mu.Unlock()
		return
	}
	threshold := max(leastUnmeasuredBytes, d.measured/8)
	due := d.written <= threshold && d.written+bytes > threshold
	d.written += bytes
	waived := d.waived
	d.mu.Unlock()
	if !waived {
		m.add(d.tenant, bytes)
	}
	if due {
		m.find(d.path, true)
	}
}

// Measure measures the changed directories in a log directory. Each log directory has its own caller, so that a disk that hangs
// does not hold up the others.
func (m *Meter) Measure(logDir string) {
	m.mu.Lock()
	stale := m.stale[logDir]
	delete(m.stale, logDir)
	m.mu.Unlock()
	for d := range stale {
		if !m.measureIfRested(d) {
			m.mu.Lock()
			m.markStale(d)
			m.mu.Unlock()
		}
	}
}

// measureIfRested keeps a directory of very many files, which changes all the time, from taking the caller's whole time.
func (m *Meter) measureIfRested(d *dir) bool {
	if !d.measuring.TryLock() {
		return false
	}
	defer d.measuring.Unlock()
	began := time.Now()
	if began.Before(d.restUntil) {
		return false
	}
	done := m.measure(d)
	d.restUntil = time.Now().Add(min(restFactor*time.Since(began), maxRest))
	return done
}

// measure reports whether it is done with a directory. One that cannot be read keeps its charge.
func (m *Meter) measure(d *dir) bool {
	d.mu.Lock()
	written := d.written
	gone := d.gone
	d.mu.Unlock()
	if gone {
		return true
	}
	bytes, err := m.sizeOf(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	gone = err != nil && m.forget(d)
	d.mu.Lock()
	if gone {
		written = d.written
	}
	change := bytes - d.measured - written
	d.measured = bytes
	d.written -= written
	d.gone = gone
	// What was written meanwhile may now count twice.
	done := d.written <= leastUnmeasuredBytes
	waived := d.waived
	d.mu.Unlock()
	if !waived {
		m.add(d.tenant, change)
	}
	return done
}

// forget drops a directory that does not exist, unless one of that name has been made since it was looked for.
func (m *Meter) forget(d *dir) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.stale[filepath.Dir(d.path)][d]; again {
		return false
	}
	delete(m.dirs, d.path)
	return true
}

func (m *Meter) sizeOf(path string) (int64, error) {
	info, err := m.fs.Stat(path)
	if err != nil {
		return 0, err
	}
	entries, err := m.fs.ReadDir(path)
	if err != nil {
		return 0, err
	}
	bytes := blocksOf(info)
	for _, e := range entries {
		switch info, err := e.Info(); {
		case err == nil:
			bytes += blocksOf(info)
		case !errors.Is(err, fs.ErrNotExist):
			return 0, err
		}
	}
	return bytes, nil
}

// blocksOf is never less than the file's size: some file systems report blocks only once they have written them.
func blocksOf(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return max(info.Size(), stat.Blocks*statBlockBytes)
	}
	return info.Size()
}
