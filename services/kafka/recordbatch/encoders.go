package recordbatch

import (
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// encoder returns a compressor that writes to out. It must be closed, also after an error.
func (c *Codecs) encoder(codec Compression, level int, out *bounded) (io.WriteCloser, error) {
	switch codec {
	case None:
		return out, nil
	case Gzip:
		if level == DefaultGzipLevel {
			level = gzip.DefaultCompression
		} else {
			level = min(max(level, gzip.BestSpeed), gzip.BestCompression)
		}
		pool := &c.gzipWriters[level-gzip.DefaultCompression]
		w, _ := pool.Get().(*gzip.Writer)
		if w == nil {
			var err error
			w, err = gzip.NewWriterLevel(out, level)
			if err != nil {
				return nil, err
			}
		}
		w.Reset(out)
		return &pooledEncoder{w, pool}, nil
	case Snappy:
		return newSnappyWriter(out), nil
	case LZ4:
		return c.newLZ4Writer(level, out), nil
	case Zstd:
		speed := zstd.EncoderLevelFromZstd(level)
		pool := &c.zstdWriters[speed-zstd.SpeedFastest]
		w, _ := pool.Get().(*zstd.Encoder)
		if w == nil {
			var err error
			w, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true),
				zstd.WithEncoderLevel(speed))
			if err != nil {
				return nil, err
			}
		}
		w.Reset(out)
		return &pooledEncoder{w, pool}, nil
	}
	return nil, errors.New("unknown compression type")
}

type resettable interface {
	io.WriteCloser
	Reset(io.Writer)
}

// pooledEncoder is a gzip or zstd writer, which returns to its pool at the end.
type pooledEncoder struct {
	resettable
	pool *sync.Pool
}

func (e *pooledEncoder) Close() error {
	defer e.pool.Put(e.resettable)
	defer e.Reset(nil)
	return e.resettable.Close()
}

// blockWriter compresses in independent blocks, as snappy's and LZ4's frames have them.
type blockWriter struct {
	out *bounded
	// head and end surround the blocks; head is nil once it is written.
	head, end []byte
	blockSize int
	// compress returns a block as it is stored, which is valid until the next call.
	compress func(block []byte) ([]byte, error)
	block    []byte
}

func (w *blockWriter) Write(p []byte) (int, error) {
	for done := 0; done < len(p); {
		n := min(len(p)-done, w.blockSize-len(w.block))
		w.block = append(w.block, p[done:done+n]...)
		done += n
		if len(w.block) < w.blockSize {
			break
		}
		if err := w.flush(nil); err != nil {
			return done, err
		}
	}
	return len(p), nil
}

func (w *blockWriter) Close() error { return w.flush(w.end) }

func (w *blockWriter) flush(end []byte) (err error) {
	var stored []byte
	if len(w.block) > 0 {
		stored, err = w.compress(w.block)
	}
	for _, part := range [...][]byte{w.head, stored, end} {
		if err == nil {
			_, err = w.out.Write(part)
		}
	}
	w.head = nil
	w.block = w.block[:0]
	return err
}
