package recordbatch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// The levels that stand for "the codec's own default", as Kafka's configs have them.
const (
	DefaultGzipLevel = -1
	DefaultLZ4Level  = 9
	DefaultZstdLevel = 3
)

const (
	// chunkSize is how much a streaming decoder returns at once.
	chunkSize = 32 << 10
	// maxPooledWindow is the largest zstd window whose decoder is kept: a decoder holds on to its window, and only the
	// highest levels go above 8 MiB.
	maxPooledWindow = 8 << 20
	// maxZstdWindow is the largest window that Kafka's own decoder accepts.
	maxZstdWindow = 128 << 20
	// largeWindows is how many decoders with a window above maxPooledWindow there are at a time. A batch of a few bytes can
	// ask for the largest one, so many of them must not have it at once.
	largeWindows = 2
	// maxPooledBuffer is the largest scratch buffer that is kept.
	maxPooledBuffer = 4 << 20
)

// Size limit errors.
var (
	errDecompressed = errors.New("decompressed records exceed the limit")
	errCompressed   = errors.New("compressed records exceed the limit")
)

// Codecs pools decoders and encoders. One per process or service is enough; all methods may be called
// from any goroutine. The zero value is not ready: use NewCodecs.
type Codecs struct {
	gzipReaders sync.Pool // *gzip.Reader
	gzipWriters [11]sync.Pool
	zstdReaders sync.Pool // *zstd.Decoder, streaming, single-threaded
	zstdWriters [4]sync.Pool
	lz4Fast     sync.Pool // *lz4.Compressor
	lz4High     sync.Pool // *lz4.CompressorHC
	buffers     sync.Pool // *[]byte, scratch
	streams     sync.Pool // *stream
	walks       sync.Pool // *walkState
	// large is a semaphore: each zstd decoder with a window above maxPooledWindow holds one of its largeWindows slots.
	large chan struct{}
}

// NewCodecs returns empty pools.
func NewCodecs() *Codecs { return &Codecs{large: make(chan struct{}, largeWindows)} }

// Decompress appends the decompressed form of src to dst. More than limit bytes fail with InvalidRecord, and are not
// allocated; an invalid stream fails with UnknownServerError, as in Kafka.
func (c *Codecs) Decompress(dst []byte, codec Compression, src []byte, limit int) ([]byte, error) {
	if codec == None {
		if len(src) > limit {
			return dst, c.tooLarge(limit)
		}
		return append(dst, src...), nil
	}
	s, err := c.open(codec, src, int64(limit))
	if err != nil {
		return dst, err
	}
	defer s.close()
	for {
		p, err := s.next()
		if p == nil {
			return dst, err
		}
		dst = append(dst, p...)
	}
}

// Compress appends the compressed form of src to dst. A level outside the codec's range is clamped.
func (c *Codecs) Compress(dst []byte, codec Compression, level int, src []byte) ([]byte, error) {
	out := &bounded{buf: dst, limit: int(^uint(0) >> 1)}
	e, err := c.encoder(codec, level, out)
	if err != nil {
		return dst, err
	}
	_, err = e.Write(src)
	closeErr := e.Close()
	if err := cmp.Or(err, closeErr); err != nil {
		return dst, err
	}
	return out.buf, nil
}

// Records iterates over the records of a contiguous batch, compressed or not. Compressed records are decompressed
// into a buffer of their own, of at most limit bytes.
func (c *Codecs) Records(batch []byte, limit int) Records {
	if len(batch) < HeaderSize || Header(batch).Size() != len(batch) {
		return Records{err: invalid(errTruncated)}
	}
	h := Header(batch)
	if h.Compression() == None || h.Count() == 0 {
		return RecordsIn(h, batch[HeaderSize:])
	}
	body, err := c.Decompress(nil, h.Compression(), batch[HeaderSize:], limit)
	if err != nil {
		return Records{err: err}
	}
	return RecordsIn(h, body)
}

func (c *Codecs) tooLarge(limit int) error {
	return errcode.InvalidRecord.Errorf("The batch's records are larger than %d bytes once decompressed", limit)
}

// broken is the error for bytes that a codec cannot read.
func broken(codec Compression, err error) error {
	return &errcode.Error{
		Code:  errcode.UnknownServerError,
		Cause: fmt.Errorf("decompress %s records: %w", codec, err),
	}
}

// stream decompresses a batch's records piece by piece, and fails once it has returned more than limit bytes. given counts them.
type stream struct {
	codecs *Codecs
	codec  Compression
	limit  int64
	given  int64

	in    bytes.Reader
	chunk []byte

	gzip *gzip.Reader
	zstd *zstd.Decoder
	// keep means that the zstd decoder has a small window, and may go back to the pool. Otherwise it holds a slot of Codecs.large.
	keep   bool
	snappy snappyReader
	lz4    lz4Reader
}

