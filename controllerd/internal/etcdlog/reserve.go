package etcdlog

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
)

const (
	reserveFile = "ballast"
	// roomForReserve is the multiple of its own size that must be free before the reserve is created.
	roomForReserve   = 8
	reserveStepBytes = 4 << 20
	diskInterval     = time.Second
)

// keepReserve maintains a file that reserves disk space. A start on a full disk deletes the file, so that
// the quorum can run and truncate its log. The file is recreated when there is plenty of space.
func keepReserve(dir string, bytes int64, logger *slog.Logger) error {
	if bytes <= 0 {
		return nil
	}
	_, free, err := vfs.Space(dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, reserveFile)
	switch _, err := os.Stat(path); {
	case err == nil && free < bytes/2:
		logger.Warn("the disk of the metadata quorum is full; deleting the reserve file to keep running; free disk space soon", "dir", dir, "free_bytes", free)
		return os.Remove(path)
	case errors.Is(err, fs.ErrNotExist) && free > roomForReserve*bytes:
		return makeReserve(path, bytes)
	case errors.Is(err, fs.ErrNotExist) || err == nil:
		return nil
	default:
		return err
	}
}

// reserveBytes scales the reserve down on a small volume.
func reserveBytes(c Config) int64 {
	total, _, _ := vfs.Space(c.Dir) // No size, no reserve.
	return min(c.ReserveBytes, total/32)
}

// watchDisk keeps the member running when something else fills its disk, since etcd does not survive a failed write. The WAL is
// allocated ahead by etcd, and the database here. Other files get space from the reserve, a step at a time.
func (m *Member) watchDisk(ctx context.Context, c Config) {
	path := filepath.Join(c.Dir, reserveFile)
	want := reserveBytes(c)
	for allocatedFor := int64(-1); ctx.Err() == nil; _ = lifecycle.Tick(ctx, diskInterval) {
		var held int64
		if info, err := os.Stat(path); err == nil {
			held = info.Size()
		}
		switch _, free, err := vfs.Space(c.Dir); {
		case err != nil:
		case free < reserveStepBytes/4 && held > 0:
			held = max(0, held-reserveStepBytes)
			m.logger.Warn("the disk of the metadata quorum is full; using the reserve", "dir", c.Dir, "bytes_left", held)
			_ = os.Truncate(path, held) // All of this is tried again in the next round.
		case free > roomForReserve*want && held < want:
			_ = makeReserve(path, want)
		}
		if size := m.etcd.Server.Backend().Size(); size != allocatedFor && allocate(datadir.ToBackendFileName(c.Dir), size+reserveStepBytes) == nil {
			allocatedFor = size
		}
	}
}

// allocate reserves blocks for a file without changing its size or contents.
func allocate(path string, bytes int64) error {
	f, err := vfs.OS{}.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Reserve(bytes), f.Close())
}

func makeReserve(path string, bytes int64) error {
	f, err := vfs.OS{}.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Reserve(bytes), f.Truncate(bytes), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
