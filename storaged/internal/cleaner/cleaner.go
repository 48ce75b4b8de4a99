package cleaner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/storaged/internal/log"
)

// Target is a replica whose log may be cleaned. It must be comparable, and the same for the same replica.
type Target interface {
	fmt.Stringer
	// Topic is the stored name of the topic.
	Topic() string
	// Log is the log; nil when it is offline.
	Log() *log.Log
	// LogDir is the log directory that the log is in.
	LogDir() string
	// Write runs a function in the log's writer, and returns its error. An error that has the code KafkaStorageError takes
	// the replica offline.
	Write(f func() error) error
}

// Config is the cleaner's settings.
type Config struct {
	// Threads is log.cleaner.threads.
	Threads int
	// DedupeBufferBytes is log.cleaner.dedupe.buffer.size, and LoadFactor log.cleaner.io.buffer.load.factor.
	DedupeBufferBytes int64
	LoadFactor        float64
	// IOBufferBytes is log.cleaner.io.buffer.size.
	IOBufferBytes int
	// MaxBytesPerSecond is log.cleaner.io.max.bytes.per.second.
	MaxBytesPerSecond float64
	// Backoff is log.cleaner.backoff.ms.
	Backoff time.Duration
}

// limits returns each thread's share of the limits.
func (c *Config) limits() Limits {
	threads := max(1, c.Threads)
	return Limits{
		DedupeBytes:   c.DedupeBufferBytes / int64(threads),
		LoadFactor:    c.LoadFactor,
		IOBufferBytes: max(minIOBufferBytes, c.IOBufferBytes/threads/2),
	}
}

// minIOBufferBytes keeps a tiny log.cleaner.io.buffer.size from costing a system call per record.
const minIOBufferBytes = 4 << 10

