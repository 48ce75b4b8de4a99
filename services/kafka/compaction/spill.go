package compaction

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// With many more dirty keys than the offset map holds, a log would need many passes, each of which rewrites all that the earlier
// ones have cleaned. Such a pass spills instead: it partitions the hashes of all keys into buckets in a scratch file, and
// deduplicates one bucket at a time, which leaves one bit for each record.
//
// Records are numbered by rank: their offset, not counting the gaps between batches, which are huge in an old compacted log.

const (
	spillBuckets    = 256
	maxChunkEntries = 1024
)

// rankSet is a bitmap of ranks.
type rankSet []uint64

func (s rankSet) add(rank int64)      { s[rank/64] |= 1 << (rank % 64) }
func (s rankSet) has(rank int64) bool { return s[rank/64]&(1<<(rank%64)) != 0 }

// ranksIn is how many ranks a batch takes up.
func ranksIn(h recordbatch.Header) int64 { return max(0, h.NextOffset()-h.BaseOffset()) }

// spill is the first phase of a pass that spills. Of the offset map's memory, it uses up to a quarter each for the chunks and for
// the bitmap, and half for one bucket's map.
type spill struct {
	pass        *Pass
	file        Scratch
	memoryBytes int64
	chunkBytes  int
	buckets     [spillBuckets]bucket
	// entries and ranks count what has been read, which is everything up to the offset latest.
	entries, ranks, latest int64
	firstRanks             []int64
}

// bucket is a sequence of entries, each a key's hash and a rank, in log order.
type bucket struct {
	chunks []chunk
	rest   []byte
}

// chunk is a part of a bucket in the file. It has a checksum because a wrong rank would delete a live record.
type chunk struct {
	position int64
	crc      uint32
}

// worthSpilling reports whether the offset map, as it has been filled, would need more than two passes, and the clean records
// would leave most of the scratch file to the dirty ones.
func (p *Pass) worthSpilling() bool {
	if p.keys.n < p.keys.most || p.keys.latest+1-p.FirstDirty >= (p.end()-p.FirstDirty)/2 {
		return false
	}
	cleanRecords := float64(p.CleanBytes) * float64(p.Stats.MapMessagesRead) / float64(p.Stats.MapBytesRead)
	return cleanRecords < float64(len(p.keys.slots))*float64(p.Limits.SpillFactor)/2
}

// spillKeys finds the superseded records. It must get further than the offset map has.
func (p *Pass) spillKeys() error {
	file, err := p.Log.NewScratch()
	if err != nil {
		return err
	}
	defer file.Remove()
	s := &spill{pass: p, file: file, memoryBytes: min(p.Limits.DedupeBytes, math.MaxInt32), latest: -1}
	s.chunkBytes = slotBytes * int(min(max(1, s.memoryBytes/4/spillBuckets/slotBytes), maxChunkEntries))
	if err := s.readKeys(); err != nil {
		return err
	}
	if s.latest <= p.latest {
		return fmt.Errorf("the scratch file is full at offset %d", s.latest)
	}
	superseded, err := s.deduplicate()
	if err == nil {
		p.superseded = superseded
		p.firstRanks = s.firstRanks
		p.latest = s.latest
	}
	return err
}

// readKeys fills the buckets from the start of the log, until the file or the bitmap would become too large.
func (s *spill) readKeys() error {
	p := s.pass
	txns := newTransactions(p.Log.Unlisted)
	txns.expect(p.Log.Aborted(p.Segments[0].Base, p.end()))
	for i, segment := range p.Segments {
		s.firstRanks = append(s.firstRanks, s.ranks)
		txns.enter(segment)
		if full, err := s.readKeysOf(i, txns); err != nil || full {
			return err
		}
		s.latest = segment.End - 1
	}
	return nil
}

