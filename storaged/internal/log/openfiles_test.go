package log

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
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
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.FS = budgetOf(20).FS(o.FS)
		o.Config.SegmentBytes = 3000
	})
	var held []storage.Records
	pinned := 0
	for offset := range int64(40) {
		f.append(1, spec{bytes: 2000})
		r, err := f.Read(offset, 1<<20, offset+1, true)
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, r)
		pinned += len(r.Files)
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

// evictAll pushes every idle file of a small budget out of the cache.
func evictAll(t *testing.T, fsys vfs.FS) {
	t.Helper()
	for range 30 {
		f, err := fsys.OpenFile(os.DevNull, os.O_RDONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
}

// beginCompaction starts replacing the first segment, which holds offset 0.
func (f *fixture) beginCompaction() (*Cleaning, *CleanedSegment) {
	f.t.Helper()
	c, err := f.BeginCleaning(CleanBounds{FirstUncleanable: 1, Config: f.o.Config})
	if err != nil {
		f.t.Fatal(err)
	}
	s, err := c.NewSegment(0, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	return c, s
}

// A segment's name changes hands just as a reader reopens its evicted file.
func TestReopenedFileIsNeverMistaken(t *testing.T) {
	other := spec{bytes: 300}
	replacement := makeBatch(t, 0, 1, other)
	for name, tt := range map[string]struct {
		change func(f *fixture) error
		want   []byte
		code   errcode.Code
	}{
		"deleted or moved": {change: (*fixture).Delete},
		"topic recreated": {change: func(f *fixture) error {
			err := f.Delete()
			newFixture(f.t, f.o.Dir, nil).append(1, spec{bytes: 100, timestamp: 5})
			return err
		}},
		"retention": {code: errcode.OffsetOutOfRange, change: func(f *fixture) error { return f.SetLogStartOffset(1) }},
		"restarted": {want: replacement, change: func(f *fixture) error {
			err := f.TruncateFullyAndStartAt(0)
			f.append(1, other)
			return err
		}},
		"compacted": {want: replacement, change: func(f *fixture) error {
			c, s := f.beginCompaction()
			defer c.Close()
			return errors.Join(s.Append(replacement), s.Finish(f.clock), c.Replace(0, 1))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var f *fixture
			armed := false
			f = newFixture(t, t.TempDir(), func(o *Options) {
				o.FS = budgetOf(10).FS(vfstest.Faulty{FS: o.FS, Inject: func(op vfstest.Op, _ string) error {
					if armed && op == vfstest.OpOpen {
						armed = false
						if err := tt.change(f); err != nil {
							t.Error(err)
						}
					}
					return nil
				}})
			})
			f.append(1, spec{bytes: 100})
			if err := errors.Join(f.Roll(), f.Flush()); err != nil {
				t.Fatal(err)
			}
			f.SetHighWatermark(1)
			f.all(0)
			evictAll(t, f.dir.fs)
			armed = true
			r, err := f.Read(0, 1<<20, 1, true)
			if got := readBytes(t, r); errcode.Of(err) != tt.code || !bytes.Equal(got, tt.want) {
				t.Errorf("Read = %d bytes, %v; want %d bytes, %v", len(got), err, len(tt.want), tt.code)
			}
		})
	}
}

func TestCleanerLeavesARecreatedTopicAlone(t *testing.T) {
	dir := t.TempDir()
	begin := func() (*fixture, *Cleaning, *CleanedSegment) {
		f := newFixture(t, dir, func(o *Options) { o.FS = budgetOf(10).FS(o.FS) })
		f.append(1, spec{})
		if err := f.Roll(); err != nil {
			t.Fatal(err)
		}
		c, s := f.beginCompaction()
		return f, c, s
	}
	old, cleaning, stale := begin()
	evictAll(t, old.dir.fs)
	if err := old.Delete(); err != nil {
		t.Fatal(err)
	}
	_, _, current := begin()
	if err := stale.Append(makeBatch(t, 0, 1, spec{})); !errors.Is(err, ErrCleaningAborted) {
		t.Errorf("Append after the deletion: %v, want ErrCleaningAborted", err)
	}
	cleaning.Close()
	if data, err := os.ReadFile(current.path(logSuffix)); err != nil || len(data) != 0 {
		t.Errorf("the new topic's file has %d bytes (%v), want it untouched", len(data), err)
	}
}
