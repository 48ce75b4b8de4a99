//go:build !linux

package vfs

import "golang.org/x/sys/unix"

// blockBytes is the unit of the block counts.
func blockBytes(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }
