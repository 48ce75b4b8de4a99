package storagerpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"google.golang.org/grpc"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// chunkBytes is the maximum number of record bytes in one response frame. Larger frames would only use more memory and
	// delay others; smaller ones add overhead.
	chunkBytes = 1 << 20
	// chunkSlots is how many chunks of one stream may be in memory: one is read while another is sent. It bounds what a
	// reader that has stopped reading can hold.
	chunkSlots = 2
)

// Fetch serves one stream of fetches.
func (s *Server) Fetch(stream grpc.BidiStreamingServer[storagev1.FetchFrame, storagev1.FetchResultFrame]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	f := &fetchServer{
		server:  s,
		stream:  stream,
		ctx:     ctx,
		cancels: map[uint64]context.CancelFunc{},
		slots:   make(chan struct{}, chunkSlots),
	}
	received := make(chan error, 1)
	go func() { received <- f.receive() }()
	var err error
	select {
	case err = <-received:
	case <-s.closing:
		// Pending fetches would return nothing; readers retry elsewhere.
		err = errClosing
	}
	cancel()
	f.finish()
	return err
}

// fetchServer is one stream of fetches.
type fetchServer struct {
	server *Server
	stream grpc.ServerStream
	ctx    context.Context
	// sending is held while a frame is sent, slots has an entry for each chunk in memory.
	sending sync.Mutex
	slots   chan struct{}

	mu       sync.Mutex
	finished bool
	running  sync.WaitGroup
	// cancels holds the cancel functions of the fetches that the node has not answered.
	cancels map[uint64]context.CancelFunc
}

// finish rejects new fetches and waits for running ones.
func (f *fetchServer) finish() {
	f.mu.Lock()
	f.finished = true
	f.mu.Unlock()
	f.running.Wait()
}

func (f *fetchServer) receive() error {
	for {
		var frame fetchFrame
		if err := f.stream.RecvMsg(&frame); err != nil {
			return endOfStream(err)
		}
		if !f.begin(&frame) {
			return nil
		}
	}
}

// begin starts or cancels a fetch; false means that the stream is over.
func (f *fetchServer) begin(frame *fetchFrame) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finished {
		return false
	}
	if frame.cancel {
		if cancel := f.cancels[frame.id]; cancel != nil {
			cancel()
		}
		return true
	}
	ctx, cancel := context.WithCancel(f.ctx)
	f.cancels[frame.id] = cancel
	id := frame.id
	req := frame.req
	files := frame.files
	f.running.Add(1)
	f.server.fetches.Go(func() {
		defer f.running.Done()
		f.serve(ctx, id, req, files)
	})
	return true
}

// serve carries out one fetch.
func (f *fetchServer) serve(ctx context.Context, id uint64, req *storage.FetchRequest, files fileTarget) {
	if files.number == 0 {
		req.Lender = f.server.checked
	}
	result, err := f.server.Node.Fetch(ctx, req)
	f.mu.Lock()
	f.cancels[id]()
	delete(f.cancels, id)
	f.mu.Unlock()
	if err == nil {
		err = f.sendResult(id, req, result, files)
	}
	result.Release()
	if err == nil || f.ctx.Err() != nil {
		return
	}
	if err := f.sendFrame(&fetchResultFrame{id: id, last: true, err: errcode.Of(err)}); err != nil && f.ctx.Err() == nil {
		f.server.logger.Warn("cannot send a fetch response", "error", err)
	}
}

func (f *fetchServer) sendFrame(frame *fetchResultFrame) error {
	f.sending.Lock()
	defer f.sending.Unlock()
	return f.stream.SendMsg(frame)
}

// sendResult sends a result in chunks, except for what it passes as files.
func (f *fetchServer) sendResult(id uint64, req *storage.FetchRequest, result *storage.FetchResult, files fileTarget) error {
	c := chunker{partitions: result.Partitions, passed: f.server.files.pass(files, result.Partitions)}
	if req.WithholdAboveBytes > 0 {
		c.withhold(int(req.WithholdAboveBytes))
	}
	for {
		select {
		case f.slots <- struct{}{}:
		case <-f.ctx.Done():
			return f.ctx.Err()
		}
		frame := &fetchResultFrame{id: id, inSession: result.InSession, waited: result.Waited, interrupted: result.Interrupted}
		frame.unchanged = result.UnchangedSessions
		err := c.next(frame, f.server.pool)
		if err == nil {
			err = f.sendFrame(frame)
		}
		frame.release()
		<-f.slots
		if err != nil || frame.last {
			return err
		}
	}
}

