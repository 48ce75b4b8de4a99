package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// FetchLogSegment reads a range of a segment's log. A connection that breaks, stalls or trickles is transparently resumed
// from the last good byte.
func (m *Manager) FetchLogSegment(ctx context.Context, s *objectstore.SegmentMetadata, start, end int64) (io.ReadCloser, error) {
	end = min(end, s.SizeBytes)
	if start < 0 || start > end {
		return nil, &objectstore.Error{Kind: objectstore.ErrRejected, Op: "get", Key: s.ID.String(), Err: fmt.Errorf("range %d to %d of a log of %d bytes", start, end, s.SizeBytes)}
	}
	key, custom, err := m.copied(s)
	if err != nil {
		return nil, err
	}
	r := &rangeReader{m: m, ctx: ctx, key: key, topic: s.Topic, at: start, end: end, objectBytes: s.SizeBytes + int64(custom.TailBytes)}
	if start == end {
		return r, nil
	}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, nil
}

// copied locates the object of a finished copy.
func (m *Manager) copied(s *objectstore.SegmentMetadata) (string, segmentobject.Custom, error) {
	c, err := segmentobject.DecodeCustom(s.Custom)
	if err != nil {
		return "", c, fmt.Errorf("segment %s: %w", s.ID, err)
	}
	key, err := m.ObjectKey(s)
	return key, c, err
}

// FetchIndexes reads what follows the log.
func (m *Manager) FetchIndexes(ctx context.Context, s *objectstore.SegmentMetadata) (*objectstore.Indexes, error) {
	key, c, err := m.copied(s)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		x, err := m.fetchTail(ctx, key, s, c)
		// Refetching fixes corruption that happened in transit.
		if !errors.Is(err, objectstore.ErrCorrupt) || attempt == 2 {
			return x, err
		}
		m.metrics.crcFailures.Of("index").Add(1)
	}
}

func (m *Manager) fetchTail(ctx context.Context, key string, s *objectstore.SegmentMetadata, c segmentobject.Custom) (*objectstore.Indexes, error) {
	tail, err := m.readEnd(ctx, key, s.Topic, s.SizeBytes+int64(c.TailBytes), int64(c.TailBytes))
	if err != nil {
		return nil, err
	}
	x, err := segmentobject.DecodeTail(s.ID, s.SizeBytes, tail)
	if err == nil && x.SegmentCRC != c.SegmentCRC {
		err = fmt.Errorf("%w: the segment's checksum is %08x, expected %08x", objectstore.ErrCorrupt, x.SegmentCRC, c.SegmentCRC)
	}
	if err != nil {
		return nil, &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "get", Key: key, Err: err}
	}
	return x, nil
}

// readEnd reads the last bytes of an object.
func (m *Manager) readEnd(ctx context.Context, key, topic string, objectBytes, bytes int64) ([]byte, error) {
	r := &rangeReader{m: m, ctx: ctx, key: key, topic: topic, at: objectBytes - bytes, end: objectBytes, objectBytes: objectBytes}
	defer r.Close()
	end := make([]byte, bytes)
	_, err := io.ReadFull(r, end)
	return end, err
}

// rangeReader reads a range of an object with as many requests as it takes.
type rangeReader struct {
	m           *Manager
	ctx         context.Context
	key         string
	topic       string
	at, end     int64
	objectBytes int64
	// failures counts consecutive attempts that returned no data.
	failures int
	body     io.ReadCloser
	request  context.Context
	cancel   context.CancelCauseFunc
	stall    *time.Timer
	begun    time.Time
	got      int64
	closed   bool
	progress *progress
	// ahead are the bytes at r.at that a faster second request has brought.
	ahead []byte
}

var errStalled = errors.New("the transfer stalled")

// open creates a request for what is left of the range.
func (r *rangeReader) open() error {
	for {
		if err := r.openOnce(); err == nil || !r.awaitRetry(err) {
			return err
		}
	}
}

// awaitRetry counts a failure, and waits for the next attempt. It reports false if there is to be none.
func (r *rangeReader) awaitRetry(err error) bool {
	r.failures++
	if !r.m.shouldRetry(r.ctx, r.failures, err) {
		return false
	}
	r.m.metrics.ops.Of("get").retries.Add(1)
	return r.m.wait(r.ctx, r.failures, err) == nil
}

