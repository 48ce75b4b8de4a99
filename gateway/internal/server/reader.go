package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/base/socket"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// chunkSize is how much is read at a time where requests are small.
	chunkSize = 64 << 10
	// peekSize is how much is read first where the last request was large: enough for the header, so that little of a
	// large body has to be copied.
	peekSize = 512
	// largeFrame is the size from which a request counts as large.
	largeFrame = chunkSize / 2
	// growStep is the most that a body's buffer has at first, so that a claimed size alone costs little memory.
	growStep = 1 << 20
	// sizeLength is the size of the length in front of a frame.
	sizeLength = 4
	// clientIDAt is where the client id begins in a header, after its length.
	clientIDAt = wire.MinHeaderSize + 2
	// produceKey is the API whose requests get buffers of their own.
	produceKey int16 = 0
	// firstFlexibleProduce is the version from which its header has tagged fields.
	firstFlexibleProduce = 9
	// produceHeadSize is how much of its body is read ahead, for acks, the timeout and the first partition.
	produceHeadSize = 256
	// firstWithSoftware is the version from which ApiVersions begins with the name of the client's software.
	firstWithSoftware = 3
)

// errFrameSize is a frame whose size cannot be that of a request.
var errFrameSize = errors.New("frame size out of bounds")

// chunkPool lends the buffers for reading; connections have one only while there is something in it.
type chunkPool struct{ pool sync.Pool }

func (c *chunkPool) get() *[]byte {
	if b, _ := c.pool.Get().(*[]byte); b != nil {
		return b
	}
	b := make([]byte, chunkSize)
	return &b
}

func (c *chunkPool) put(b *[]byte) { c.pool.Put(b) }

// frame is a request as it was read, in the first size bytes of data. The rest of data is a copy of the requests that may join its batch,
// each with its length. Those also stay in the reader until skip consumes them, so that one which does not join is read again. count
// includes the first request.
type frame struct {
	data        []byte
	size, count int
	// buffer owns the data of Produce requests; otherwise it is nil.
	buffer mem.Buffer
	lease  memory.Lease
	// BufferPool has lent the buffer.
	mem.BufferPool
}

// Put ends the charge for the buffer when its last reference is gone.
func (f *frame) Put(b *[]byte) {
	f.BufferPool.Put(b)
	f.lease.Free()
}

// frameReader splits a connection's input into frames.
type frameReader struct {
	nc  net.Conn
	raw syscall.RawConn // nil when the connection is no socket
	// chunk holds what was read and not used yet, between from and to; it is nil when there is nothing.
	chunk    *[]byte
	from, to int
	// large means that the last request was large. The next read into the chunk is then limited to peekSize.
	large bool
	// first takes the first bytes of a request on a TLS connection, so that the connection holds no chunk while it is idle.
	first [sizeLength]byte
	// arrived, if set, reads the TLS records that have come together with the last, so that their requests can form a batch.
	arrived func(p []byte) int
	// ready is readReady as a function value, made once so that a read allocates nothing. p, n and err are its arguments and results: it
	// reads into p, or if p is nil into the chunk up to the index n. It then sets n to the number of bytes read.
	ready func(fd uintptr) bool
	p     []byte
	n     int
	err   error

	chunks  *chunkPool
	buffers mem.BufferPool
	max     int32
	memory  *memory.Account
	// receiving is active while a body is read.
	receiving transfer
	// received is called with the size of each read.
	received func(n int)
}

func newFrameReader(nc net.Conn) *frameReader {
	r := &frameReader{nc: nc}
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			r.raw = raw
			r.ready = r.readReady
		}
	}
	return r
}

// size waits for the start of a frame and returns its size.
func (r *frameReader) size() (int32, error) {
	// Check the size immediately: a client that sends garbage may never send more.
	if err := r.fill(sizeLength); err != nil {
		return 0, err
	}
	size := int32(binary.BigEndian.Uint32((*r.chunk)[r.from:r.to]))
	if size < wire.MinHeaderSize || size > r.max {
		return 0, errFrameSize
	}
	return size, r.fill(sizeLength + min(int(size), clientIDAt))
}

// head is the beginning of a request that has not been read yet.
type head struct {
	wire.Header
	size int32
	// Of a Produce request: whether it has acks=0, and its timeout. Both stay zero behind an unusually long transactional id.
	unacknowledged bool
	timeoutMs      int32
	// topics is the beginning of what follows them. It is valid until the request is read.
	topics []byte
}