// open begins to decompress src. The stream must be closed.
func (c *Codecs) open(codec Compression, src []byte, limit int64) (*stream, error) {
	s := take[stream](&c.streams)
	s.codecs = c
	s.codec = codec
	s.limit = limit
	s.given = 0
	s.in.Reset(src)
	var err error
	switch codec {
	case Gzip:
		s.gzip = take[gzip.Reader](&c.gzipReaders)
		err = s.gzip.Reset(&s.in)
	case Snappy:
		err = s.snappy.reset(src)
	case LZ4:
		err = s.lz4.reset(src)
	case Zstd:
		err = s.openZstd(src)
	default:
		err = errors.New("unknown compression type")
	}
	if err != nil {
		s.close()
		return nil, broken(codec, err)
	}
	return s, nil
}

// openZstd chooses a decoder by the window that the first frame asks for: a pooled one for a small window, and a new one for a large window,
// after waiting for a slot.
func (s *stream) openZstd(src []byte) error {
	var head zstd.Header
	window := uint64(0)
	if err := head.Decode(src); err == nil && !head.Skippable {
		window = head.WindowSize
	}
	// The decoder is limited to the same class of windows, so a later frame cannot get a large one without a slot.
	most := uint64(maxPooledWindow)
	s.keep = window <= most
	if s.keep {
		s.zstd, _ = s.codecs.zstdReaders.Get().(*zstd.Decoder)
	} else {
		s.codecs.large <- struct{}{}
		most = maxZstdWindow
	}
	if s.zstd == nil {
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(most))
		if err != nil {
			if !s.keep {
				<-s.codecs.large
			}
			return err
		}
		s.zstd = d
	}
	return s.zstd.Reset(&s.in)
}

// next returns the next decompressed piece, or nil at the end.
func (s *stream) next() ([]byte, error) {
	p, err := s.piece()
	if errors.Is(err, errDecompressed) {
		return nil, s.codecs.tooLarge(int(s.limit))
	}
	if err != nil {
		return nil, broken(s.codec, err)
	}
	s.given += int64(len(p))
	if s.given > s.limit {
		return nil, s.codecs.tooLarge(int(s.limit))
	}
	return p, nil
}

func (s *stream) piece() ([]byte, error) {
	switch s.codec {
	case Snappy:
		return s.snappy.next(s.limit - s.given)
	case LZ4:
		return s.lz4.next()
	case None, Gzip, Zstd:
	}
	if s.chunk == nil {
		s.chunk = make([]byte, chunkSize)
	}
	var r io.Reader = s.gzip
	if s.codec == Zstd {
		r = s.zstd
	}
	n := 0
	for n < len(s.chunk) {
		m, err := r.Read(s.chunk[n:])
		n += m
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	if n == 0 {
		return nil, nil
	}
	return s.chunk[:n], nil
}

// close returns the decoder and its buffers to their pools.
func (s *stream) close() {
	c := s.codecs
	s.in.Reset(nil)
	if s.gzip != nil {
		c.gzipReaders.Put(s.gzip)
		s.gzip = nil
	}
	if s.zstd != nil {
		if s.keep && s.zstd.Reset(nil) == nil {
			c.zstdReaders.Put(s.zstd)
		} else {
			s.zstd.Close()
		}
		if !s.keep {
			<-c.large
		}
		s.zstd = nil
	}
	s.snappy.release()
	s.lz4.release()
	c.streams.Put(s)
}

// scratch returns an empty buffer with room for n bytes.
func (c *Codecs) scratch(n int) *[]byte {
	b := take[[]byte](&c.buffers)
	if cap(*b) < n {
		*b = make([]byte, 0, n)
	}
	*b = (*b)[:0]
	return b
}

func (c *Codecs) freeScratch(b *[]byte) {
	if cap(*b) <= maxPooledBuffer {
		c.buffers.Put(b)
	}
}

// bounded collects bytes up to a limit. It is also the encoder without compression.
type bounded struct {
	buf   []byte
	limit int
}

func (b *bounded) Write(p []byte) (int, error) {
	if len(b.buf)+len(p) > b.limit {
		return 0, errCompressed
	}
	b.buf = append(b.buf, p...)
	return len(p), nil
}

func (*bounded) Close() error { return nil }

// take returns a value from a pool, or a new one.
func take[T any](pool *sync.Pool) *T {
	if v, ok := pool.Get().(*T); ok {
		return v
	}
	return new(T)
}

// lz4Block compresses one block. As in Kafka, the default level uses the fast compressor, and any other level the high-compression one.
func (c *Codecs) lz4Block(level int, src, dst []byte) (int, error) {
	if level == DefaultLZ4Level {
		f := take[lz4.Compressor](&c.lz4Fast)
		defer c.lz4Fast.Put(f)
		return f.CompressBlock(src, dst)
	}
	h := take[lz4.CompressorHC](&c.lz4High)
	defer c.lz4High.Put(h)
	h.Level = lz4.Level1 << (min(max(level, 1), 9) - 1)
	return h.CompressBlock(src, dst)
}
