package points

import (
	"context"
	"errors"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const (
	fetchBytes   = 4 << 20
	fetchTimeout = 3 * callTimeout
)

var errNewLeader = errors.New("it has a new leader")

// overtakenError says that a deletion has moved a log's start beyond the offset that was to be read.
type overtakenError struct{ start int64 }

func (e *overtakenError) Error() string { return fmt.Sprintf("it starts at offset %d now", e.start) }

// logSource reads one log for a point. While the leader's hold lasts, it reads the log as it was at the cut, whatever has been deleted or
// compacted since. Once the hold is lost, it fetches as a consumer does.
type logSource struct {
	*Env
	point       ID
	of          partition
	node        int32
	leaderEpoch int32
	// held is set while all has come from the hold.
	held bool
}

// read returns batches from an offset on; none if compaction has left none.
func (s *logSource) read(ctx context.Context, offset int64) ([]byte, error) {
	if s.held {
		resp, err := s.readHeld(ctx, offset)
		if err != nil {
			return nil, err
		}
		if !resp.GetLost() {
			return resp.GetRecords(), nil
		}
		s.held = false
	}
	return s.fetch(ctx, offset)
}

func (s *logSource) readHeld(ctx context.Context, offset int64) (*storagev1.ReadHeldResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	// A node that hangs would otherwise cost the timeout once for each of its logs.
	if b := s.Metadata.Image().Broker(s.node); b == nil || b.Fenced {
		return nil, fmt.Errorf("storage node %d, which led it at the cut, is unavailable", s.node)
	}
	node, err := s.Nodes(s.node)
	if err != nil {
		return nil, err
	}
	return node.ReadHeld(ctx, &storagev1.ReadHeldRequest{
		HoldId: int64(s.point), TopicId: s.of.ID[:], Partition: s.of.Number, Offset: offset, MaxBytes: fetchBytes,
	})
}

// fetch reads from the leader of the cut, or from the remote tier.
func (s *logSource) fetch(ctx context.Context, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	image := s.Metadata.Image()
	node, at, err := s.leader(image, s.of)
	if err != nil {
		return nil, err
	}
	if at.LeaderEpoch > s.leaderEpoch {
		return nil, errNewLeader
	}
	result, err := node.Fetch(ctx, &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: fetchBytes, MetadataOffset: image.Offset(),
		Partitions: []storage.FetchPartition{{
			TopicID: s.of.ID, Partition: s.of.Number, CurrentLeaderEpoch: s.leaderEpoch, FetchOffset: offset, LastFetchedEpoch: -1,
			LogStartOffset: -1, MaxBytes: fetchBytes,
		}},
	})
	defer result.Release()
	if err != nil {
		return nil, err
	}
	if len(result.Partitions) != 1 {
		return nil, errNoAnswer
	}
	got := &result.Partitions[0]
	if got.Error == errcode.OffsetOutOfRange {
		start := s.describe(ctx, image, []partition{s.of})[0].GetLogStartOffset()
		if start > offset {
			return nil, &overtakenError{start}
		}
	}
	if got.Error != errcode.None {
		return nil, refusal(int32(got.Error))
	}
	if !got.Tiered {
		return got.Records.ReadAll()
	}

	cold, err := s.Peers.Read(ctx, &tieringv1.ReadRequest{
		TopicId: s.of.ID[:], Partition: s.of.Number, FetchOffset: offset, Epoch: got.TieredEpoch, LeaderEpoch: got.TieredLeaderEpoch,
		MaxBytes: fetchBytes, MinOne: true, LimitOffset: got.LocalLogStart,
	})
	if err != nil {
		return nil, fmt.Errorf("the remote tier: %w", err)
	}
	got.Records = cold.Records // They are released with the result.
	if got.Records.Len() == 0 {
		return nil, fmt.Errorf("neither tier has offset %d", offset)
	}
	return got.Records.ReadAll()
}

// compaction returns how far the cleaner has come in the log that fetch has read.
func (s *logSource) compaction(ctx context.Context) (*storagev1.Compaction, error) {
	now := s.describe(ctx, s.Metadata.Image(), []partition{s.of})[0]
	switch {
	case now.err != nil:
		return nil, now.err
	case now.GetLeaderEpoch() != s.leaderEpoch:
		return nil, errNewLeader
	}
	return now.GetCompaction(), nil
}

// wholeBatches returns the batches of data that have offsets in [from, end), after checking their CRCs. It sets *next to the offset after
// the last of them.
func wholeBatches(data []byte, from, end int64, next *int64) ([]byte, error) {
	var begin, size int
	for it := recordbatch.Iterate(data); it.Next() && it.Header().BaseOffset() < end; {
		if !it.CheckCRC() {
			return nil, fmt.Errorf("the batch at offset %d does not match its checksum: %w", it.Header().BaseOffset(), objectstore.ErrCorrupt)
		}
		size = it.Position() + len(it.Bytes())
		if it.Header().NextOffset() <= from {
			begin = size
		} else {
			*next = it.Header().NextOffset()
		}
	}
	return data[begin:size], nil
}
