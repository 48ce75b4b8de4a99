package vfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes is the unit of the block counts. Bsize is only the best size for a write, which is 256 times as large on virtiofs.
func blockBytes(st *unix.Statfs_t) uint64 { return uint64(max(0, cmp.Or(st.Frsize, st.Bsize))) }
