package log

import (
	"bytes"
	"errors"
	"log/slog"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/lib/fdbudget"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/vfs"
)

func budgetOf(limit int) *fdbudget.Budget { return fdbudget.New(limit, slog.New(slog.DiscardHandler)) }

func TestRegionsAreReadOnly(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	f.append(1, spec{bytes: 10})
	r, err := f.Read(0, 1<<20, 1, true)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Release()
	if _, err := r.Files[0].File.WriteAt([]byte{1}, 0); !errors.Is(err, syscall.EBADF) {
		t.Errorf("write through a fetched region: %v, want EBADF", err)
	}
}

func TestReadsOutliveEvictionAndDeletion(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.FS, o.Config.SegmentBytes = budgetOf(20).FS(o.FS), 3000 })
	var held []storage.Records
	pinned := 0
	for offset := range int64(40) {
		f.append(1, spec{bytes: 2000})
		r, err := f.Read(offset, 1<<20, offset+1, true)
		if err != nil {
			t.Fatal(err)
		}
		held, pinned = append(held, r), pinned+len(r.Files)
	}
	if pinned != 4 {
		t.Errorf("%d reads pinned a file, want 4 and the rest copied", pinned)
	}
	if err := f.Delete(); err != nil {
		t.Fatal(err)
	}
	for offset, r := range held {
		if got, want := readBytes(t, r), makeBatch(t, int64(offset), 1, spec{bytes: 2000}); !bytes.Equal(got, want) {
			t.Errorf("offset %d: got %d bytes that differ from the %d written", offset, len(got), len(want))
		}
	}
	if lent := f.pools.copies.lent.Load(); lent != 0 {
		t.Errorf("%d copied bytes are counted after release, want 0", lent)
	}
}

func TestCopiedReadsAreBounded(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.FS = budgetOf(1).FS(o.FS) })
	f.append(1, spec{bytes: 2000}, spec{bytes: 2000})
	f.pools.copies.lent.Store(maxCopiedBytes)
	for minOne, want := range map[bool]int{false: 0, true: int(f.Size() / 2)} {
		if r, err := f.Read(0, 1<<20, 2, minOne); err != nil || r.Len() != want {
			t.Errorf("Read(minOne=%v) = %d bytes, %v; want %d", minOne, r.Len(), err, want)
		}
	}
}

func TestReadDuringDeleteIsNotADiskFailure(t *testing.T) {
	var f *fixture
	armed := false
	f = newFixture(t, t.TempDir(), func(o *Options) {
		o.FS = vfs.Faulty{FS: o.FS, Inject: func(op vfs.Op, _ string) error {
			if armed && op == vfs.OpOpen {
				return f.Delete()
			}
			return nil
		}}
	})
	f.append(1, spec{bytes: 10})
	f.reopen(false)
	armed = true
	if r, err := f.Read(0, 1<<20, 1, true); err != nil || r.Len() != 0 {
		t.Errorf("Read = %d bytes, %v; want nothing and no error", r.Len(), err)
	}
}