func (s *spill) readKeysOf(segment int, txns *transactions) (full bool, err error) {
	p := s.pass
	for batch, err := range p.Log.Batches(segment, 0) {
		if err != nil {
			return false, err
		}
		h := recordbatch.Header(batch)
		if (s.entries+int64(h.Count()))*slotBytes > p.Limits.SpillFactor*s.memoryBytes || (s.ranks+ranksIn(h))/8 > s.memoryBytes/4 {
			return true, nil
		}
		if err := p.Spend(int64(len(batch))); err != nil {
			return false, err
		}
		if h.IsControl() {
			_, _, err = txns.marker(batch)
		} else if !txns.data(h) {
			err = s.readKeysIn(h)
		}
		if err != nil {
			return false, err
		}
		s.ranks += ranksIn(h)
		s.latest = h.LastOffset()
	}
	return false, nil
}

func (s *spill) readKeysIn(batch recordbatch.Header) error {
	records, err := s.pass.Records.Records(batch)
	if err != nil {
		return err
	}
	for next := batch.BaseOffset(); records.Next(); {
		r := records.Record()
		// record.validation=header lets such records in, and they would share a rank with others.
		if r.Offset < next || r.Offset > batch.LastOffset() {
			return fmt.Errorf("offset %d is out of order in %s", r.Offset, batch)
		}
		next = r.Offset + 1
		if r.Key == nil {
			continue
		}
		if err := s.add(hashKey(r.Key), s.ranks+r.Offset-batch.BaseOffset()); err != nil {
			return err
		}
	}
	return records.Err()
}

func (s *spill) add(key keyHash, rank int64) error {
	b := &s.buckets[key.low%spillBuckets]
	if b.rest == nil {
		b.rest = make([]byte, 0, s.chunkBytes)
	}
	le := binary.LittleEndian
	b.rest = le.AppendUint64(le.AppendUint64(le.AppendUint64(b.rest, key.high), key.low), uint64(rank))
	s.entries++
	if len(b.rest) < s.chunkBytes {
		return nil
	}
	position, err := s.file.Append(b.rest)
	if err != nil {
		return err
	}
	b.chunks = append(b.chunks, chunk{position, crc32.ChecksumIEEE(b.rest)})
	b.rest = b.rest[:0]
	return s.pass.Spend(int64(s.chunkBytes))
}

// deduplicate returns the records whose key occurs again later.
func (s *spill) deduplicate() (rankSet, error) {
	largest := 0
	for _, b := range s.buckets {
		largest = max(largest, (len(b.chunks)*s.chunkBytes+len(b.rest))/slotBytes)
	}
	// A half-empty map keeps probes short.
	keys := newOffsetMap(s.memoryBytes/2, s.pass.Limits.LoadFactor, 2*int64(largest))
	superseded := make(rankSet, s.ranks/64+1)
	buf := make([]byte, s.chunkBytes)
	for _, b := range s.buckets {
		keys.reset()
		for _, c := range b.chunks {
			if err := s.file.Fill(buf, c.position); err != nil {
				return nil, err
			}
			if crc32.ChecksumIEEE(buf) != c.crc {
				return nil, fmt.Errorf("the scratch file is corrupt at byte %d", c.position)
			}
			if err := errors.Join(supersede(buf, keys, superseded), s.pass.Spend(int64(len(buf)))); err != nil {
				return nil, err
			}
		}
		if err := supersede(b.rest, keys, superseded); err != nil {
			return nil, err
		}
	}
	return superseded, nil
}

// supersede puts entries into a bucket's map, and the ranks that they replace into a set.
func supersede(entries []byte, keys *offsetMap, superseded rankSet) error {
	for le := binary.LittleEndian; len(entries) > 0; entries = entries[slotBytes:] {
		previous, ok := keys.swap(keyHash{le.Uint64(entries), le.Uint64(entries[8:])}, int64(le.Uint64(entries[16:])))
		if !ok {
			return errors.New("the offset map is too small for one bucket of keys")
		}
		if previous >= 0 {
			superseded.add(previous)
		}
	}
	return nil
}