// chunker splits a result into frames. It reads file-backed records as it goes.
type chunker struct {
	partitions []storage.FetchPartitionResult
	// partition is the one in progress, offset how many bytes of its records are in earlier chunks.
	partition int
	offset    int
	// passed locates each partition's records in passed files; nil if no files were passed.
	passed [][]passedRegion
}

// length is how many bytes of a partition's records go into frames.
func (c *chunker) length(partition int) int {
	if c.passed != nil && c.passed[partition] != nil {
		return 0
	}
	return c.partitions[partition].Records.Len()
}

// withhold replaces a partition's records by their header and size, if they are a single batch of more than aboveBytes.
func (c *chunker) withhold(aboveBytes int) {
	for i := range c.partitions {
		size := c.length(i)
		if size <= aboveBytes {
			continue
		}
		p := &c.partitions[i]
		if header := p.Records.FirstHeader(); header != "" && recordbatch.Header(header).Size() == size {
			p.WithheldHeader = header
			p.WithheldBytes = int32(size)
			p.Records.Release()
		}
	}
}

// next fills a frame with the next chunk.
func (c *chunker) next(frame *fetchResultFrame, pool *transport.Buffers) error {
	frame.partitions = make([]partitionPart, 0, len(c.partitions)-c.partition)
	from := *c // The loop advances c, and the payload is then read from the position before it.
	room := chunkBytes
	for c.partition < len(c.partitions) && room > 0 {
		p := &c.partitions[c.partition]
		left := c.length(c.partition) - c.offset
		n := min(left, room)
		room -= n
		part := partitionPart{FetchPartitionResult: *p, size: int32(n), more: n < left}
		part.Records = storage.Records{}
		if c.passed != nil {
			part.regions = c.passed[c.partition]
		}
		if c.offset > 0 {
			// These lists went out with the partition's first part.
			part.AbortedTransactions = nil
			part.Acquired = nil
		}
		frame.partitions = append(frame.partitions, part)
		if part.more {
			c.offset += n
			break
		}
		c.partition++
		c.offset = 0
	}
	frame.last = c.partition == len(c.partitions)
	return from.read(frame, pool, chunkBytes-room)
}

// read fills the payload of a frame that begins at the chunker's position: references to buffers, and one new buffer for
// everything that comes from files.
func (c *chunker) read(frame *fetchResultFrame, pool *transport.Buffers, total int) error {
	if total == 0 {
		return nil
	}
	fromFiles := 0
	for i := range frame.partitions {
		if frame.partitions[i].size > 0 && len(c.partitions[c.partition+i].Records.Files) > 0 {
			fromFiles += int(frame.partitions[i].size)
		}
	}
	if fromFiles == total {
		// The usual case: one buffer is the whole payload.
		buffer, b := pool.Buffer(total)
		frame.payload = append(frame.payload, buffer)
		for i := range frame.partitions {
			n := int(frame.partitions[i].size)
			if n == 0 {
				continue
			}
			if err := readFiles(b[:n], c.partitions[c.partition+i].Records.Files, c.skip(i)); err != nil {
				return err
			}
			b = b[n:]
		}
		return nil
	}
	for i := range frame.partitions {
		n := int(frame.partitions[i].size)
		records := &c.partitions[c.partition+i].Records
		if n == 0 {
			continue
		}
		if len(records.Files) == 0 {
			at := cursor{buffers: records.Buffers, left: records.Buffers.Len()}
			at.advance(c.skip(i))
			frame.payload = append(frame.payload, at.references(n)...)
			continue
		}
		buffer, b := pool.Buffer(n)
		frame.payload = append(frame.payload, buffer)
		if err := readFiles(b, records.Files, c.skip(i)); err != nil {
			return err
		}
	}
	return nil
}

// skip is how many bytes of a frame's partition were already sent: only the first can be partly sent.
func (c *chunker) skip(i int) int {
	if i == 0 {
		return c.offset
	}
	return 0
}

// readFiles fills b from file regions, leaving out their first skip bytes.
func readFiles(b []byte, files []storage.FileRegion, skip int) error {
	for i := range files {
		f := &files[i]
		if skip >= f.Length {
			skip -= f.Length
			continue
		}
		n := min(f.Length-skip, len(b))
		if read, err := f.File.ReadAt(b[:n], f.Offset+int64(skip)); read < n {
			if err == nil || errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return errcode.KafkaStorageError.Wrap(fmt.Errorf("read %s at %d: %w", f.File.Name(), f.Offset+int64(skip), err))
		}
		b = b[n:]
		skip = 0
		if len(b) == 0 {
			return nil
		}
	}
	return nil
}
