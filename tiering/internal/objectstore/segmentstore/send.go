package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// maxSlowness bounds lane.slowness. Each level quadruples the request timeout of uploads; by default the last one lets 6 MB of
// socket buffers drain at 10 KB/s.
const maxSlowness = 3

// send uploads a body, with retries. An attempt times out only when the body stops moving. Socket buffers hide the progress of
// the last megabytes, so each timeout against a store that otherwise responds lengthens the next one.
func (l *lane) send(ctx context.Context, op string, o blob.PutObject, request func(context.Context, blob.PutObject) error) error {
	return l.retry(ctx, op, o.Key, func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		slowness := l.slowness.Load()
		began := time.Now()
		timeout := max(l.timeout(o.Bytes), l.config.RequestTimeout<<(2*slowness))
		timer := time.AfterFunc(timeout, func() { cancel(errStalled) })
		defer timer.Stop()
		watched := o
		watched.Body = progressReader{o.Body, func() { timer.Reset(timeout) }}
		err := request(ctx, watched)
		if err == nil { // A failed attempt may have sent nothing, as when the connection is refused.
			l.metrics.ops.Of("put").bytes.Add(o.Bytes)
		}
		switch {
		case err != nil && errors.Is(context.Cause(ctx), errStalled):
			next := min(slowness+1, maxSlowness)
			if l.Unavailable() != nil {
				next = 0
			}
			l.slowness.CompareAndSwap(slowness, next)
			return fmt.Errorf("the upload made no progress for %s", timeout)
		case err == nil && time.Since(began) < timeout/4:
			l.slowness.CompareAndSwap(slowness, max(0, slowness-1))
		}
		return err
	})
}

// progressReader reports each read.
type progressReader struct {
	io.ReaderAt
	progress func()
}

func (r progressReader) ReadAt(p []byte, at int64) (int, error) {
	defer r.progress()
	return r.ReaderAt.ReadAt(p, at)
}
