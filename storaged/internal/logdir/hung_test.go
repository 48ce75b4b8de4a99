package logdir

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
)

func TestNodeStartsWithoutADirectoryThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		paths := []string{t.TempDir(), t.TempDir()}
		answers := make(chan struct{})
		defer close(answers)
		disk := vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, name string) error {
			if op == vfstest.OpSync && strings.HasPrefix(name, paths[0]) {
				<-answers
			}
			return nil
		}}
		s, err := Open(paths, 1, "c", slog.New(slog.DiscardHandler), FindHung(disk, paths, time.Second)...)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if online := s.Online(); len(s.All()) != 2 || len(online) != 1 || online[0].Path() != paths[1] {
			t.Errorf("got %d of %d directories online, want only the second of 2", len(online), len(s.All()))
		}
	})
}
