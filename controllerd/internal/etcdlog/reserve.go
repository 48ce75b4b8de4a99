package etcdlog

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/lib/vfs"
)

const (
	reserveFile = "ballast"
	// roomForReserve is the multiple of its own size that must be free before the reserve is created.
	roomForReserve = 8
)

// keepReserve maintains a file that reserves disk space. A full disk stops the member; the next start deletes the file, so that
// the quorum can run and truncate its log. The file is recreated when there is plenty of space.
func keepReserve(dir string, bytes int64, logger *slog.Logger) error {
	if bytes <= 0 {
		return nil
	}
	free, err := freeBytes(dir)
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

func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	return int64(st.Bavail) * int64(st.Bsize), nil //nolint:unconvert // Its type differs between systems.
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
