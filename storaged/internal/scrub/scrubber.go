package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// retryBackoff is the pause between two attempts at a segment.
var retryBackoff = backoff.Policy{Base: 100 * time.Millisecond, Max: 10 * time.Second}

// Options are a scrubber's dependencies.
type Options struct {
	Dir *logdir.Dir
	// FS is for the scrubber's own files in the directory.
	FS vfs.FS
	// Ready reports whether the node has opened its logs.
	Ready func() bool
	// Replicas returns the replicas in the directory, and Hosts reports whether a replica is still there.
	Replicas func() []*replica.Replica
	Hosts    func(*replica.Replica) bool
	// Copies returns where else a replica's records may be, the most promising first.
	Copies func(*replica.Replica) []Copy
	Config func() *configdef.Node
	// Failed is called when the directory cannot be written to.
	Failed func(error)
	Logger *slog.Logger
}

// Metrics count since the start.
type Metrics struct {
	CheckedBytes, RepairedSegments, RebuiltIndexes, LostOffsets atomic.Int64
}

// Scrubber looks after one log directory. It is safe for concurrent use.
type Scrubber struct {
	Metrics Metrics

	o    Options
	wake chan struct{}

	mu    sync.Mutex
	cases map[caseKey]*damageCase
}

type caseKey struct {
	replica    *replica.Replica
	baseOffset int64
}

// damageCase is a segment that is under suspicion, or known to be damaged. The scrubber's mutex guards it.
type damageCase struct {
	// verdict is nil until the segment has been checked, and again after each repair.
	verdict *log.Findings
	// failure is that of the last repair.
	failure  error
	attempts int
	due      time.Time
}

// New returns a scrubber that does nothing before Run.
func New(o Options) *Scrubber {
	return &Scrubber{o: o, wake: make(chan struct{}, 1), cases: map[caseKey]*damageCase{}}
}

