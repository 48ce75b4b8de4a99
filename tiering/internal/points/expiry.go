package points

import (
	"context"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A restored topic has old records, which its retention may delete as soon as they are back. This file finds out beforehand whether that
// would happen, so that the preview of a restore can warn of it. Retention deletes whole segments, the oldest first, so the question is
// about the first segment of each log.

// expiring returns the limits of a config that a restored topic is already beyond, with their values. It is never nil.
func (r *reader) expiring(ctx context.Context, t *Topic, config *configdef.Topic, now time.Time) (map[string]string, error) {
	limits := map[string]string{}
	if !config.CleanupDelete || config.RetentionMs < 0 && config.RetentionBytes < 0 {
		return limits, nil
	}
	var mu sync.Mutex
	logs, ctx := errgroup.WithContext(ctx)
	logs.SetLimit(logsAtOnce)
	for number := range t.Logs {
		logs.Go(func() error {
			expired, laterBytes, err := r.front(ctx, partition{t.Name, t.ID, int32(number)}, &t.Logs[number], config, now)
			mu.Lock()
			defer mu.Unlock()
			if expired {
				limits[mirror.RetentionMs] = strconv.FormatInt(config.RetentionMs, 10)
			}
			if config.RetentionBytes >= 0 && laterBytes >= config.RetentionBytes {
				limits[mirror.RetentionBytes] = strconv.FormatInt(config.RetentionBytes, 10)
			}
			return err
		})
	}
	return limits, logs.Wait()
}

// front reports whether the first segment of a restored log has only records beyond retention.ms, and returns the bytes behind it.
func (r *reader) front(ctx context.Context, of partition, l *Log, config *configdef.Topic, now time.Time) (expired bool, laterBytes int64, _ error) {
	isExpired := func(timestampMs int64) bool {
		return config.RetentionMs >= 0 && timestampMs >= 0 && now.UnixMilli()-timestampMs > config.RetentionMs
	}
	remote, err := r.remotePart(ctx, of, l)
	if err != nil {
		return false, 0, err
	}
	laterBytes = bytesOf(l.Pieces)
	hasRemote := false
	err = remote.each(ctx, func(s remotestate.Span) {
		if hasRemote {
			laterBytes += int64(s.SizeBytes)
		} else {
			expired = isExpired(s.MaxTimestampMs)
		}
		hasRemote = true
	})
	if hasRemote || err != nil {
		return expired, laterBytes, err
	}
	first := firstSegment{
		reader: r, log: l, isExpired: isExpired,
		maxBytes: int64(config.SegmentBytes), maxMs: max(0, config.SegmentMs-config.SegmentJitterMs),
	}
	if config.RemoteStorageEnable {
		first.maxBytes = min(first.maxBytes, minPacedBytes)
	}
	expired, err = first.expires(ctx)
	if isDamage(err) { // The preview's check of the point names it.
		err = nil
	}
	return expired, laterBytes - first.maxBytes, err
}

// firstSegment is the one that a restore would make of a log's pieces. It expires only with its newest record, so a topic that is older
// than its retention always has some records beyond that. When a piece was stored does not tell its age: producers set timestamps.
type firstSegment struct {
	*reader
	log *Log
	// maxBytes and maxMs are the size and the span of timestamps at which the segment is closed at the earliest.
	maxBytes, maxMs int64
	isExpired       func(timestampMs int64) bool
}

// expires reports whether all batches of the segment are beyond the retention. It searches the pieces by their first headers for the last
// one that begins with an expired batch, and reads only that one whole.
func (s firstSegment) expires(ctx context.Context) (bool, error) {
	var pieces []Piece
	var size int64
	for _, p := range s.log.Pieces {
		if p.Next > s.log.Start && p.Bytes >= recordbatch.HeaderSize && size < s.maxBytes {
			pieces = append(pieces, p)
			size += p.Bytes
		}
	}
	if len(pieces) == 0 {
		return false, nil
	}
	oldest, err := s.head(ctx, pieces[0])
	if err != nil || oldest == nil || !s.isExpired(oldest.MaxTimestamp()) {
		return false, err
	}
	// A batch keeps the segment alive if it has not expired, and is near enough in time and position to be in that segment.
	keeps := func(h recordbatch.Header, position int64) bool {
		return !s.isExpired(h.MaxTimestamp()) && h.MaxTimestamp()-oldest.MaxTimestamp() <= s.maxMs && position+int64(h.Size()) <= s.maxBytes
	}
	lastExpired := 0
	for end := len(pieces); end-lastExpired > 1; {
		middle := (lastExpired + end) / 2
		h, err := s.head(ctx, pieces[middle])
		switch {
		case err != nil || h == nil || keeps(h, bytesOf(pieces[:middle])):
			return false, err
		case s.isExpired(h.MaxTimestamp()):
			lastExpired = middle
		default:
			end = middle
		}
	}
	data, err := s.bucket.Read(ctx, pieces[lastExpired])
	if err != nil {
		return false, err
	}
	position := bytesOf(pieces[:lastExpired])
	for batches := recordbatch.Iterate(data); batches.Next(); {
		h := batches.Header()
		if h.LastOffset() >= s.log.Start && keeps(h, position) {
			return false, nil
		}
		position += int64(h.Size())
	}
	return true, nil
}

// head returns the header of a piece's first batch that is in the log, or nil. It reads the whole piece only if that begins with
// deleted records.
func (s firstSegment) head(ctx context.Context, p Piece) (recordbatch.Header, error) {
	data, err := s.bucket.get(ctx, p.Key, p.Position, recordbatch.HeaderSize)
	if err != nil || len(data) < recordbatch.HeaderSize {
		return nil, err
	}
	if h := recordbatch.Header(data); h.LastOffset() >= s.log.Start {
		return h, nil
	}
	data, err = s.bucket.Read(ctx, p)
	if err != nil {
		return nil, err
	}
	for batches := recordbatch.Iterate(data); batches.Next(); {
		if h := batches.Header(); h.LastOffset() >= s.log.Start {
			return h, nil
		}
	}
	return nil, nil
}
