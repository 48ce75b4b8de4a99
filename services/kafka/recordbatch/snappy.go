package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
)

// Kafka's Java clients wrap snappy blocks in the framing of xerial's library: a header of magic, version and least
// compatible version, then each block prefixed with its length in four big-endian bytes. Other clients send one bare block.
// Both are accepted; what this package writes has the framing.
const (
	xerialMagic      = "\x82SNAPPY\x00"
	xerialHeaderSize = 16
	xerialBlockSize  = 32 << 10
	xerialVersion    = 1
)

// snappyExpansion is more than a snappy block can grow: a copy of three bytes yields at most 64. A block that claims more
// is broken, whatever follows, and nothing is allocated for it.
const snappyExpansion = 22

var errSnappy = errors.New("not a valid snappy stream")

// snappyReader decompresses either framing, block by block.
type snappyReader struct {
	rest   []byte
	framed bool
	done   bool
	block  []byte
}

func (s *snappyReader) reset(src []byte) error {
	s.done = false
	s.framed = bytes.HasPrefix(src, []byte(xerialMagic))
	s.rest = src
	if s.framed {
		return s.takeHeader()
	}
	return nil
}

func (s *snappyReader) takeHeader() error {
	if len(s.rest) < xerialHeaderSize {
		return errSnappy
	}
	if compatible := binary.BigEndian.Uint32(s.rest[12:]); compatible > xerialVersion {
		return errSnappy
	}
	s.rest = s.rest[xerialHeaderSize:]
	return nil
}

// next decompresses the next block. One that says it is larger than room is refused before anything is allocated.
func (s *snappyReader) next(room int64) ([]byte, error) {
	for !s.done {
		block, err := s.takeBlock()
		if err != nil || block == nil {
			return nil, err
		}
		n, err := snappy.DecodedLen(block)
		if err != nil {
			return nil, err
		}
		if int64(n) > int64(len(block))*snappyExpansion+16 {
			return nil, errSnappy
		}
		if int64(n) > room {
			return nil, errDecompressed
		}
		if cap(s.block) < n {
			s.block = make([]byte, n)
		}
		out, err := snappy.DecodeStrict(s.block[:cap(s.block)], block)
		if err != nil {
			return nil, err
		}
		if len(out) > 0 {
			return out, nil
		}
	}
	return nil, nil
}

// takeBlock returns the next compressed block, nil at the end.
func (s *snappyReader) takeBlock() ([]byte, error) {
	if !s.framed {
		s.done = true
		return s.rest, nil
	}
	// Streams may be concatenated: then a header appears in place of a block length.
	for bytes.HasPrefix(s.rest, []byte(xerialMagic)) {
		if err := s.takeHeader(); err != nil {
			return nil, err
		}
	}
	if len(s.rest) == 0 {
		s.done = true
		return nil, nil
	}
	if len(s.rest) < 4 {
		return nil, errSnappy
	}
	n := int64(binary.BigEndian.Uint32(s.rest))
	if n > int64(len(s.rest)-4) {
		return nil, errSnappy
	}
	block := s.rest[4 : 4+n]
	s.rest = s.rest[4+n:]
	return block, nil
}

func (s *snappyReader) release() {
	s.rest = nil
	if cap(s.block) > maxPooledBuffer {
		s.block = nil
	}
}

// newSnappyWriter compresses with xerial's framing.
func newSnappyWriter(out *bounded) *blockWriter {
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte(xerialMagic), xerialVersion), xerialVersion)
	work := make([]byte, s2.MaxEncodedLen(xerialBlockSize)+4)
	return &blockWriter{out: out, head: head, blockSize: xerialBlockSize, compress: func(block []byte) ([]byte, error) {
		n := len(s2.EncodeSnappy(work[4:], block))
		binary.BigEndian.PutUint32(work, uint32(n))
		return work[:4+n], nil
	}}
}