// peek returns the beginning of the next request without consuming it. An unchanged client id is returned as previous.
func (r *frameReader) peek(previous *string) (head, error) {
	size, err := r.size()
	if err != nil {
		return head{}, err
	}
	if size < clientIDAt {
		return head{}, wire.ErrMalformed
	}
	b := (*r.chunk)[r.from+sizeLength : r.to]
	key, version := wire.PeekKey(b)
	n := clientIDAt + int(max(0, int16(binary.BigEndian.Uint16(b[wire.MinHeaderSize:]))))
	if key == produceKey {
		n += produceHeadSize
	}
	n = sizeLength + min(int(size), n)
	r.large = r.large && n <= peekSize
	if err := r.fill(n); err != nil {
		return head{}, err
	}
	b = (*r.chunk)[r.from+sizeLength : r.from+n]
	h := head{size: size}
	h.Header, err = wire.ParseHeader(b, false, previous)
	if err == nil && key == produceKey {
		h.readProduce(b[h.Size:], version >= firstFlexibleProduce)
	}
	return h, err
}

// peekSoftware returns the name that the next request gives the client's software, if any, without consuming the request.
func (r *frameReader) peekSoftware() string {
	next, err := r.peek(nil)
	if err != nil || next.Key != apiVersionsKey || next.Version < firstWithSoftware || next.size > largeFrame {
		return ""
	}
	end := sizeLength + int(next.size)
	if r.fill(end) != nil {
		return ""
	}
	in := wire.NewReader((*r.chunk)[r.from+sizeLength+next.Size : r.from+end])
	in.SkipTags(true)
	return string(in.String(true))
}

// readProduce reads what follows the client id.
func (h *head) readProduce(b []byte, flexible bool) {
	in := wire.NewReader(b)
	in.SkipTags(flexible)
	in.NullableString(flexible)
	if acks, timeoutMs := in.Int16(), in.Int32(); !in.Failed() {
		h.unacknowledged = acks == 0
		h.timeoutMs = timeoutMs
		h.topics = b[in.Offset():]
	}
}

// next reads a frame of up to limit requests for a party. io.EOF means that the client has closed between two frames.
func (r *frameReader) next(ctx context.Context, f *frame, party memory.Party, limit int) error {
	size, err := r.size()
	if err != nil {
		return err
	}
	r.from += sizeLength
	r.large = size >= largeFrame
	buffered := (*r.chunk)[r.from:r.to]
	key, _ := wire.PeekKey(buffered)
	following, count := r.following(buffered, int(size), limit)
	f.size = int(size)
	f.count = count
	length := f.size + len(following)
	request := memory.Request{Party: party, Bytes: int64(length), BufferBytes: int64(length)}
	if key == produceKey {
		least := count * transport.MinBufferBytes // It covers the state of each request too.
		request.Bytes = int64(max(length, least))
		request.BufferBytes = int64(max(transport.BufferBytes(length), least))
	}
	err = r.memory.Acquire(ctx, request, &f.lease)
	if err != nil {
		return err
	}
	r.receiving.begin()
	defer r.receiving.end()
	if key == produceKey {
		err = r.pooledBody(f, following)
	} else {
		f.data, err = r.body(f.size)
		if err == nil {
			f.data = append(f.data, following...)
		}
	}
	if err != nil {
		f.lease.Release()
	}
	return err
}

// following finds the small, complete requests behind the first one in b that have its API, version and client id. The count
// includes the first.
func (r *frameReader) following(b []byte, size, limit int) (requests []byte, count int) {
	b = b[:min(len(b), largeFrame)]
	if size < clientIDAt || size >= len(b) {
		return nil, 1
	}
	const keyAndVersion = 4
	idEnd := clientIDAt + int(max(0, int16(binary.BigEndian.Uint16(b[wire.MinHeaderSize:]))))
	end := size
	for count = 1; count < limit && end+sizeLength <= len(b); count++ {
		next := b[end+sizeLength:]
		n := int(int32(binary.BigEndian.Uint32(b[end:])))
		isComplete := n >= idEnd && n <= min(len(next), int(r.max))
		if !isComplete {
			break
		}
		// The correlation id lies between the version and the client id, and differs.
		isAlike := bytes.Equal(next[:keyAndVersion], b[:keyAndVersion]) && bytes.Equal(next[wire.MinHeaderSize:idEnd], b[wire.MinHeaderSize:idEnd])
		if !isAlike {
			break
		}
		end += sizeLength + n
	}
	return b[size:end], count
}

// skip consumes bytes of which the last frame has a copy.
func (r *frameReader) skip(n int) {
	r.from += n
	r.release()
}

// Read returns the raw bytes after the last frame, starting with those already buffered.
func (r *frameReader) Read(p []byte) (int, error) {
	if r.to > r.from {
		return r.drain(p), nil
	}
	return r.count(r.nc.Read(p))
}

