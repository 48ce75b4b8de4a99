package writeback

import (
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/memfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// disk notes what is handed to it, and finishes nothing while it is busy.
type disk struct {
	vfs.FS
	t         *testing.T
	queue     *Queue
	busy, off atomic.Bool

	mu     sync.Mutex
	ranges []vfs.Range
	lastAt time.Time
	// writing, if set, says whether the last of some windows is unfinished.
	writing func(windows int, since time.Time) bool
}

func (d *disk) WriteBack(r vfs.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ranges = append(d.ranges, r)
	d.lastAt = time.Now()
}

func (d *disk) WritingBack(vfs.Range) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.busy.Load() || d.writing != nil && d.writing(len(d.ranges), d.lastAt)
}

func onDisk(t *testing.T, test func(*disk)) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{FS: memfs.New(time.Now), t: t}
		d.queue = New(t.Context(), d, func() bool { return !d.off.Load() })
		d.queue.maxWindow = windowBytes
		d.must(d.MkdirAll("/d", 0o755))
		test(d)
	})
}

func (d *disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *disk) create(name string, bytes int) vfs.File {
	f, err := d.queue.FS(d, func(name string) bool { return name != "/d/index" }).OpenFile(name, os.O_CREATE|os.O_RDWR, 0o644)
	d.must(err)
	_, err = f.WriteAt(make([]byte, bytes), 0)
	d.must(err)
	return f
}

func (d *disk) grow(f vfs.File, bytes int) {
	size, err := f.Size()
	d.must(err)
	_, err = f.WriteBuffers([][]byte{make([]byte, bytes)}, size)
	d.must(err)
}

// want lets a second pass, and checks what was handed over since the last call.
func (d *disk) want(want ...vfs.Range) {
	d.t.Helper()
	time.Sleep(time.Second)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.ranges, want) {
		d.t.Errorf("got %v, want %v", d.ranges, want)
	}
	d.ranges = nil
}

func steps(name string, from, to int64) vfs.Range {
	return vfs.Range{Name: name, Offset: from * stepBytes, Length: (to - from) * stepBytes}
}

func TestStepsAreAlignedAndClearOfTheEnd(t *testing.T) {
	onDisk(t, func(d *disk) {
		d.create("/d/index", 4*stepBytes)
		f := d.create("/d/a", stepBytes+marginBytes-1)
		d.want()
		d.grow(f, 1)
		d.want(steps("/d/a", 0, 1))
		for range 9 {
			d.grow(f, 100_003)
		}
		d.want(steps("/d/a", 1, 4))
		d.grow(f, stepBytes)
		d.must(f.Truncate(stepBytes + marginBytes + 7))
		d.grow(f, 2*stepBytes)
		d.want(steps("/d/a", 1, 3))
	})
}

func TestASlowPartitionIsLeftToTheKernel(t *testing.T) {
	onDisk(t, func(d *disk) {
		f := d.create("/d/a", 0)
		for range 120 {
			d.grow(f, 8000)
			d.want()
		}
	})
}

func TestAFastDiskGetsLargerWindows(t *testing.T) {
	onDisk(t, func(d *disk) {
		d.queue.maxWindow = 2 * windowBytes
		d.create("/d/a", 49*stepBytes)
		if got := d.queue.PendingBytes(); got != 48*stepBytes {
			t.Errorf("got %d pending bytes, want %d", got, 48*stepBytes)
		}
		d.want(steps("/d/a", 0, 8), steps("/d/a", 8, 24), steps("/d/a", 24, 40), steps("/d/a", 40, 48))
		d.mu.Lock()
		d.writing = func(_ int, since time.Time) bool { return time.Since(since) < slowWindow }
		d.mu.Unlock()
		d.create("/d/b", 33*stepBytes)
		d.want(steps("/d/b", 0, 16), steps("/d/b", 16, 24), steps("/d/b", 24, 32))
		if got := d.queue.PendingBytes(); got != 0 {
			t.Errorf("got %d pending bytes at the end, want none", got)
		}
	})
}

func TestABurstWaitsForTheDiskInTurns(t *testing.T) {
	onDisk(t, func(d *disk) {
		d.busy.Store(true)
		d.create("/d/burst", 21*stepBytes)
		d.create("/d/small", 2*stepBytes)
		d.want(steps("/d/burst", 0, 8))
		d.want()
		d.busy.Store(false)
		d.want(steps("/d/small", 0, 1), steps("/d/burst", 8, 15), steps("/d/burst", 15, 20))
	})
}

// besideSyncs writes 20 MiB/s for ten seconds, while another segment is synced every 5 ms. The disk takes 40 ms for every nth window,
// and 5 ms for the others. It returns the percentages of the bytes that were handed over, and of the syncs that met a slow window.
func (d *disk) besideSyncs(nth int) (handedOver, delayed int) {
	const ticks, tick, tickBytes = 2000, 5 * time.Millisecond, 100 << 10
	load := growth{name: "/d/load", lastStepAt: time.Now()}
	synced := d.create("/d/synced", 100)
	var slowUntil time.Time
	d.writing = func(windows int, since time.Time) bool {
		if windows%nth == 0 {
			slowUntil = since.Add(8 * tick)
		}
		return time.Since(since) < tick || time.Now().Before(slowUntil)
	}
	for i := range int64(ticks) {
		if from, to := stepsEnd(i*tickBytes), stepsEnd((i+1)*tickBytes); from < to {
			d.queue.add(&load, from, to)
		}
		d.must(synced.Sync())
		d.mu.Lock()
		if time.Now().Before(slowUntil) {
			delayed++
		}
		handedOver = 0
		for _, r := range d.ranges {
			handedOver += int(r.Length)
		}
		d.mu.Unlock()
		time.Sleep(tick)
	}
	return handedOver / (ticks * tickBytes / 100), delayed / (ticks / 100)
}

func TestASlowDiskIsLeftToTheSyncs(t *testing.T) {
	onDisk(t, func(d *disk) {
		if _, delayed := d.besideSyncs(1); delayed > 8 {
			d.t.Errorf("%d %% of the syncs were delayed, want at most 8", delayed)
		}
	})
}

func TestSyncsDoNotStarveWriteBackOnADiskThatKeepsUp(t *testing.T) {
	onDisk(t, func(d *disk) {
		if handedOver, _ := d.besideSyncs(15); handedOver < 97 {
			d.t.Errorf("%d %% of the bytes were handed over, want at least 97", handedOver)
		}
	})
}

func TestWhatNeedsNoWriteBackGetsNone(t *testing.T) {
	onDisk(t, func(d *disk) {
		d.must(d.create("/d/synced", 4*stepBytes).Sync())
		d.must(d.create("/d/closed", 4*stepBytes).Close())
		d.want()
	})
}

func TestTheSettingTakesEffectAtOnce(t *testing.T) {
	onDisk(t, func(d *disk) {
		f := d.create("/d/a", 2*stepBytes)
		d.off.Store(true)
		d.grow(f, stepBytes)
		d.want()
		d.off.Store(false)
		d.grow(f, stepBytes)
		d.want(steps("/d/a", 0, 3))
	})
}
