package storagerpc

import (
	"errors"
	"io"
	"runtime"
	"sync"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// resultQueue collects one stream's append results from any goroutine and sends them in batches.
type resultQueue struct {
	// wake buffers one signal that there is something to do.
	wake chan struct{}

	mu    sync.Mutex
	queue []numberedResult
	// expected counts the appends that the node is still processing.
	expected int
	// finishing is set when no more appends will arrive; the sender exits once expected reaches zero.
	finishing bool
	// creditBytes is how many bytes of records the client may have sent on the stream in all. It goes out with each frame, and creditDue
	// asks for a frame even without results. toldBytes is the credit in the last frame.
	creditBytes, toldBytes int64
	creditDue              bool
}

func newResultQueue() *resultQueue { return &resultQueue{wake: make(chan struct{}, 1)} }

// expect records that an append goes to the node; false means that the stream no longer accepts appends.
func (q *resultQueue) expect() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.finishing {
		return false
	}
	q.expected++
	return true
}

// put queues a result. It never blocks.
func (q *resultQueue) put(r numberedResult) {
	q.mu.Lock()
	q.queue = append(q.queue, r)
	first := len(q.queue) == 1
	q.mu.Unlock()
	if first {
		q.signal()
	}
}

// grant lets the client send shareBytes beyond what the node has taken. The new credit normally travels with the next results. If those
// are slow, as when they wait for followers, it gets a frame of its own once it has grown by a quarter of the share.
func (q *resultQueue) grant(takenBytes, shareBytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.creditBytes = takenBytes + shareBytes
	if q.creditBytes-q.toldBytes >= shareBytes/4 {
		q.creditDue = true
		q.signal()
	}
}

// finish tells the sender to exit once every append is answered.
func (q *resultQueue) finish() {
	q.mu.Lock()
	q.finishing = true
	q.mu.Unlock()
	q.signal()
}

func (q *resultQueue) signal() { lifecycle.Wake(q.wake) }

// busy reports whether other results might join the queued ones if the sender yields.
func (q *resultQueue) busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queue) > 0 && q.expected > len(q.queue)
}

// take fills the next frame, and reports whether it must be sent and whether the sender may exit.
func (q *resultQueue) take(frame *appendResultFrame) (due, over bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.queue), maxFrameAppends)
	frame.results = append(frame.results[:0], q.queue[:n]...)
	frame.creditBytes = q.creditBytes
	due = n > 0 || q.creditDue
	if due {
		q.toldBytes = q.creditBytes
		q.creditDue = false
	}
	rest := copy(q.queue, q.queue[n:])
	clear(q.queue[rest:])
	q.queue = q.queue[:rest]
	q.expected -= n
	return due, q.finishing && q.expected == 0
}

// send sends results until the stream ends or is lost. The results of a lost stream are dropped by the next put.
func (q *resultQueue) send(stream grpc.ServerStream) error {
	var frame appendResultFrame
	for {
		if q.busy() {
			runtime.Gosched()
		}
		due, over := q.take(&frame)
		if due {
			if err := stream.SendMsg(&frame); err != nil {
				return err
			}
			clear(frame.results)
			continue
		}
		if over {
			return nil
		}
		select {
		case <-q.wake:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

// endOfStream maps the normal end of a stream to nil.
func endOfStream(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
