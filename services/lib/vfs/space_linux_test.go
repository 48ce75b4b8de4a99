package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{"virtiofs": {Bsize: 1 << 20, Frsize: 4096}, "no fragment size": {Bsize: 4096}} {
		if got := blockBytes(&st); got != 4096 {
			t.Errorf("%s: got blocks of %d bytes, want 4096", name, got)
		}
	}
}
