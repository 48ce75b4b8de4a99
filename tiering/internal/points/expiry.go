package points

import (
	"context"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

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
			oldestMs, laterBytes, err := r.front(ctx, partition{t.Name, t.ID, int32(number)}, &t.Logs[number], int64(config.SegmentBytes))
			mu.Lock()
			defer mu.Unlock()
			if config.RetentionMs >= 0 && oldestMs >= 0 && now.UnixMilli()-oldestMs > config.RetentionMs {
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

// front returns the newest timestamp of a log's first remote segment or else of its first batch, and the bytes behind its first
// segment. They are negative if there is none.
func (r *reader) front(ctx context.Context, of partition, l *Log, segmentBytes int64) (timestampMs, laterBytes int64, _ error) {
	remote, err := r.remotePart(ctx, of, l)
	if err != nil {
		return -1, -1, err
	}
	laterBytes = bytesOf(l.Pieces)
	hasRemote := false
	err = remote.each(ctx, func(s remotestate.Span) {
		if hasRemote {
			laterBytes += int64(s.SizeBytes)
		} else {
			timestampMs = s.MaxTimestampMs
		}
		hasRemote = true
	})
	if hasRemote || err != nil {
		return timestampMs, laterBytes, err
	}
	timestampMs, err = r.firstTimestamp(ctx, l)
	if isDamage(err) { // The preview's check of the point names it.
		err = nil
	}
	return timestampMs, laterBytes - segmentBytes, err
}

// firstTimestamp reads a whole piece only if that begins with deleted records. When a piece was stored does not tell: producers set timestamps.
func (r *reader) firstTimestamp(ctx context.Context, l *Log) (int64, error) {
	for _, p := range l.Pieces {
		if p.Next <= l.Start || p.Bytes < recordbatch.HeaderSize {
			continue
		}
		data, err := r.bucket.get(ctx, p.Key, p.Position, recordbatch.HeaderSize)
		if err != nil || len(data) < recordbatch.HeaderSize {
			return -1, err
		}
		if h := recordbatch.Header(data); h.LastOffset() >= l.Start {
			return h.MaxTimestamp(), nil
		}
		data, err = r.bucket.Read(ctx, p)
		if err != nil {
			return -1, err
		}
		for batches := recordbatch.Iterate(data); batches.Next(); {
			if h := batches.Header(); h.LastOffset() >= l.Start {
				return h.MaxTimestamp(), nil
			}
		}
	}
	return -1, nil
}
