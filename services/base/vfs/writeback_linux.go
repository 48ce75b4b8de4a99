package vfs

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// WriteBack opens the file for itself, so that the file's owner can close it while the call blocks.
func (OS) WriteBack(r Range) {
	fd, err := open(r.Name, os.O_RDONLY, 0)
	if err != nil {
		return
	}
	// A WAIT flag would consume the error of a failed write, which the file's next sync must report.
	_ = unix.SyncFileRange(fd, r.Offset, r.Length, unix.SYNC_FILE_RANGE_WRITE)
	_ = unix.Close(fd)
}

// WritingBack asks cachestat, which Linux has since 6.5. Without it, the whole host's unfinished writes stand for the range's.
func (o OS) WritingBack(r Range) bool {
	fd, err := open(r.Name, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }() // read-only
	var pages unix.Cachestat_t
	if unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(r.Offset), Len: uint64(r.Length)}, &pages, 0) == nil {
		return pages.Writeback > 0
	}
	meminfo, _ := o.ReadFile("/proc/meminfo")
	return hostIsWritingBack(string(meminfo))
}

func hostIsWritingBack(meminfo string) bool {
	// Other programs write too, so a host's figure is rarely zero.
	const usualKiB = 4 << 10
	_, rest, _ := strings.Cut(meminfo, "\nWriteback:")
	var kiB int64
	_, err := fmt.Sscan(rest, &kiB)
	return err == nil && kiB > usualKiB
}
