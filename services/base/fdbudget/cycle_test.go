package fdbudget

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
)

func TestFilesUsedInTurnMostlyStayOpen(t *testing.T) {
	b := New(250, slog.New(slog.DiscardHandler))
	path := filepath.Join(t.TempDir(), "file")
	files := make([]vfs.File, 2*b.capacity)
	for i := range files {
		f, err := b.FS(vfs.OS{}).OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		files[i] = f
	}
	// First a tenth more files than fit, then others that do fit.
	for _, set := range [][]vfs.File{files[:b.capacity*11/10], files[b.capacity*3/2:]} {
		var before int64
		for range 30 {
			before = b.evictions.Load()
			for _, f := range set {
				if _, err := f.Size(); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got, want := b.evictions.Load()-before, int64(len(set)/4); got > want {
			t.Errorf("got %d evictions in a round over %d files, want at most %d", got, len(set), want)
		}
	}
}
