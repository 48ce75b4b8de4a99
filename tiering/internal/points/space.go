package points

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// kept sums up what one retention keeps of a log.
type kept struct {
	maxMs, maxBytes int64
	bytes           int64
}

func (k *kept) add(bytes int64, age time.Duration) {
	if k.maxMs < 0 || age.Milliseconds() <= k.maxMs {
		k.bytes += bytes
	}
	if k.maxBytes >= 0 {
		k.bytes = min(k.bytes, k.maxBytes)
	}
}

// space estimates what stays of a topic that is restored with a config. uploads says whether its segments will be copied.
func (r *reader) space(ctx context.Context, t *Topic, config *configdef.Topic, uploads bool, now time.Time) (report.RestoreSpace, error) {
	whole := kept{maxMs: -1, maxBytes: -1}
	if config.CleanupDelete {
		whole = kept{maxMs: config.RetentionMs, maxBytes: config.RetentionBytes}
	}
	local := whole
	if uploads {
		local.maxMs, local.maxBytes = config.LocalRetention()
	}
	var localBytes, remoteBytes atomic.Int64
	logs, ctx := errgroup.WithContext(ctx)
	logs.SetLimit(logsAtOnce)
	for number := range t.Logs {
		logs.Go(func() error {
			whole := whole
			local := local
			err := r.eachPart(ctx, partition{t.Name, t.ID, int32(number)}, &t.Logs[number], now, func(bytes int64, age time.Duration) {
				whole.add(bytes, age)
				local.add(bytes, age)
			})
			localBytes.Add(local.bytes)
			if uploads {
				remoteBytes.Add(whole.bytes)
			}
			return err
		})
	}
	err := logs.Wait()
	return report.RestoreSpace{LocalBytes: localBytes.Load(), RemoteBytes: remoteBytes.Load()}, err
}

// eachPart visits a log's segments and pieces, with the age of their newest records.
func (r *reader) eachPart(ctx context.Context, of partition, l *Log, now time.Time, visit func(bytes int64, age time.Duration)) error {
	for _, p := range l.Pieces {
		visit(p.Bytes, now.Sub(r.point.cutOf(writtenBy(p))))
	}
	remote, err := r.remotePart(ctx, of, l)
	if err != nil {
		return err
	}
	return remote.each(ctx, func(s remotestate.Span) {
		var age time.Duration // Records without a timestamp age from their restore on.
		if s.MaxTimestampMs >= 0 {
			age = now.Sub(time.UnixMilli(s.MaxTimestampMs))
		}
		visit(int64(s.SizeBytes), age)
	})
}
