package cleaner

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
)

// badScratch is a file system whose scratch files pass each write through a function.
type badScratch struct {
	vfs.FS
	write func([]byte) error
}

type badFile struct {
	vfs.File
	write func([]byte) error
}

func (s badScratch) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err == nil && s.write != nil && strings.Contains(filepath.Base(name), "scratch") {
		f = badFile{f, s.write}
	}
	return f, err
}

func (f badFile) WriteAt(b []byte, at int64) (int, error) {
	b = slices.Clone(b)
	if err := f.write(b); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func TestMoreKeysThanTheMapHolds(t *testing.T) {
	for name, c := range map[string]struct {
		slots   int64
		write   func([]byte) error
		onePass bool
	}{
		"spilled":          {slots: 600, onePass: true},
		"beyond the limit": {slots: 100},
		"full disk":        {slots: 600, write: func([]byte) error { return syscall.ENOSPC }},
		"corrupt file":     {slots: 600, write: func(b []byte) error { b[16] ^= 1; return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			l := fill(t, "t", 0, func(o *log.Options) {
				o.FS = badScratch{o.FS, c.write}
				o.Config.SegmentBytes = 8 << 10
			}).log
			random := rand.New(rand.NewPCG(1, 2))
			latest := map[int]int64{}
			// The second round has a clean part with gaps.
			for range 2 {
				for range 250 {
					o := recordbatch.NewOptions()
					o.BaseOffset = l.LogEndOffset() + random.Int64N(3)
					o.LeaderEpoch = 0
					b := recordbatch.NewBuilder(nil, o)
					for i := range int64(10) {
						key := random.IntN(1200)
						latest[key] = o.BaseOffset + i
						b.Append(1, fmt.Append(nil, key), []byte("v"))
					}
					batch, err := b.Build()
					check(err)
					check(l.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}))
				}
				check(l.Roll())
				l.SetHighWatermark(l.LogEndOffset())
				passes := 0
				for ; l.CleanedTo() < l.LogEndOffset(); passes++ {
					bounds, err := l.CleanBounds(time.Now())
					check(err)
					cleaning, err := l.BeginCleaning(bounds)
					check(err)
					p := pass{
						ctx: t.Context(), cleaning: cleaning, limits: Limits{DedupeBytes: c.slots * slotBytes, LoadFactor: 0.9, IOBufferBytes: 4096},
						filter: &recordbatch.Filter{Codecs: testCodecs}, spend: func(context.Context, int64) error { return nil },
						replace: func(f func() error) error { return f() },
					}
					end, err := p.run(bounds)
					check(err)
					cleaning.SetCleanedTo(end)
					cleaning.Close()
				}
				if (passes == 1) != c.onePass {
					t.Errorf("got %d passes, want a single one: %v", passes, c.onePass)
				}
				var got []int64
				files, _ := filepath.Glob(filepath.Join(l.Dir(), "*.log"))
				for _, file := range files {
					data, err := os.ReadFile(file)
					check(err)
					for len(data) > 0 {
						size := recordbatch.Header(data).Size()
						for records := recordbatch.RecordsOf(data[:size]); records.Next(); {
							got = append(got, records.Record().Offset)
						}
						data = data[size:]
					}
				}
				if want := slices.Sorted(maps.Values(latest)); !slices.Equal(got, want) {
					t.Fatalf("got the offsets %v, want %v", got, want)
				}
				if left, _ := filepath.Glob(filepath.Join(l.Dir(), "*scratch*")); len(left) > 0 {
					t.Errorf("got %v, want no scratch file", left)
				}
			}
		})
	}
}
