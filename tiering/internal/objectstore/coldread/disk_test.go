package coldread

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/mem"
)

// TestUnusableDisk: a reader whose cache on disk cannot be used reads without one.
func TestUnusableDisk(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	config := DefaultConfig()
	config.DiskPath = filepath.Join(file, "cache")
	r, err := New(nil, config, Deps{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if r.disk != nil {
		t.Error("there is a cache below a file")
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// The writer may not get its turn before the reader is closed.
func TestQueuedBlocksAreStoredAtTheEnd(t *testing.T) {
	d, err := openDisk(t.TempDir(), 1<<20, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for i := range int32(diskQueue) {
		d.offer(&block{key: blockKey{index: i}, data: mem.SliceBuffer{1}})
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	d.write(ended)
	if got := d.bytes(); got != diskQueue {
		t.Errorf("%d blocks are on disk, want %d", got, diskQueue)
	}
}

// A name that is taken for a block's is written in the same way again, so that a file of somebody else is never dropped.
func FuzzParseName(f *testing.F) {
	f.Add("AAAAAAAAAAAAAAAAAAAAAA-0-00000000.block")
	f.Add("-_AAAAAAAAAAAAAAAAAAAA-12-0a0b0c0d.block")
	f.Add("x.block.tmp")
	f.Fuzz(func(t *testing.T, name string) {
		if b, ok := parseName(name); ok && b.name() != name {
			t.Fatalf("%q is read as %q", name, b.name())
		}
	})
}
