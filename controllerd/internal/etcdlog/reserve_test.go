package etcdlog

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
)

func TestReserve(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, reserveFile)
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	_, free, err := vfs.Space(dir)
	if err != nil {
		t.Fatal(err)
	}
	keep := func(bytes int64) bool {
		t.Helper()
		if err := keepReserve(dir, bytes, logger); err != nil {
			t.Fatal(err)
		}
		_, err := os.Stat(path)
		return err == nil
	}
	switch {
	case keep(0):
		t.Fatal("there is a reserve that was not asked for")
	case keep(free):
		t.Fatal("the reserve takes the last room")
	case !keep(1 << 20):
		t.Fatal("there is no reserve")
	}
	if info, err := os.Stat(path); err != nil || info.Size() != 1<<20 {
		t.Fatalf("Stat of the reserve = %v, %v, want a file of 1 MiB", info, err)
	}
	switch {
	case !keep(1 << 20):
		t.Fatal("the reserve went though there is room")
	case keep(4 * free):
		t.Fatal("the reserve stays though the disk is as good as full")
	}
}