// Options are the cleaner's dependencies.
type Options struct {
	// Targets returns all replicas on the node.
	Targets func() []Target
	// Attend runs work on a log, and reports whether it finished. It stops waiting if the disk hangs. Nil runs the work directly.
	Attend func(t Target, work func()) bool
	// Cleaned is called after each pass to report that the log's clean offset has advanced.
	Cleaned func(Target)
	// Failed is called when a log's disk fails.
	Failed func(Target, error)
	Codecs *recordbatch.Codecs
	Logger *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Cleaner cleans the compacted logs of a node.
type Cleaner struct {
	o        Options
	throttle *ratelimit.Limiter

	// cancel stops the threads that were started with the current settings. stopMu guards it.
	stopMu  sync.Mutex
	cancel  context.CancelFunc
	threads sync.WaitGroup

	mu sync.Mutex
	// busy has the logs that are being cleaned. uncleanable maps each log whose cleaning has failed to its Log.Rewrites at that time.
	// Such a log is skipped until that number changes, for example because a damaged segment was repaired.
	busy        map[Target]bool
	uncleanable map[Target]uint64
	// dirtiest and lastRun come from the last scan of all logs, delay from the last scan that found a log to clean.
	dirtiest float64
	lastRun  time.Time
	delay    time.Duration
	// last is what each thread's last pass did.
	last    []Stats
	tenants fairqueue.WorkerTime
}

// New creates a cleaner that does nothing until it is started.
func New(o Options) *Cleaner {
	const burst = 300 * time.Millisecond
	if o.Attend == nil {
		o.Attend = func(_ Target, work func()) bool { work(); return true }
	}
	return &Cleaner{
		o: o, busy: map[Target]bool{}, uncleanable: map[Target]uint64{}, lastRun: time.Now(),
		throttle: ratelimit.NewLimiter(ratelimit.Unlimited, burst),
	}
}

// Start starts the cleaner threads, in the place of any that run with other settings.
func (c *Cleaner) Start(config Config) {
	c.Stop()
	c.stopMu.Lock()
	defer c.stopMu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.throttle.SetRate(config.MaxBytesPerSecond)
	c.mu.Lock()
	c.last = make([]Stats, config.Threads)
	c.mu.Unlock()
	for i := range config.Threads {
		c.threads.Go(func() { c.run(ctx, i, config) })
	}
}

// Stop aborts the running passes and waits until no log is in use.
func (c *Cleaner) Stop() {
	c.stopMu.Lock()
	defer c.stopMu.Unlock()
	if c.cancel != nil {
		c.cancel()
		c.threads.Wait()
		c.cancel = nil
	}
}

// run is the main loop of a cleaner thread.
func (c *Cleaner) run(ctx context.Context, thread int, config Config) {
	filter := &recordbatch.Filter{Codecs: c.o.Codecs}
	for ctx.Err() == nil {
		if c.cleanNext(ctx, thread, config.limits(), filter) {
			continue
		}
		_ = lifecycle.Sleep(ctx, config.Backoff) // The loop checks the context.
	}
}

// cleanNext cleans the log that needs it most, and reports whether there was one.
func (c *Cleaner) cleanNext(ctx context.Context, thread int, limits Limits, filter *recordbatch.Filter) bool {
	if c.o.Clock.InDoubt() { // A pass expires tombstones, and dates those that it keeps.
		return false
	}
	next := c.grab(c.o.Clock.Now())
	if next == nil {
		return false
	}
	var cleaned bool
	// If the disk hangs, Attend returns while the pass still runs on another goroutine. That pass keeps its log busy and goes on using
	// the filter's buffers, so this thread then continues with a new filter.
	own := *filter
	// Attend may also return before the pass has begun. Whichever side sets started first releases the log, and a late pass does nothing.
	var started atomic.Bool
	began := time.Now()
	finished := c.o.Attend(next.target, func() {
		if !started.Swap(true) {
			defer c.release(next.target)
			cleaned = c.cleanOne(ctx, thread, next, limits, &own)
		}
	})
	c.charge(next.target, time.Since(began))
	if !started.Swap(true) {
		c.release(next.target)
	}
	if !finished {
		*filter = recordbatch.Filter{Codecs: c.o.Codecs}
		return true
	}
	*filter = own
	return cleaned
}

// cleanOne runs a pass, and reports whether the thread can go on without a pause.
func (c *Cleaner) cleanOne(ctx context.Context, thread int, next *candidate, limits Limits, filter *recordbatch.Filter) bool {
	began := c.o.Clock.Now()
	rewrites := next.log.Rewrites()
	stats, end, err := c.clean(ctx, next, limits, filter, began)
	switch {
	case err == nil:
		stats.Time = time.Since(began)
		c.cleaned(thread, next, end, stats)
	case ctx.Err() != nil:
	case errors.Is(err, log.ErrCleaningAborted), errors.Is(err, log.ErrClosed):
		c.o.Logger.Info("compaction aborted", "partition", next.target, "reason", err)
		return false
	case errcode.Of(err) == errcode.KafkaStorageError:
		c.o.Failed(next.target, fmt.Errorf("clean %s: %w", next.target, err))
		return false
	default:
		c.o.Logger.Error("compaction failed; marking the log uncleanable", "partition", next.target, "error", err)
		c.mu.Lock()
		c.uncleanable[next.target] = rewrites
		c.mu.Unlock()
		return false
	}
	return true
}

// grab chooses the next log and marks it busy.
func (c *Cleaner) grab(now time.Time) *candidate {
	targets := c.o.Targets()
	var candidates []candidate
	for _, t := range targets {
		if next, ok := c.measure(t, now); ok {
			candidates = append(candidates, next)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastRun = now
	maps.DeleteFunc(c.uncleanable, func(t Target, _ uint64) bool { return !slices.Contains(targets, t) })
	// Another thread may have taken or even cleaned a log meanwhile.
	candidates = slices.DeleteFunc(candidates, func(x candidate) bool { return c.busy[x.target] || x.log.CleanedTo() > x.bounds.FirstDirty })
	for i := range candidates {
		candidates[i].tenantUsage = c.tenants.Usage(tenantOf(candidates[i].target))
	}
	next, s := choose(candidates)
	c.dirtiest = s.dirtiest
	if next == nil {
		return nil
	}
	c.delay = s.delay
	c.busy[next.target] = true
	c.tenants.Begin(tenantOf(next.target))
	return next
}

func tenantOf(t Target) tenant.Prefix { return tenant.PrefixOf(t.Topic()) }

// measure finds the cleanable range of a log. That may read files, so the lock is not held meanwhile.
func (c *Cleaner) measure(t Target, now time.Time) (candidate, bool) {
	l := t.Log()
	if l == nil || !l.Compacted() {
		return candidate{}, false
	}
	rewrites := l.Rewrites()
	c.mu.Lock()
	if c.uncleanable[t] != rewrites {
		delete(c.uncleanable, t)
	}
	_, uncleanable := c.uncleanable[t]
	skip := c.busy[t] || uncleanable
	c.mu.Unlock()
	if skip {
		return candidate{}, false
	}
	var bounds log.CleanBounds
	var err error
	if !c.o.Attend(t, func() { bounds, err = l.CleanBounds(now) }) {
		return candidate{}, false
	}
	if err != nil {
		// A failed log directory is reported elsewhere; just skip this log from now on.
		c.o.Logger.Error("cannot determine the cleanable range; marking the log uncleanable", "partition", t, "error", err)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.uncleanable[t] = rewrites
	}
	return candidate{target: t, log: l, bounds: bounds}, err == nil
}

func (c *Cleaner) charge(t Target, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tenants.Charge(tenantOf(t), took)
}

func (c *Cleaner) release(t Target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, t)
}

// clean runs a pass.
func (c *Cleaner) clean(ctx context.Context, next *candidate, limits Limits, filter *recordbatch.Filter, now time.Time) (Stats, int64, error) {
	cleaning, err := next.log.BeginCleaning(next.bounds)
	if err != nil {
		return Stats{}, 0, err
	}
	defer cleaning.Close()
	p := pass{
		ctx: ctx, cleaning: cleaning, limits: limits, filter: filter, nowMs: now.UnixMilli(),
		spend: c.throttle.Wait, replace: next.target.Write,
	}
	end, err := p.run(next.bounds)
	if err == nil && next.log.CleanedTo() == 0 { // This was the log's first compaction.
		err = next.target.Write(next.log.Purges().Store)
	}
	if err == nil {
		cleaning.SetCleanedTo(end)
	}
	return p.stats, end, err
}

// cleaned records and logs what a pass has done.
func (c *Cleaner) cleaned(thread int, done *candidate, end int64, stats Stats) {
	c.mu.Lock()
	if thread < len(c.last) { // The pass may have outlived a change of log.cleaner.threads.
		c.last[thread] = stats
	}
	c.mu.Unlock()
	c.o.Cleaned(done.target)
	c.o.Logger.Info("log cleaned", "partition", done.target, "from", done.bounds.FirstDirty, "to", end,
		"bytes_before", stats.BytesRead, "bytes_after", stats.BytesWritten, "messages_before", stats.MessagesRead,
		"messages_after", stats.MessagesWritten, "duration", stats.Time, "buffer_utilization", stats.BufferUtilization,
		"purged_below", done.log.Purges().Last().Below)
	if stats.SpillError != nil {
		c.o.Logger.Warn("cannot spill keys to disk; compaction needs more passes", "partition", done.target, "error", stats.SpillError)
	}
	if stats.InvalidMessages > 0 {
		c.o.Logger.Warn("records without a key in a compacted log were dropped", "partition", done.target, "count", stats.InvalidMessages)
	}
}

// Metrics are the cleaner's metrics, defined as in Kafka.
type Metrics struct {
	// MaxBufferUtilizationPercent, CleanerRecopyPercent and MaxCleanTime describe the last pass of each thread.
	MaxBufferUtilizationPercent int64
	CleanerRecopyPercent        int64
	MaxCleanTime                time.Duration
	// MaxCompactionDelay is how far max.compaction.lag.ms was exceeded, MaxDirtyPercent the dirtiest log's ratio, and
	// TimeSinceLastRun the age of both.
	MaxCompactionDelay time.Duration
	MaxDirtyPercent    int64
	TimeSinceLastRun   time.Duration
	// UncleanablePartitions and UncleanableBytes count the logs that the cleaner gave up on, by log directory.
	UncleanablePartitions map[string]int64
	UncleanableBytes      map[string]int64
}

// Metrics returns the current values.
func (c *Cleaner) Metrics() Metrics {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := Metrics{
		MaxCompactionDelay: c.delay, MaxDirtyPercent: int64(100 * c.dirtiest), TimeSinceLastRun: time.Since(c.lastRun),
		UncleanablePartitions: map[string]int64{}, UncleanableBytes: map[string]int64{},
	}
	var read, written int64
	for _, s := range c.last {
		m.MaxBufferUtilizationPercent = max(m.MaxBufferUtilizationPercent, int64(100*s.BufferUtilization))
		m.MaxCleanTime = max(m.MaxCleanTime, s.Time)
		read += s.BytesRead
		written += s.BytesWritten
	}
	m.CleanerRecopyPercent = 100 * written / max(1, read)
	now := c.o.Clock.Now()
	for t := range c.uncleanable {
		m.UncleanablePartitions[t.LogDir()]++
		if l := t.Log(); l != nil {
			if b, err := l.CleanBounds(now); err == nil {
				m.UncleanableBytes[t.LogDir()] += b.CleanableBytes
			}
		}
	}
	return m
}
