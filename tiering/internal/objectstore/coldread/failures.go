package coldread

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Parts of a segment that can fail besides its blocks, which go by their index.
const (
	indexesPart int32 = -1
	batchesPart int32 = -2
)

const (
	// failureTTL is how long a failure is reported after it last happened.
	failureTTL = 10 * time.Minute
	// outageTTL is the same for a failure of the store, which says nothing about the segment. It outlasts a backoff and a timeout, so the
	// report stays for as long as a consumer keeps failing.
	outageTTL = 45 * time.Second
)

// failureBackoff spaces the attempts to read a part that keeps failing.
var failureBackoff = backoff.Policy{Base: 250 * time.Millisecond, Max: 10 * time.Second}

// Failure is a segment that could not be read recently.
type Failure struct {
	Segment *objectstore.SegmentMetadata
	Err     error
}

// failures remembers failed reads, so that consumers that retry at once cause neither requests nor log lines. The reader's lock
// guards it.
type failures map[uuid.UUID]*failedSegment

type failedSegment struct {
	Failure
	at    time.Time
	parts map[int32]failedPart
}

type failedPart struct {
	err     error
	count   int
	retryAt time.Time
}

// refusal returns why a part may not be read now: the reader is closed, or the part has failed and its next attempt is not due. A block
// also needs the indexes, for its checksum. The caller holds the lock.
func (r *Reader) refusal(segment uuid.UUID, part int32) error {
	if r.ctx.Err() != nil {
		return errClosed
	}
	if s := r.failures[segment]; s != nil {
		for _, p := range [...]failedPart{s.parts[part], s.parts[indexesPart]} {
			if time.Now().Before(p.retryAt) {
				return p.err
			}
		}
	}
	return nil
}

func (f failures) expire() {
	maps.DeleteFunc(f, func(_ uuid.UUID, s *failedSegment) bool { return time.Since(s.at) > s.ttl() })
}

func (s *failedSegment) ttl() time.Duration {
	for _, p := range s.parts {
		if !errors.Is(p.err, objectstore.ErrTransient) && !errors.Is(p.err, objectstore.ErrThrottled) {
			return failureTTL
		}
	}
	return outageTTL
}

// recordResult remembers how the read of a part ended, and logs when a segment starts or stops failing. The caller holds the lock.
func (r *Reader) recordResult(s *objectstore.SegmentMetadata, part int32, err error) {
	known := r.failures[s.ID]
	if r.ctx.Err() != nil || known == nil && err == nil {
		return
	}
	logger := r.deps.Logger.With("topic", s.Topic, "partition", s.Partition, "segment", s.ID.String(),
		"offsets", fmt.Sprintf("%d-%d", s.BaseOffset, s.EndOffset))
	if err == nil {
		// One good block shows that the object is accessible, but not that the others are intact.
		maps.DeleteFunc(known.parts, func(i int32, p failedPart) bool {
			return i == part || part >= 0 && !errors.Is(p.err, objectstore.ErrCorrupt)
		})
		if len(known.parts) == 0 {
			delete(r.failures, s.ID)
			logger.Info("remote segment is readable again")
		}
		return
	}
	if known == nil {
		r.failures.expire()
		known = &failedSegment{parts: map[int32]failedPart{}}
		r.failures[s.ID] = known
		logger.Warn("cannot read a remote segment", "reason", objectstore.KindName(err), "error", err)
	}
	known.Failure = Failure{s, err}
	known.at = time.Now()
	count := known.parts[part].count // the first retry is immediate
	known.parts[part] = failedPart{err, count + 1, known.at.Add(failureBackoff.Delay(count))}
}

// malformed records an error in bytes that passed their checksum, and returns it.
func (r *Reader) malformed(s *Segment, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recordResult(s.SegmentMetadata, batchesPart, err)
	return err
}

// Failures returns the segments whose last read failed, ordered by offset.
func (r *Reader) Failures() []Failure {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures.expire()
	var out []Failure
	for _, s := range r.failures {
		out = append(out, s.Failure)
	}
	slices.SortFunc(out, func(a, b Failure) int { return cmp.Compare(a.Segment.BaseOffset, b.Segment.BaseOffset) })
	return out
}
