package scrub

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Damage in records that nobody reads would stay unnoticed until the other copies are gone too. So the scrubber patrols: it reads all
// segments of its directory, again and again, at log.scrub.bytes.per.second. A damaged segment becomes a suspect, which is repaired. The
// position is stored, so that a restart does not begin the pass again.

// The scrubber's files at the root of a log directory have the format of Kafka's checkpoints. Kafka ignores them.
const (
	// cursorFile has the partition and offset at which a pass goes on, and no entry between passes.
	cursorFile = "scrub-checkpoint"
	// damageFile has the first segment of each replica that awaits repair.
	damageFile = "damage-checkpoint"
)

const (
	// A rest is restFactor times as long as the pass before it, within these bounds. A small directory is thus checked often, and a
	// large one most of the time.
	restFactor       = 20
	minRest, maxRest = 30 * time.Second, 24 * time.Hour
	// segmentCostBytes is charged for opening a segment's files.
	segmentCostBytes = 64 << 10
	// paceBytes is how much is read between two pauses.
	paceBytes = 256 << 10
	// cursorInterval is how often a pass records its progress.
	cursorInterval = 10 * time.Second
)

var errTurnedOff = errors.New("log.scrub.bytes.per.second is 0")

// pass is the state of a search through all segments.
type pass struct {
	*Scrubber
	limiter *ratelimit.Limiter
	rate    int64
	// unpaid are the bytes that were read since the last pause.
	unpaid int
	// at and offset are where it goes on. storedAt is when that was last stored, and stored whether the file has an entry.
	at       kafka.TopicPartition
	offset   int64
	storedAt time.Time
	stored   bool
}

// patrol checks all segments again and again.
func (s *Scrubber) patrol(ctx context.Context) {
	p := &pass{Scrubber: s, limiter: ratelimit.NewLimiter(ratelimit.Unlimited, time.Second/10)}
	// The file has at most one entry, which the loop assigns to the pass.
	for p.at, p.offset = range s.load(cursorFile) {
		p.stored = true
	}
	for rest := minRest; lifecycle.Sleep(ctx, rest) == nil; {
		began := time.Now()
		p.storedAt = began
		rest = minRest
		if err := p.run(ctx); err != nil {
			if p.stored || p.at.Topic != "" {
				p.storeCursor()
			}
			continue
		}
		p.at = kafka.TopicPartition{}
		p.offset = 0
		rest = min(max(restFactor*time.Since(began), minRest), maxRest)
		if p.stored {
			p.storeCursor()
		}
	}
}

func compareNames(a, b kafka.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// run goes on to the last replica, unless the context ends or scrubbing is turned off.
func (p *pass) run(ctx context.Context) error {
	if err := p.pay(ctx); err != nil {
		return err
	}
	if mended, err := p.o.Dir.MendIdentity(); mended || err != nil {
		p.o.Logger.Warn("meta.properties is damaged; writing it again", "dir", p.o.Dir.Path(), "error", err)
	}
	for _, r := range slices.SortedFunc(slices.Values(p.o.Replicas()), compareReplicas) {
		order := compareNames(r.Name(), p.at)
		if order > 0 {
			p.at = r.Name()
			p.offset = 0
		}
		if order >= 0 {
			if err := p.checkLog(ctx, r); err != nil {
				return err
			}
			if err := p.mend(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *pass) checkLog(ctx context.Context, r *replica.Replica) error {
	for end := r.View().LogEnd; p.offset < end && p.inService(r); {
		var stopped error
		p.unpaid += segmentCostBytes
		verdict, err := r.Log().Check(p.offset, func(bytes int) error {
			p.Metrics.CheckedBytes.Add(int64(bytes))
			p.unpaid += bytes
			if p.unpaid >= paceBytes {
				stopped = p.pay(ctx)
			}
			return stopped
		})
		if stopped != nil {
			return stopped
		}
		if err != nil {
			if !errors.Is(err, log.ErrNoSegment) {
				p.o.Logger.Warn("cannot check a segment for damage", "partition", r.String(), "offset", p.offset, "error", err)
			}
			p.offset = nextSegment(r.Log(), p.offset, end)
			continue
		}
		if !verdict.Intact() {
			p.Suspect(r, verdict.BaseOffset)
		}
		p.offset = max(verdict.EndOffset, p.offset+1)
		if time.Since(p.storedAt) >= cursorInterval {
			p.storeCursor()
		}
	}
	return nil
}

// mend repairs the files of a log that are neither segments nor indexes.
func (p *pass) mend(ctx context.Context, r *replica.Replica) error {
	p.unpaid += segmentCostBytes
	if err := p.pay(ctx); err != nil || !p.inService(r) {
		return err
	}
	mended, err := r.Log().Mend(r.Write)
	if len(mended) > 0 {
		p.o.Logger.Info("rewrote files that were damaged, missing or without a checksum", "partition", r.String(), "files", mended)
	}
	if err != nil && !errors.Is(err, log.ErrClosed) {
		p.o.Logger.Warn("cannot repair the files beside a log's segments", "partition", r.String(), "error", err)
	}
	return nil
}

// nextSegment returns the base offset of the first segment after an offset, or else end.
func nextSegment(l *log.Log, offset, end int64) int64 {
	for _, s := range l.Segments() {
		if s.BaseOffset > offset {
			return s.BaseOffset
		}
	}
	return end
}

// pay waits for as long as the unpaid bytes take at log.scrub.bytes.per.second.
func (p *pass) pay(ctx context.Context) error {
	rate := configdef.LogScrubBytesPerSecond.Of(p.o.Config())
	if rate == 0 {
		return errTurnedOff
	}
	if rate != p.rate {
		p.rate = rate
		p.limiter.SetRate(float64(rate))
	}
	bytes := p.unpaid
	p.unpaid = 0
	if err := ctx.Err(); err != nil {
		return err
	}
	return p.limiter.Wait(ctx, int64(bytes))
}

func (p *pass) storeCursor() {
	cursor := logdir.Offsets{}
	p.stored = p.at.Topic != ""
	if p.stored {
		cursor[p.at] = p.offset
	}
	p.store(cursorFile, cursor)
	p.storedAt = time.Now()
}

// load reads one of the scrubber's files. Without it the scrubber only takes longer to find things.
func (s *Scrubber) load(name string) logdir.Offsets {
	offsets, err := logdir.ReadOffsets(filepath.Join(s.o.Dir.Path(), name))
	if err != nil {
		s.o.Logger.Warn("ignoring a file of the scrubber", "error", err)
	}
	return offsets
}

func (s *Scrubber) store(name string, offsets logdir.Offsets) {
	if err := s.o.Dir.Write(s.o.FS, name, offsets); err != nil {
		s.o.Logger.Debug("cannot write a file of the scrubber", "error", err)
	}
}
