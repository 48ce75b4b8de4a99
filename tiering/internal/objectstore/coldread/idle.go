package coldread

import (
	"context"
	"io"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// idleBody is a range of a segment that fails when no byte arrives for Config.FillTimeout. A deadline for the whole range would
// never let a slow store deliver a block.
type idleBody struct {
	io.ReadCloser
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelFunc
}

// openRange requests the bytes [start, end) of a segment.
func (r *Reader) openRange(ctx context.Context, s *objectstore.SegmentMetadata, start, end int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(r.config.FillTimeout, cancel)
	defer timer.Stop()
	body, err := r.manager.FetchLogSegment(ctx, s, start, end)
	if err != nil {
		cancel()
		return nil, err
	}
	return &idleBody{body, timer, r.config.FillTimeout, cancel}, nil
}

func (b *idleBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

func (b *idleBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
