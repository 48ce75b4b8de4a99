package coldread

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/lru"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

const (
	blockSuffix     = ".block"
	temporarySuffix = ".tmp"
	// diskQueue is how many blocks wait to be written; more are dropped.
	diskQueue = 8
	// diskPause is how long writes are suspended after the disk fills up.
	diskPause = 30 * time.Second
)

// disk stores blocks evicted from memory as files: <segment id>-<index>-<CRC>.block. The files of an earlier process are
// recovered by name; a file whose contents do not match its name is dropped when it is read, so nothing has to be synced.
type disk struct {
	dir      string
	capacity int64
	logger   *slog.Logger

	queue chan *block

	mu    sync.Mutex
	files lru.Map[blockKey, diskBlock]
	// pausedUntil is set when the disk was full.
	pausedUntil time.Time
}

type diskBlock struct {
	key blockKey
	crc uint32
}

func (b diskBlock) name() string {
	return fmt.Sprintf("%s-%d-%08x%s", b.key.segment, b.key.index, b.crc, blockSuffix)
}

var blockName = regexp.MustCompile(`^(.+)-(\d+)-([0-9a-f]{8})\.`)

// parseName accepts only what name returns, which also rules out the parts that cannot be parsed.
func parseName(name string) (diskBlock, bool) {
	m := blockName.FindStringSubmatch(name)
	if m == nil {
		return diskBlock{}, false
	}
	segment, _ := uuid.Parse(m[1])
	index, _ := strconv.ParseInt(m[2], 10, 32)
	crc, _ := strconv.ParseUint(m[3], 16, 32)
	b := diskBlock{blockKey{segment, int32(index)}, uint32(crc)}
	return b, b.name() == name
}

// openDisk recovers the files left by a previous process.
func openDisk(dir string, capacity int64, logger *slog.Logger) (*disk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []fs.FileInfo
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), temporarySuffix) {
			os.Remove(filepath.Join(dir, e.Name()))
		} else if info, err := e.Info(); err == nil {
			found = append(found, info)
		}
	}
	slices.SortFunc(found, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	d := &disk{dir: dir, capacity: capacity, logger: logger, queue: make(chan *block, diskQueue)}
	for _, info := range found {
		if b, ok := parseName(info.Name()); ok {
			d.drop(b.key) // Only one file of a block can be right.
			d.files.Put(b.key, b, info.Size())
		}
	}
	d.trim()
	return d, nil
}

// offer queues a block for writing, or drops it if the writer is behind.
func (d *disk) offer(b *block) {
	b.data.Ref()
	select {
	case d.queue <- b:
	default:
		b.data.Free()
	}
}

// write stores the queued blocks until the context ends, and then those that wait: the next process would have to download them again.
func (d *disk) write(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			for range len(d.queue) {
				b := <-d.queue
				d.store(b)
				b.data.Free()
			}
			return
		case b := <-d.queue:
			d.store(b)
			b.data.Free()
		}
	}
}

func (d *disk) store(b *block) {
	d.mu.Lock()
	paused := time.Now().Before(d.pausedUntil)
	d.mu.Unlock()
	if paused || d.has(b.key) {
		return
	}
	entry := diskBlock{b.key, b.crc}
	name := filepath.Join(d.dir, entry.name())
	err := os.WriteFile(name+temporarySuffix, b.data.ReadOnlyData(), 0o644)
	if err == nil {
		err = os.Rename(name+temporarySuffix, name)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		os.Remove(name + temporarySuffix)
		d.pausedUntil = time.Now().Add(diskPause)
		if errors.Is(err, syscall.ENOSPC) {
			// Others need the space more than a cache does.
			d.trimTo(d.files.Size() / 2)
		}
		d.logger.Warn("cannot write to the disk cache; pausing writes", "file", name, "pause", diskPause, "error", err)
		return
	}
	d.files.Put(b.key, entry, int64(b.data.Len()))
	d.trim()
}

// trim evicts the oldest blocks once usage reaches 90%, down to 80%. The caller holds the lock.
func (d *disk) trim() {
	if d.files.Size() > d.capacity/10*9 {
		d.trimTo(d.capacity / 10 * 8)
	}
}

func (d *disk) trimTo(bytes int64) {
	for d.files.Size() > bytes {
		d.drop(d.files.Oldest())
	}
}

func (d *disk) drop(key blockKey) {
	b, ok := d.files.Remove(key)
	if !ok {
		return
	}
	if err := os.Remove(filepath.Join(d.dir, b.name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn("cannot remove a block from the disk cache", "file", b.name(), "error", err)
	}
}

// has reports whether a block is there.
func (d *disk) has(key blockKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.files.Has(key)
}

// get reads a block and checks it.
func (d *disk) get(key blockKey, want []byte, crc uint32) bool {
	d.mu.Lock()
	b, ok := d.files.Get(key)
	d.mu.Unlock()
	if !ok {
		return false
	}
	name := filepath.Join(d.dir, b.name())
	if b.crc == crc && readInto(name, want) == nil && segmentobject.Checksum(want) == crc {
		now := time.Now()
		if err := os.Chtimes(name, now, now); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.logger.Debug("cannot update the access time of a cached block", "file", name, "error", err)
		}
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.drop(key)
	return false
}

func readInto(name string, p []byte) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.ReadFull(f, p)
	return err
}

// forget drops the blocks of a segment.
func (d *disk) forget(segment uuid.UUID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key := range d.files.Keys() {
		if key.segment == segment {
			d.drop(key)
		}
	}
}

// bytes returns how much space is used.
func (d *disk) bytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.files.Size()
}
