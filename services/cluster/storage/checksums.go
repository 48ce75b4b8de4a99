package storage

import "hash/crc32"

// BlockBytes is the size of a segment's individually checksummed blocks. The last block of a segment may be shorter.
const BlockBytes = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksummer computes the checksums of a log from its bytes in order: of each block and of the whole.
type Checksummer struct {
	blocks  []uint32
	inBlock int
	block   uint32
	whole   uint32
}

// Write consumes the next bytes of the log; it never fails.
func (s *Checksummer) Write(p []byte) (int, error) {
	n := len(p)
	s.whole = crc32.Update(s.whole, castagnoli, p)
	for len(p) > 0 {
		k := min(len(p), BlockBytes-s.inBlock)
		s.block = crc32.Update(s.block, castagnoli, p[:k])
		s.inBlock += k
		p = p[k:]
		if s.inBlock == BlockBytes {
			s.blocks = append(s.blocks, s.block)
			s.inBlock = 0
			s.block = 0
		}
	}
	return n, nil
}

// Sums returns the checksums of each block, and of all that was written.
func (s *Checksummer) Sums() (blocks []uint32, whole uint32) {
	blocks = s.blocks[:len(s.blocks):len(s.blocks)]
	if s.inBlock > 0 {
		blocks = append(blocks, s.block)
	}
	return blocks, s.whole
}
