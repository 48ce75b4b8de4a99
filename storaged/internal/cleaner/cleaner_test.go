package cleaner

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
)

// slotBytes is the memory that a key takes.
const slotBytes = 24

func TestChoose(t *testing.T) {
	bounds := func(clean, dirty int64, ratio float64, overdue time.Duration) log.CleanBounds {
		return log.CleanBounds{CleanBytes: clean, CleanableBytes: dirty, Overdue: overdue, Config: &configdef.Topic{MinCleanableDirtyRatio: ratio}}
	}
	for _, c := range []struct {
		name  string
		among []log.CleanBounds
		want  int
	}{
		{"none", nil, -1},
		{"nothing dirty", []log.CleanBounds{bounds(100, 0, 0, 0), bounds(0, 0, 0, time.Hour)}, -1},
		{"not dirty enough", []log.CleanBounds{bounds(50, 50, 0.5, 0)}, -1},
		{"the dirtiest", []log.CleanBounds{bounds(50, 60, 0.5, 0), bounds(10, 60, 0.5, 0), bounds(50, 70, 0.5, 0)}, 1},
		{"overdue, though hardly dirty", []log.CleanBounds{bounds(0, 60, 0.5, 0), bounds(100, 1, 0.5, time.Second)}, 1},
		{"overdue with nothing to clean", []log.CleanBounds{bounds(0, 60, 0.5, 0), bounds(100, 0, 0.5, time.Second)}, 0},
	} {
		var candidates []candidate
		for _, b := range c.among {
			candidates = append(candidates, candidate{bounds: b})
		}
		next, _ := choose(candidates)
		if (next == nil) != (c.want < 0) || next != nil && next != &candidates[c.want] {
			t.Errorf("%s: chose %+v, want candidate %d", c.name, next, c.want)
		}
	}
}

// target is a log of its own, written to by whoever calls.
type target struct {
	name string
	log  *log.Log
}

func (t *target) String() string             { return t.name }
func (t *target) Topic() string              { return t.name }
func (t *target) Log() *log.Log              { return t.log }
func (t *target) LogDir() string             { return "/d" }
func (t *target) Write(f func() error) error { return f() }

// fill makes a log of closed segments that hold a few keys again and again.
func fill(t *testing.T, name string, segments int, edit func(*log.Options)) *target {
	t.Helper()
	o := log.Options{Dir: t.TempDir(), Topic: name, Codecs: testCodecs, FS: unsynced{vfs.OS{}}, Config: &configdef.Topic{
		CleanupCompact: true, SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 20, FlushMessages: 1<<63 - 1,
		RetentionMs: -1, RetentionBytes: -1, MaxCompactionLagMs: 1<<63 - 1, MinCleanableDirtyRatio: 0.5,
	}}
	if edit != nil {
		edit(&o)
	}
	l, err := log.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Abandon)
	for i := range segments {
		opts := recordbatch.NewOptions()
		opts.BaseOffset = l.LogEndOffset()
		opts.LeaderEpoch = 0
		b := recordbatch.NewBuilder(nil, opts)
		for j := range 10 {
			b.Append(time.Now().UnixMilli(), fmt.Append(nil, j%5), fmt.Append(nil, i))
		}
		batch, _ := b.Build()
		if err := l.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}); err != nil {
			t.Fatal(err)
		}
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(l.LogEndOffset())
	return &target{name, l}
}

// start runs a cleaner over logs until the test ends.
func start(t *testing.T, config Config, targets ...*target) (*Cleaner, chan string) {
	t.Helper()
	cleaned := make(chan string, 100)
	c := New(Options{
		Targets: func() []Target {
			var out []Target
			for _, x := range targets {
				out = append(out, x)
			}
			return out
		},
		Cleaned: func(x Target) { cleaned <- x.String() },
		Failed:  func(x Target, err error) { t.Errorf("%s failed: %v", x, err) },
		Codecs:  testCodecs, Logger: slog.New(slog.DiscardHandler),
	})
	c.Start(config)
	t.Cleanup(c.Stop)
	return c, cleaned
}

var testCleanerConfig = Config{Threads: 2, DedupeBufferBytes: 4 << 20, LoadFactor: 0.9, IOBufferBytes: 64 << 10, MaxBytesPerSecond: 1e308, Backoff: 15 * time.Second}

func TestCleanerCleans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := fill(t, "a", 3, nil)
		b := fill(t, "b", 2, nil)
		plain := fill(t, "plain", 3, func(o *log.Options) {
			o.Config.CleanupCompact = false
			o.Config.CleanupDelete = true
		})
		c, cleaned := start(t, testCleanerConfig, a, b, plain)
		got := map[string]int{<-cleaned: 1}
		got[<-cleaned]++
		synctest.Wait()
		if got["a"] != 1 || got["b"] != 1 || a.log.CleanedTo() != 30 || plain.log.CleanedTo() != 0 {
			t.Fatalf("cleaned %v, a up to %d; want got[a] 1, got[b] 1, CleanedTo 30 and CleanedTo 0", got, a.log.CleanedTo())
		}
		if n := len(a.log.Segments()); n != 2 {
			t.Errorf("a has %d segments, want 2", n)
		}
		time.Sleep(time.Minute)
		if len(cleaned) > 0 {
			t.Error("a clean log was cleaned again")
		}
		m := c.Metrics()
		if m.CleanerRecopyPercent <= 0 || m.CleanerRecopyPercent >= 60 || m.TimeSinceLastRun > testCleanerConfig.Backoff || m.MaxDirtyPercent != 0 {
			t.Errorf("metrics %+v; want CleanerRecopyPercent above 0, CleanerRecopyPercent below 60, TimeSinceLastRun at most %v and MaxDirtyPercent 0",
				m, testCleanerConfig.Backoff)
		}
		next := testCleanerConfig
		next.Threads = 1
		c.Start(next)
		c.Stop()
	})
}

func TestMinCompactionLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		a := fill(t, "a", 3, func(o *log.Options) { o.Config.MinCompactionLagMs = 60_000 })
		_, cleaned := start(t, testCleanerConfig, a)
		<-cleaned
		if d := time.Since(began); d < time.Minute || d > time.Minute+testCleanerConfig.Backoff {
			t.Fatalf("cleaned after %s, want at least %v and at most %v", d, time.Minute, time.Minute+testCleanerConfig.Backoff)
		}
	})
}

func TestMaxCompactionLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		a := fill(t, "a", 3, func(o *log.Options) {
			o.Config.MaxCompactionLagMs = 60_000
			o.Config.MinCleanableDirtyRatio = 1
		})
		c, cleaned := start(t, testCleanerConfig, a)
		<-cleaned
		if d := time.Since(began); d < time.Minute || d > time.Minute+testCleanerConfig.Backoff {
			t.Fatalf("cleaned after %s, want at least %v and at most %v", d, time.Minute, time.Minute+testCleanerConfig.Backoff)
		}
		if m := c.Metrics(); m.MaxCompactionDelay <= 0 || m.MaxCompactionDelay > testCleanerConfig.Backoff {
			t.Errorf("delay %s, want MaxCompactionDelay above 0 and at most %v", m.MaxCompactionDelay, testCleanerConfig.Backoff)
		}
	})
}

func TestUncleanable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bad := fill(t, "bad", 3, nil)
		good := fill(t, "good", 2, nil)
		r, err := bad.log.Read(10, 1<<20, 20, true)
		if err != nil {
			t.Fatal(err)
		}
		// A bit of the second segment's records has flipped on disk.
		f := r.Files[0]
		file, err := os.OpenFile(f.File.Name(), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if _, err := file.WriteAt([]byte{0xff}, f.Offset+int64(f.Length)-3); err != nil {
			t.Fatal(err)
		}
		r.Release()
		c, cleaned := start(t, testCleanerConfig, bad, good)
		if name := <-cleaned; name != "good" {
			t.Fatalf("got %v, want good", name)
		}
		time.Sleep(time.Minute)
		if m := c.Metrics(); m.UncleanablePartitions["/d"] != 1 || m.UncleanableBytes["/d"] == 0 {
			t.Fatalf("got %+v, want UncleanablePartitions[/d] 1 and UncleanableBytes[/d] other than 0", m)
		}
		if bad.log.CleanedTo() != 0 || len(bad.log.Segments()) != 4 {
			t.Fatal("the broken log was changed")
		}
	})
}

// TestAborted lets a log change at every point of a pass at which somebody else may run.
func TestAborted(t *testing.T) {
	for name, change := range map[string]func(*log.Log) error{
		"cut":         func(l *log.Log) error { return l.TruncateTo(15) },
		"begun again": func(l *log.Log) error { return l.TruncateFullyAndStartAt(1000) },
		"retention":   func(l *log.Log) error { return l.SetLogStartOffset(20) },
		"closed":      func(l *log.Log) error { return l.Close() },
		"deleted":     func(l *log.Log) error { return l.Delete() },
	} {
		for at := range 6 {
			x := fill(t, "t", 3, nil)
			b, err := x.log.CleanBounds(time.Now())
			if err != nil {
				t.Fatal(err)
			}
			c, err := x.log.BeginCleaning(b)
			if err != nil {
				t.Fatal(err)
			}
			steps := 0
			step := func() error {
				steps++
				if steps == at+1 {
					return change(x.log)
				}
				return nil
			}
			p := pass{
				ctx: t.Context(), cleaning: c, limits: Limits{DedupeBytes: 1 << 20, LoadFactor: 0.9, IOBufferBytes: 100},
				filter: &recordbatch.Filter{Codecs: testCodecs}, unchecked: checkEvery, replace: func(f func() error) error {
					if err := step(); err != nil {
						t.Fatal(err)
					}
					return f()
				},
			}
			p.spend = func(context.Context, int64) error {
				p.unchecked = checkEvery // the next batch comes here, too
				return step()
			}
			end, err := p.run(b)
			if err == nil {
				c.SetCleanedTo(end)
			}
			if (err != nil) != (steps > at) {
				t.Errorf("%s at %d: %v after %d steps, want an error exactly if that step was reached", name, at, err, steps)
			}
			c.Close()
			if cleaned := x.log.CleanedTo(); name == "cut" && err != nil && cleaned > 15 {
				t.Errorf("%s at %d: clean up to %d", name, at, cleaned)
			}
		}
	}
}

func TestATenantsBacklogDoesNotStarveAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const modest = "_t2b3c4d-accounts"
		var targets []Target
		for n := range 5 {
			targets = append(targets, fill(t, fmt.Sprint("_t4k3x9q-positions", n), 2, nil))
		}
		targets = append(targets, fill(t, modest, 2, nil))
		cleaned := make(chan string, len(targets))
		c := New(Options{
			Targets: func() []Target { return targets },
			Cleaned: func(x Target) {
				time.Sleep(time.Second)
				cleaned <- x.String()
			},
			Codecs: testCodecs, Logger: slog.New(slog.DiscardHandler),
		})
		config := testCleanerConfig
		config.Threads = 1
		c.Start(config)
		defer c.Stop()
		<-cleaned
		if second := <-cleaned; second != modest {
			t.Errorf("the second pass was over %s, want %s", second, modest)
		}
	})
}