// openOnce makes one request for the rest of the range. Its wait for the answer is StallTimeout, doubled readSlowness times. That number
// rises when an available store answers too late, and falls when it answers quickly.
func (r *rangeReader) openOnce() error {
	if err := r.m.enter(r.ctx, "get", r.key); err != nil {
		return err
	}
	r.request, r.cancel = context.WithCancelCause(r.ctx)
	cancel := r.cancel
	slowness := r.m.readSlowness.Load()
	timeout := r.m.config.StallTimeout << slowness
	r.stall = time.AfterFunc(timeout, func() { cancel(errStalled) })
	r.begun = time.Now()
	r.got = 0
	body, size, err := r.m.store.Get(r.request, r.key, r.at, r.end)
	switch inTime := r.stall.Stop(); {
	case !inTime && r.m.Unavailable() != nil:
		r.m.readSlowness.Store(0)
	case !inTime: // The store may be slow to begin its answers, and would then never be read.
		r.m.readSlowness.CompareAndSwap(slowness, min(slowness+1, maxSlowness))
	case err == nil && time.Since(r.begun) < timeout/4:
		r.m.readSlowness.CompareAndSwap(slowness, max(0, slowness-1))
	}
	if err == nil {
		err = r.checkSize(size)
		if err != nil {
			body.Close()
		}
	}
	if err != nil {
		return r.finish(err)
	}
	r.m.metrics.ops.Of("get").firstByte.Observe(time.Since(r.begun))
	r.body = body
	r.progress = &progress{}
	r.progress.at.Store(r.at)
	go r.watch(r.request, cancel, r.progress)
	return nil
}

// checkSize compares the object's size, if the store has named it, with the metadata.
func (r *rangeReader) checkSize(size int64) error {
	if size >= 0 && size != r.objectBytes {
		return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "get", Key: r.key, Err: fmt.Errorf("the object has %d bytes, expected %d", size, r.objectBytes)}
	}
	return nil
}

// finish ends a request and classifies its error.
func (r *rangeReader) finish(err error) error {
	if err != nil && errors.Is(context.Cause(r.request), errStalled) {
		err = &objectstore.Error{Kind: objectstore.ErrTransient, Op: "get", Key: r.key, Err: fmt.Errorf("%w; see rsm.config.read.stall.timeout.ms", errStalled)}
	}
	err = withKind("get", r.key, err)
	r.m.metrics.requested(r.m.use, "get", err, time.Since(r.begun))
	r.m.metrics.ops.Of("get").bytes.Add(r.got)
	r.m.metrics.chargeTopic(r.topic, "get", r.got, 1)
	r.m.races.earn(float64(r.got) / bytesPerRace)
	r.m.leave(r.ctx, "get", r.key, err)
	r.cancel(nil)
	return err
}

// Read implements io.Reader.
func (r *rangeReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	for {
		if r.at == r.end {
			return 0, io.EOF
		}
		if r.closed {
			return 0, io.ErrClosedPipe
		}
		if len(r.ahead) > 0 {
			n := copy(p, r.ahead)
			r.ahead = r.ahead[n:]
			r.at += int64(n)
			return n, nil
		}
		if r.body == nil {
			if err := r.open(); err != nil {
				return 0, err
			}
		}
		r.stall.Reset(r.m.config.StallTimeout)
		r.progress.waiting.Store(true)
		n, err := r.body.Read(p[:min(int64(len(p)), r.end-r.at)])
		r.progress.waiting.Store(false)
		r.progress.at.Add(int64(n))
		r.stall.Stop()
		r.at += int64(n)
		r.got += int64(n)
		if n > 0 {
			r.failures = 0
			if r.at == r.end {
				return n, r.closeBody(nil)
			}
			return n, nil
		}
		if err == nil {
			continue
		}
		if won := r.progress.winner.Load(); won != nil {
			_ = r.closeBody(nil) // It adds no error of its own.
			r.ahead = won.data[min(r.at-won.start, int64(len(won.data))):]
			r.failures = 0
			continue
		}
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %d bytes are missing", io.ErrUnexpectedEOF, r.end-r.at)
		}
		err = r.closeBody(err)
		if !r.awaitRetry(err) {
			return 0, err
		}
	}
}

// closeBody ends the current request, with an error or because enough has been read. It returns the error, classified.
func (r *rangeReader) closeBody(err error) error {
	err = r.finish(err)
	r.body.Close()
	r.body = nil
	return err
}

// Close stops the request in flight.
func (r *rangeReader) Close() error {
	r.closed = true
	if r.body != nil {
		return r.closeBody(nil)
	}
	return nil
}
