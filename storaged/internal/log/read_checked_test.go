package log

import (
	"bytes"
	"os"
	"testing"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/storage"
)

// readCounter counts the reads of all its files.
type readCounter struct {
	vfs.FS
	calls, bytes int
}

type countedFile struct {
	vfs.File
	counter *readCounter
}

func (c *readCounter) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return countedFile{f, c}, nil
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	f.counter.calls++
	f.counter.bytes += len(p)
	return f.File.ReadAt(p, at)
}

func TestASmallCheckedReadReadsLittle(t *testing.T) {
	counter := &readCounter{}
	f := newFixture(t, t.TempDir(), func(o *Options) {
		counter.FS, o.FS = o.FS, counter
		o.CheckReads = true
		o.Config.SegmentBytes = 1 << 30
		o.Config.IndexIntervalBytes = 4096
	})
	defer f.Abandon()
	for f.Size() < 6<<20 { // more than two pages of the index
		f.append(0, spec{records: 1, bytes: 1000})
	}
	f.Age()
	f.Age()
	counter.calls = 0
	counter.bytes = 0
	reads := int(f.LogEndOffset())
	for offset := range f.LogEndOffset() {
		records, err := f.Read(offset, 2<<10, f.LogEndOffset(), true)
		if err != nil {
			t.Fatal(err)
		}
		b, err := records.ReadAll()
		records.Release()
		if err != nil || header(b).BaseOffset() != offset {
			t.Fatalf("got %v and %v, want the batch at %d", header(b), err, offset)
		}
	}
	if calls, bytes := float64(counter.calls)/float64(reads), counter.bytes/reads; calls > 2.5 || bytes > 20<<10 {
		t.Errorf("a read of 2 KiB took %.1f calls for %d bytes, want one for the index and one for the batches, within 20 KiB", calls, bytes)
	}
}

// freshBuffers lends without a bound.
type freshBuffers struct{}

func (freshBuffers) Lend(size int) (mem.Buffer, []byte) {
	b := make([]byte, size)
	return mem.SliceBuffer(b), b
}

func TestAFetchWithALenderReadsOldRecordsOnce(t *testing.T) {
	counter := &readCounter{}
	f := newFixture(t, t.TempDir(), func(o *Options) {
		counter.FS, o.FS = o.FS, counter
		o.CheckReads = true
		o.Config.SegmentBytes = 1 << 30
	})
	defer f.Abandon()
	for f.Size() < 3<<20 {
		f.append(0, spec{records: 1, bytes: 20_000})
	}
	f.Age()
	f.Age()
	all := f.all(7)
	counter.bytes = 0
	records, _, err := f.Fetch(&storage.FetchRequest{Lender: freshBuffers{}}, 7, 1<<20, f.LogEndOffset(), true)
	got := records.Buffers.Materialize()
	if err != nil || len(got) < 1_000_000 || !bytes.HasPrefix(all, got) || counter.bytes > len(got)*11/10 {
		t.Errorf("got %d bytes in memory and %v after reading %d, want the log's next megabyte, read once", len(got), err, counter.bytes)
	}
}
