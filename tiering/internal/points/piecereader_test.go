package points

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// packedTopic is a store with shared packs, each of which has a piece of each of a topic's logs.
type packedTopic struct {
	objectstore.Objects
	bucket          Bucket
	topic           Topic
	packs           map[string][]byte
	class           string
	failure         error
	gets, readBytes atomic.Int64
}

const packedLogs, packedPacks, packedPieceBytes = 100, 10, 500

func newPackedTopic() *packedTopic {
	s := &packedTopic{packs: map[string][]byte{}, topic: Topic{Name: "t", ID: uuid.UUID{1}, Logs: make([]Log, packedLogs)}}
	s.bucket = Bucket{Store: s, ClusterID: "cluster"}
	for n := range packedPacks {
		key := fmt.Sprintf("%s%d.pack", sharedFolder, n+1)
		var pack []byte
		for i := range s.topic.Logs {
			data := bytes.Repeat([]byte{byte(n), byte(i)}, packedPieceBytes/2)
			pack = append(pack, "header"...)
			s.topic.Logs[i].Pieces = append(s.topic.Logs[i].Pieces, Piece{
				Key: key, Position: int64(len(pack)), Bytes: packedPieceBytes, CRC32C: segmentobject.Checksum(data), Next: int64(n + 1),
			})
			pack = append(pack, data...)
		}
		s.packs[s.bucket.root()+key] = pack
	}
	return s
}

func (s *packedTopic) Get(_ context.Context, key string, position, length int64) ([]byte, error) {
	s.gets.Add(1)
	s.readBytes.Add(length)
	if s.failure != nil {
		return nil, s.failure
	}
	return s.packs[key][position : position+length], nil
}

func (s *packedTopic) List(_ context.Context, prefix string, visit func([]blob.Info) error) error {
	for key, pack := range s.packs {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		if err := visit([]blob.Info{{Key: key, Bytes: int64(len(pack)), StorageClass: s.class}}); err != nil {
			return err
		}
	}
	return nil
}

func (s *packedTopic) damages(t *testing.T, deep bool) []*damage {
	found, err := newChecker(s.bucket, nil, deep).damages(t.Context(), &Point{Topics: []Topic{s.topic}}, s.topic.ID)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestNeighbouringPiecesAreReadTogether(t *testing.T) {
	const allBytes = packedLogs * packedPacks * packedPieceBytes
	for name, tt := range map[string]struct {
		windowBytes, mostGets int64
		shuffled              bool
	}{
		"one window":         {allBytes, packedPacks, false},
		"five windows":       {allBytes / 5, 5 * packedPacks, false},
		"in the wrong order": {allBytes / 5, packedLogs * packedPacks, true},
	} {
		s := newPackedTopic()
		r := newPieceReader(s.bucket, tt.windowBytes, s.topic)
		logs := s.topic.Logs
		if tt.shuffled {
			rand.New(rand.NewPCG(1, 2)).Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] })
		}
		// A request that fails must not make its pieces be read one by one.
		s.failure = objectstore.ErrThrottled
		if _, err := r.read(t.Context(), logs[0].Pieces[0]); !errors.Is(err, s.failure) {
			t.Fatalf("%s: got %v, want the store's error", name, err)
		}
		s.failure = nil
		s.gets.Store(0)
		for _, l := range logs {
			for _, p := range l.Pieces {
				if data, err := r.read(t.Context(), p); err != nil || !p.matches(data) || r.waitingBytes > 2*tt.windowBytes {
					t.Fatalf("%s: got %d bytes and %v, with %d waiting; want the piece, and two windows at most", name, len(data), err, r.waitingBytes)
				}
			}
		}
		if s.gets.Load() > tt.mostGets || s.readBytes.Load() > 2*allBytes || r.waitingBytes != 0 {
			t.Errorf("%s: got %d requests for %d bytes, and %d are left; want at most %d for %d, and none",
				name, s.gets.Load(), s.readBytes.Load(), r.waitingBytes, tt.mostGets, 2*allBytes)
		}
	}
}

func TestACheckNamesOnlyTheDamagedPieceOfAPack(t *testing.T) {
	s := newPackedTopic()
	p := s.topic.Logs[42].Pieces[3]
	s.packs[s.bucket.root()+p.Key][p.Position]++
	found := s.damages(t, true)
	if len(found) != 1 || !strings.Contains(found[0].Error(), "offsets 3 to 3 of t-42") || s.gets.Load() != packedPacks+1 {
		t.Errorf("got %v after %d requests, want offset 3 of t-42 after %d", found, s.gets.Load(), packedPacks+1)
	}
}

func TestACheckTriesPacksOfAnArchiveClass(t *testing.T) {
	s := newPackedTopic()
	s.class = "GLACIER"
	if found := s.damages(t, false); len(found) > 0 {
		t.Errorf("got %v for packs that are restored from the archive, want nothing", found[0])
	}
	s.failure = objectstore.ErrArchived
	if found := s.damages(t, false); len(found) == 0 {
		t.Error("got no damage for archived packs")
	}
}