// pooledBody reads a body into a pooled buffer, and copies what follows it there too.
func (r *frameReader) pooledBody(f *frame, following []byte) error {
	b := r.buffers.Get(f.size + len(following))
	copy((*b)[f.size:], following)
	buffered := r.drain((*b)[:f.size])
	if err := r.readFull((*b)[buffered:f.size]); err != nil {
		r.buffers.Put(b)
		return err
	}
	f.BufferPool = r.buffers
	f.buffer = mem.NewBuffer(b, f)
	f.data = *b
	f.lease.Queue()
	return nil
}

// body reads a body into memory of its own, so that the handler may keep parts of it. The buffer doubles as the bytes arrive.
func (r *frameReader) body(size int) ([]byte, error) {
	b := make([]byte, min(size, growStep))
	n := r.drain(b)
	for {
		if err := r.readFull(b[n:]); err != nil {
			return nil, err
		}
		n = len(b)
		if n == size {
			return b, nil
		}
		grown := make([]byte, min(size, 2*n))
		copy(grown, b)
		b = grown
	}
}

// drain copies buffered bytes into b.
func (r *frameReader) drain(b []byte) int {
	n := copy(b, (*r.chunk)[r.from:r.to])
	r.skip(n)
	return n
}

// release returns an empty chunk to the pool.
func (r *frameReader) release() {
	if r.chunk != nil && r.from == r.to {
		r.chunks.put(r.chunk)
		r.chunk = nil
		r.from = 0
		r.to = 0
	}
}

// close returns the chunk to the pool, empty or not.
func (r *frameReader) close() {
	r.from = r.to
	r.release()
}

// fill ensures that at least n bytes are in the chunk.
func (r *frameReader) fill(n int) error {
	for r.to-r.from < n {
		if r.from > 0 && r.chunk != nil {
			r.to = copy(*r.chunk, (*r.chunk)[r.from:r.to])
			r.from = 0
		}
		got, err := r.readChunk()
		r.to += got
		if got == 0 {
			r.release()
			if errors.Is(err, io.EOF) && r.to > r.from {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
	}
	return nil
}

// readChunk appends available input to the chunk. While it waits, it holds a chunk only if that has data.
func (r *frameReader) readChunk() (int, error) {
	limit := chunkSize
	if r.large {
		limit = peekSize
	}
	if r.raw == nil {
		return r.readStream(limit)
	}
	r.p = nil
	return r.readRaw(limit)
}

// readStream is readChunk for a connection that is no socket.
func (r *frameReader) readStream(limit int) (n int, err error) {
	if r.chunk == nil {
		n, err = r.nc.Read(r.first[:])
		r.chunk = r.chunks.get()
		copy(*r.chunk, r.first[:n])
	} else {
		n, err = r.nc.Read((*r.chunk)[r.to:limit])
	}
	if n > 0 && r.arrived != nil {
		n += r.arrived((*r.chunk)[r.to+n : limit])
	}
	return r.count(n, err)
}

// readRaw waits for the socket and reads from it: into p, or into the chunk up to limit when p is nil.
func (r *frameReader) readRaw(limit int) (int, error) {
	r.n = limit
	r.err = nil
	if err := r.raw.Read(r.ready); err != nil {
		r.release()
		return 0, err
	}
	if r.n == 0 && r.err == nil {
		r.err = io.EOF
	}
	return r.count(r.n, r.err)
}

// readReady reads once without waiting; false makes the caller wait until there is something.
func (r *frameReader) readReady(fd uintptr) bool {
	p := r.p
	if p == nil {
		if r.chunk == nil {
			r.chunk = r.chunks.get()
		}
		p = (*r.chunk)[r.to:r.n]
	}
	n, err := socket.ReadNow(fd, p)
	if errors.Is(err, syscall.EAGAIN) {
		if r.p == nil {
			r.release()
		}
		return false
	}
	r.n = n
	r.err = err
	return true
}

// count reports the bytes of a read to received and receiving. It drops an error that came with bytes.
func (r *frameReader) count(n int, err error) (int, error) {
	if n > 0 {
		r.received(n)
		r.receiving.advance(n)
		return n, nil
	}
	return n, err
}

// readFull fills p from the connection.
func (r *frameReader) readFull(p []byte) error {
	for len(p) > 0 {
		var n int
		var err error
		if r.raw == nil {
			n, err = r.count(r.nc.Read(p))
		} else {
			r.p = p
			n, err = r.readRaw(0)
			r.p = nil
		}
		p = p[n:]
		switch {
		case n > 0:
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		}
	}
	return nil
}
