package tiering

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

const (
	segmentRecords    = 100_000
	usualSegmentBytes = 70 << 20
	usualTailBytes    = 200_000
	// readableSegment and the first, whose footer each round reads, are the only ones of a partition that have bytes.
	readableSegment = 500
)

// syntheticBucket computes the segments of the topic "tiered" from their numbers, and keeps index objects in files, so that millions
// take no memory. It counts the requests, except those for claims.
type syntheticBucket struct {
	dir     string
	folders [archivePartitions]folder
	// sorted are the folders by name.
	sorted []*folder

	mu       sync.Mutex
	claims   map[string][]byte
	requests int
}

// folder has a partition's segments with the numbers [from, to), and the sizes of its index objects.
type folder struct {
	partition int32
	name      string
	from, to  int64
	indexes   map[string]int64
}

func newSyntheticBucket(dir string) *syntheticBucket {
	s := &syntheticBucket{dir: dir, claims: map[string][]byte{}}
	for p := range int32(archivePartitions) {
		s.folders[p] = folder{partition: p, name: segmentobject.ByTopicID.ListPrefix("", "c", tieredID, p), indexes: map[string]int64{}}
		s.sorted = append(s.sorted, &s.folders[p])
	}
	slices.SortFunc(s.sorted, func(a, b *folder) int { return strings.Compare(a.name, b.name) })
	return s
}

// syntheticSegment returns an hour's segment, and its object if it is readable.
func syntheticSegment(partition int32, number int64) (*remotelog.Segment, []byte) {
	hash := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(partition)<<32|uint64(number)))
	start := number * segmentRecords
	closedMs := 1.7e12 + number*time.Hour.Milliseconds()
	s := &remotelog.Segment{
		Topic: "tiered", Partition: kafka.TopicIDPartition{TopicID: tieredID, Partition: partition}, ID: uuid.UUID(hash[:16]),
		StartOffset: start, EndOffset: start + segmentRecords - 1, LeaderEpochs: []kafka.EpochStart{{StartOffset: start}}, BrokerID: 1,
		MaxTimestampMs: closedMs, EventTimestampMs: closedMs + 20_000, SizeBytes: usualSegmentBytes, TxnIndexEmpty: true, State: remotelog.CopyFinished,
	}
	custom := segmentobject.Custom{TailBytes: usualTailBytes, SegmentCRC: binary.BigEndian.Uint32(hash[16:])}
	var object []byte
	if number == 0 || number == readableSegment {
		object = recordbatch.EmptyBatch(s.StartOffset, s.EndOffset, 0)
		crc := segmentobject.Checksum(object)
		tail, _ := segmentobject.EncodeTail(s.ID, int64(len(object)), &objectstore.Indexes{BlockCRCs: []uint32{crc}, SegmentCRC: crc})
		s.SizeBytes = int32(len(object))
		custom = segmentobject.Custom{TailBytes: uint32(len(tail)), SegmentCRC: crc}
		object = append(object, tail...)
	}
	s.CustomMetadata = custom.Encode()
	return s, object
}

// segmentInfo returns what both a listing and a HEAD say of a segment, also of one without bytes.
func segmentInfo(partition int32, number int64) blob.Info {
	segment, object := syntheticSegment(partition, number)
	key := segmentobject.ByTopicID.Key("", "c", keeper.SegmentMetadata(&remotelog.Entry{Segment: segment}))
	if object == nil {
		return blob.Info{Key: key, Bytes: usualSegmentBytes + usualTailBytes}
	}
	return blob.Info{Key: key, Bytes: int64(len(object))}
}

// add stores a partition's next segment.
func (s *syntheticBucket) add(partition int32) *remotelog.Segment {
	f := &s.folders[partition]
	segment, _ := syntheticSegment(partition, f.to)
	f.to++
	return segment
}

func (s *syntheticBucket) segments() (total int) {
	for _, f := range s.sorted {
		total += int(f.to - f.from)
	}
	return total
}

// count returns the requests that some work makes.
func (s *syntheticBucket) count(work func()) float64 {
	s.requests = 0
	work()
	return float64(s.requests)
}

// request locks the bucket until the returned function is called.
func (s *syntheticBucket) request(key string) func() {
	s.mu.Lock()
	if strings.HasPrefix(key, "v1/") {
		s.requests++
	}
	return s.mu.Unlock
}

func (s *syntheticBucket) file(key string) string { return filepath.Join(s.dir, path.Base(key)) }

func (s *syntheticBucket) Put(_ context.Context, o blob.PutObject) error {
	defer s.request(o.Key)()
	data, err := io.ReadAll(io.NewSectionReader(o.Body, 0, o.Bytes))
	if err != nil {
		return err
	}
	if x, ok := segmentobject.ParseIndexKey("", "c", o.Key); ok {
		s.folders[x.Partition.Partition].indexes[o.Key] = o.Bytes
		return os.WriteFile(s.file(o.Key), data, 0o600)
	}
	s.claims[o.Key] = data
	return nil
}

func (s *syntheticBucket) read(key string) ([]byte, error) {
	data := s.claims[key]
	if m, ok := segmentobject.ParseKey("", "c", key); ok {
		_, data = syntheticSegment(m.Partition, m.BaseOffset/segmentRecords)
	} else if data == nil {
		data, _ = os.ReadFile(s.file(key))
	}
	if data == nil {
		return nil, &objectstore.Error{Kind: objectstore.ErrNotFound, Op: "get", Key: key}
	}
	return data, nil
}

func (s *syntheticBucket) Get(_ context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	defer s.request(key)()
	data, err := s.read(key)
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(data), start, end-start)), int64(len(data)), err
}

func (s *syntheticBucket) Head(_ context.Context, key string) (blob.Info, error) {
	defer s.request(key)()
	if m, ok := segmentobject.ParseKey("", "c", key); ok {
		return segmentInfo(m.Partition, m.BaseOffset/segmentRecords), nil
	}
	data, err := s.read(key)
	return blob.Info{Key: key, Bytes: int64(len(data))}, err
}

// Delete takes a partition's segments only from its beginning.
func (s *syntheticBucket) Delete(_ context.Context, keys []string) []error {
	defer s.request(keys[0])()
	for _, key := range keys {
		if m, ok := segmentobject.ParseKey("", "c", key); ok {
			s.folders[m.Partition].from++
		} else if x, ok := segmentobject.ParseIndexKey("", "c", key); ok {
			delete(s.folders[x.Partition.Partition].indexes, key)
			os.Remove(s.file(key))
		}
	}
	return nil
}

// List has pages of 1,000 segments. A token is the place of a folder among the sorted ones, and the number of a segment.
func (s *syntheticBucket) List(_ context.Context, prefix, token string) (page blob.Page, _ error) {
	defer s.request(prefix)()
	var place int
	var number int64
	fmt.Sscan(token, &place, &number)
	for ; place < len(s.sorted); place, number = place+1, 0 {
		f := s.sorted[place]
		if !strings.HasPrefix(f.name, prefix) {
			continue
		}
		for number = max(number, f.from); number < f.to; number++ {
			if len(page.Objects) >= 1000 {
				page.Next = fmt.Sprint(place, number)
				return page, nil
			}
			page.Objects = append(page.Objects, segmentInfo(f.partition, number))
		}
		for _, key := range slices.Sorted(maps.Keys(f.indexes)) {
			page.Objects = append(page.Objects, blob.Info{Key: key, Bytes: f.indexes[key]})
		}
	}
	return page, nil
}

func (*syntheticBucket) Close() error { return nil }
