package vfs

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

// Space returns the size of the volume that holds a path, and the space available to unprivileged users, in bytes. As in df's Use%,
// the free space that only root may use counts for neither, so that all who show how full a disk is agree.
func Space(path string) (total, free int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return 0, 0, fmt.Errorf("free space of %s: %w", path, err)
	}
	block := blockBytes(&st)
	usable := st.Blocks - min(st.Bfree, st.Blocks) + st.Bavail
	return int64(min(min(usable, st.Blocks)*block, math.MaxInt64)), int64(min(st.Bavail*block, math.MaxInt64)), nil
}

// IsFull reports whether an operation failed for lack of space or quota.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }
