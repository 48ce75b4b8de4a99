package refill

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// Evidence is what a leader can learn about its history.
type Evidence struct {
	// KeptFrom is the lowest local log start offset among the replicas that have records.
	KeptFrom int64
	// FirstSince returns the first offset of the history in the remote tier with at least a timestamp, or the history's end.
	FirstSince func(ctx context.Context, timestampMs int64) (int64, error)
	Copies     []scrub.Copy
}

// Start returns the offset at which a leader's log would start locally if no replica had ever skipped anything.
func Start(ctx context.Context, r *replica.Replica, e Evidence, now time.Time) (int64, error) {
	v := r.View()
	maxMs, maxBytes := r.LocalRetention()
	room := maxBytes - r.Log().Size()
	if e.KeptFrom <= v.LogStart || maxBytes >= 0 && room <= 0 {
		return e.KeptFrom, nil
	}
	sinceMs := int64(0)
	if maxMs >= 0 {
		sinceMs = max(0, now.UnixMilli()-maxMs)
	}
	start, err := e.FirstSince(ctx, sinceMs)
	if err == nil && maxBytes >= 0 {
		start, err = startBySize(ctx, r, e.Copies, max(start, v.LogStart), v.LocalStart, room)
	}
	return min(start, e.KeptFrom), err
}

// startBySize returns the last offset from which a range has at least some bytes, or its start. Records can only be read forwards,
// so it measures pieces of doubling length, from the end on.
func startBySize(ctx context.Context, r *replica.Replica, copies []scrub.Copy, start, end, bytes int64) (int64, error) {
	type chunk struct{ offset, bytes int64 }
	for length := int64(1); start < end; length *= 2 {
		from := max(start, end-length)
		var chunks []chunk
		err := each(ctx, r.Log(), copies, from, end, func(offset int64, records []byte) error {
			if len(chunks) == 0 && len(records) > 0 {
				// The first batch may begin earlier, and must not count for the next piece too.
				from = max(start, min(from, recordbatch.Header(records).BaseOffset()))
				offset = from
			}
			chunks = append(chunks, chunk{offset, int64(len(records))})
			return nil
		})
		if err != nil {
			return 0, err
		}
		for _, c := range slices.Backward(chunks) {
			bytes -= c.bytes
			if bytes <= 0 {
				return c.offset, nil
			}
		}
		end = from
	}
	return start, nil
}