// Run searches and repairs until the context ends.
func (s *Scrubber) Run(ctx context.Context) {
	for !s.o.Ready() {
		if lifecycle.Sleep(ctx, retryBackoff.Base) != nil {
			return
		}
	}
	var patrolling sync.WaitGroup
	defer patrolling.Wait()
	patrolling.Go(func() { s.patrol(ctx) })
	known := s.recallDamage()
	for {
		key, c, wait := s.nextCase()
		if c != nil && ctx.Err() == nil {
			s.attend(ctx, key, c)
			known = s.rememberDamage(known)
			continue
		}
		select {
		case <-time.After(wait):
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

// Suspect has a segment checked at once, and repaired if need be. It does not wait.
func (s *Scrubber) Suspect(r *replica.Replica, baseOffset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key := (caseKey{r, baseOffset}); s.cases[key] == nil {
		s.cases[key] = &damageCase{}
		lifecycle.Wake(s.wake)
	}
}

// nextCase returns the case that has been due longest, or else how long to wait for one.
func (s *Scrubber) nextCase() (key caseKey, next *damageCase, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var nextDelay int
	for k, c := range s.cases {
		delay := c.delay(k)
		if next == nil || cmp.Or(c.due.Compare(next.due), cmp.Compare(delay, nextDelay), cmp.Compare(k.baseOffset, key.baseOffset)) < 0 {
			key = k
			next = c
			nextDelay = delay
		}
	}
	if next == nil {
		return key, nil, time.Hour
	}
	wait = time.Until(next.due)
	if wait > 0 {
		return key, nil, wait
	}
	return key, next, 0
}

// delay ranks the cases that are due together by how long they may hold the others up. A check needs only this disk, and until it is done
// nobody knows of the damage. A repair may wait for other nodes, and longest for the remote tier.
func (c *damageCase) delay(key caseKey) int {
	switch {
	case c.verdict == nil:
		return 0
	case !key.replica.Tiered():
		return 1
	}
	return 2
}

func (s *Scrubber) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *Scrubber) inService(r *replica.Replica) bool {
	return s.o.Hosts(r) && r.Log() != nil && !r.View().Failed
}

// attend checks a segment, or tries to repair one that it has checked before. The case is closed only once a check has found the segment intact.
func (s *Scrubber) attend(ctx context.Context, key caseKey, c *damageCase) {
	r := key.replica
	if !s.inService(r) || r.Log().LocalLogStartOffset() >= r.Log().LogEndOffset() {
		s.update(func() { delete(s.cases, key) })
		return
	}
	if c.verdict != nil {
		s.conclude(ctx, r, c, s.repair(ctx, r, c.verdict))
		return
	}
	verdict, err := r.Log().Check(key.baseOffset, func(int) error { return ctx.Err() })
	isIntact := err == nil && verdict.Intact()
	wasTruncatedAway := err != nil && key.baseOffset >= r.Log().LogEndOffset()
	switch {
	case isIntact || wasTruncatedAway:
		_ = lifecycle.Sleep(ctx, retryBackoff.Base) // A reader that keeps raising a false alarm must not keep the disk busy.
		s.update(func() { delete(s.cases, key) })
	case err != nil:
		s.conclude(ctx, r, c, err)
	case verdict.BaseOffset != key.baseOffset:
		s.update(func() { delete(s.cases, key) }) // The cleaner or retention has changed the segments.
		s.Suspect(r, verdict.BaseOffset)
	default:
		s.announce(r, verdict)
		s.update(func() { c.verdict = verdict })
	}
}

func (s *Scrubber) announce(r *replica.Replica, v *log.Findings) {
	if len(v.Damage) == 0 {
		s.o.Logger.Warn("an index is damaged; rebuilding it", "partition", r.String(), "reason", v.IndexFault)
		return
	}
	d := v.Damage[0]
	s.o.Logger.Error("a segment is damaged; restoring it from another copy", "partition", r.String(), "first_offset", d.StartOffset,
		"last_offset", v.Damage[len(v.Damage)-1].EndOffset-1, "places", len(v.Damage), "reason", d.Reason)
}

func (s *Scrubber) repair(ctx context.Context, r *replica.Replica, v *log.Findings) error {
	lost, err := Repair(ctx, r, v, s.o.Copies(r), s.o.Config().AcceptedLosses())
	if err != nil {
		return err
	}
	for _, l := range lost {
		s.Metrics.LostOffsets.Add(l.EndOffset - l.StartOffset)
		s.o.Logger.Warn("discarded damaged offsets, as log.accepted.losses allows", "partition", r.String(), "first_offset", l.StartOffset,
			"last_offset", l.EndOffset-1)
	}
	if len(v.Damage) == 0 {
		s.Metrics.RebuiltIndexes.Add(1)
	} else {
		s.Metrics.RepairedSegments.Add(1)
	}
	s.o.Logger.Info("repaired a segment", "partition", r.String(), "segment", v.BaseOffset)
	return nil
}

// conclude records the outcome of an attempt, and schedules the next one or the final check.
func (s *Scrubber) conclude(ctx context.Context, r *replica.Replica, c *damageCase, err error) {
	transient := ctx.Err() != nil || errors.Is(err, log.ErrCleaningAborted) || errors.Is(err, log.ErrClosed) || errors.Is(err, log.ErrNoSegment)
	if err != nil && !transient && (c.failure == nil || c.failure.Error() != err.Error()) {
		s.o.Logger.Error("cannot repair a segment; see docs/runbooks/damaged-records.md", "partition", r.String(), "error", err)
	}
	if errcode.Of(err) == errcode.KafkaStorageError && !transient && !vfs.IsFull(err) && !errors.Is(err, log.ErrDamaged) {
		s.o.Failed(fmt.Errorf("repair %s: %w", r, err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.attempts++
	c.due = time.Now().Add(retryBackoff.Delay(c.attempts))
	c.failure = err
	if err == nil || errors.Is(err, log.ErrNoSegment) {
		c.verdict = nil
		c.failure = nil
	}
}

// Finding is a range of offsets that a replica cannot read.
type Finding struct {
	Replica *replica.Replica
	Range
	// NoCopy means that the last repair has found them nowhere else.
	NoCopy bool
	// Failure is why that repair failed, or who did not answer it.
	Reason, Failure string
}

// Findings returns the damage that is not repaired yet, sorted. It does not wait for the disk.
func (s *Scrubber) Findings() (out []Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, c := range s.cases {
		if c.verdict != nil && len(c.verdict.Damage) > 0 {
			out = append(out, c.findings(key.replica)...)
		}
	}
	slices.SortFunc(out, func(a, b Finding) int {
		return cmp.Or(compareReplicas(a.Replica, b.Replica), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return out
}

func (c *damageCase) findings(r *replica.Replica) (out []Finding) {
	text := func(err error) string {
		if err == nil {
			return ""
		}
		return strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	damage := c.verdict.Damage
	if none, ok := errors.AsType[*NoCopyError](c.failure); ok {
		for _, lost := range none.Lost {
			at := max(0, slices.IndexFunc(damage, func(d log.Damage) bool { return d.EndOffset > lost.StartOffset }))
			out = append(out, Finding{Replica: r, Range: lost, NoCopy: true, Reason: damage[at].Reason, Failure: text(none.Silent)})
		}
		return out
	}
	for _, d := range damage {
		out = append(out, Finding{Replica: r, Range: Range{d.StartOffset, d.EndOffset}, Reason: d.Reason, Failure: text(c.failure)})
	}
	return out
}

func compareReplicas(a, b *replica.Replica) int { return compareNames(a.Name(), b.Name()) }

// recallDamage opens a case for each segment that the node's last run has stored as unrepaired, and returns what is stored.
func (s *Scrubber) recallDamage() logdir.Offsets {
	known := s.load(damageFile)
	for _, r := range s.o.Replicas() {
		if offset, ok := known[r.Name()]; ok {
			s.Suspect(r, offset)
		}
	}
	return known
}

// rememberDamage stores the lowest base offset among each replica's cases, unless the file has those already. It returns what is stored.
func (s *Scrubber) rememberDamage(stored logdir.Offsets) logdir.Offsets {
	now := logdir.Offsets{}
	s.update(func() {
		for key := range s.cases {
			if first, ok := now[key.replica.Name()]; !ok || key.baseOffset < first {
				now[key.replica.Name()] = key.baseOffset
			}
		}
	})
	if !maps.Equal(now, stored) {
		s.store(damageFile, now)
	}
	return now
}
