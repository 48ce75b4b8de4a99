package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Partition is a partition at its leader in a source, for questions outside a fetch session.
type Partition struct {
	Leader kmsg.Requestor
	Topic  string
	// TopicID is zero if the source has none.
	TopicID     uuid.UUID
	Number      int32
	LeaderEpoch int32
	// Compacts says that the log may end with offsets that have no batch.
	Compacts bool
}

// The positions of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
)

// FirstFetchWithIDs is the version from which Fetch names topics only by id.
const FirstFetchWithIDs = 13

// fetchByName is a Fetch of a version that names topics.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return FirstFetchWithIDs - 1 }

// Fetch sends a request. With byName, it uses no version that needs topic ids.
func Fetch(ctx context.Context, broker kmsg.Requestor, req *kmsg.FetchRequest, byName bool) (*kmsg.FetchResponse, error) {
	var sent kmsg.Request = req
	if byName {
		sent = fetchByName{req}
	}
	resp, err := broker.Request(ctx, sent)
	fetched, _ := resp.(*kmsg.FetchResponse)
	return fetched, err
}

// Refusal describes an error code that a source has answered with; nil for none.
func Refusal(code int16) error {
	if code == 0 {
		return nil
	}
	return errcode.Code(code).Errorf("the source answers %s", errcode.Code(code).Name())
}

var errLeftOut = errors.New("the source has left the partition out of its answer")

// Bounds returns the log's start and its high watermark.
func (p *Partition) Bounds(ctx context.Context) (start, end int64, err error) {
	start, _, err = p.offset(ctx, earliest)
	if err == nil {
		end, _, err = p.offset(ctx, latest)
	}
	return start, end, err
}

func (p *Partition) offset(ctx context.Context, position int64) (offset int64, version int16, err error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: p.Number, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: position, MaxNumOffsets: 1},
	}}}
	resp, err := req.RequestWith(ctx, p.Leader)
	if err != nil {
		return 0, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, 0, errLeftOut
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.Offset, resp.Version, Refusal(answer.ErrorCode)
}

// EpochEnd returns the highest epoch of the log that is not above the given one, and where it ends. The end is -1 if the source
// cannot tell. Unlike the high watermark, it does not lag after an election.
func (p *Partition) EpochEnd(ctx context.Context, epoch int32) (found int32, end int64, err error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: p.Number, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: epoch},
	}}}
	resp, err := req.RequestWith(ctx, p.Leader)
	if err != nil && p.lacks(ctx, req.Key()) {
		return -1, -1, nil
	} else if err != nil {
		return 0, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, 0, errLeftOut
	}
	answer := resp.Topics[0].Partitions[0]
	if errcode.Code(answer.ErrorCode) == errcode.ClusterAuthorizationFailed { // Before Kafka 2.3 only brokers may ask.
		return -1, -1, nil
	}
	return answer.LeaderEpoch, answer.EndOffset, Refusal(answer.ErrorCode)
}

// lacks reports whether the leader lists its APIs without one. The client's error for that cannot be told from others.
func (p *Partition) lacks(ctx context.Context, key int16) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "chancery"
	req.ClientSoftwareVersion = "1"
	resp, err := req.RequestWith(ctx, p.Leader)
	return err == nil && resp.ErrorCode == 0 &&
		!slices.ContainsFunc(resp.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey == key })
}

// Chunk is what a log has from an offset on.
type Chunk struct {
	// Batches may end with a part of one. If there are none, the log has no record from the offset to End.
	Batches    []byte
	Start, End int64
}

// A fetch first waits as long as a consumer's. A remote tier may answer with nothing if it needs longer, so the wait then grows.
const firstWait, longestWait = 500 * time.Millisecond, 4 * time.Second

// Read returns at least one batch, if the log has any from the offset on.
//
// An empty answer below the high watermark may also mean a throttle or a slow remote tier. Taking that for a gap would lose
// records, so Read asks until it is sure or the context ends.
func (p *Partition) Read(ctx context.Context, offset int64, maxBytes int32) (Chunk, error) {
	for wait := firstWait; ; wait = min(2*wait, longestWait) {
		chunk, throttled, err := p.fetch(ctx, offset, maxBytes, wait)
		if it := recordbatch.Iterate(chunk.Batches); err != nil || it.Next() || it.Err() != nil {
			return chunk, err
		}
		if len(chunk.Batches) > 0 {
			return Chunk{}, fmt.Errorf("the source sends only a part of the batch at offset %d", offset)
		}
		if chunk.End <= offset {
			return chunk, nil
		}
		if p.Compacts && !throttled && wait > firstWait {
			if gap, err := p.endsWithGap(ctx, offset, chunk.End); gap || err != nil {
				return chunk, err
			}
		}
		if err := lifecycle.Sleep(ctx, 50*time.Millisecond); err != nil {
			return Chunk{}, fmt.Errorf("the source sends nothing for offset %d, although it ends at %d: %w", offset, chunk.End, err)
		}
	}
}

// endsWithGap reports whether compaction explains why nothing comes from an offset on: it is not in a remote tier, and the log's
// last offset has no batch either. A gap elsewhere shows itself by the batch that follows it.
func (p *Partition) endsWithGap(ctx context.Context, offset, end int64) (bool, error) {
	localStart, version, err := p.offset(ctx, earliestLocal)
	if tells := version == 0 || version >= firstListOffsetsWithTiers; tells && (err != nil || localStart > offset) {
		return false, err
	}
	last, throttled, err := p.fetch(ctx, end-1, 1, firstWait)
	return err == nil && !throttled && len(last.Batches) == 0, err
}

// firstListOffsetsWithTiers is the version that knows earliestLocal.
const firstListOffsetsWithTiers = 8

// FirstUncommitted returns where the earliest transaction begins that is aborted or still open, and that a cut at an offset would split.
// Without any, it returns the offset, which must be after the log's start.
//
// It reads the batch before the offset, because aborted transactions come only with records, and those at the offset may not be stable.
func (p *Partition) FirstUncommitted(ctx context.Context, offset int64) (int64, error) {
	for {
		answer, throttled, err := p.ask(ctx, offset-1, 1, firstWait, storage.ReadCommitted)
		switch {
		case errcode.Of(err) == errcode.OffsetOutOfRange: // Retention has just deleted all that could be copied again.
			return offset, nil
		case err != nil:
			return 0, err
		case answer == nil:
		case answer.LastStableOffset >= 0 && answer.LastStableOffset < offset:
			return answer.LastStableOffset, nil
		case len(answer.RecordBatches) > 0 || (p.Compacts && !throttled):
			return firstAborted(answer, offset), nil
		}
		if err := lifecycle.Sleep(ctx, 50*time.Millisecond); err != nil {
			return 0, fmt.Errorf("the source sends nothing for offset %d: %w", offset-1, err)
		}
	}
}

// firstAborted returns the first offset of the earliest aborted transaction in an answer, or else the given offset. A transaction whose marker is
// just before the offset has ended there, so a cut would not split it, and it is left out.
func firstAborted(answer *kmsg.FetchResponseTopicPartition, offset int64) int64 {
	ended := int64(-1)
	if it := recordbatch.Iterate(answer.RecordBatches); it.Next() && it.Header().IsControl() && it.Header().LastOffset() < offset {
		ended = it.Header().ProducerID()
	}
	first := offset
	for _, t := range answer.AbortedTransactions {
		if t.ProducerID != ended {
			first = min(first, t.FirstOffset)
		}
	}
	return first
}

func (p *Partition) fetch(ctx context.Context, offset int64, maxBytes int32, wait time.Duration) (_ Chunk, throttled bool, _ error) {
	answer, throttled, err := p.ask(ctx, offset, maxBytes, wait, storage.ReadUncommitted)
	switch {
	case answer != nil:
		return Chunk{answer.RecordBatches, answer.LogStartOffset, answer.HighWatermark}, throttled, err
	case throttled:
		return Chunk{End: offset + 1}, true, nil
	}
	return Chunk{}, false, err
}

// ask sends one fetch. A source that throttles may give no answer for the partition.
func (p *Partition) ask(
	ctx context.Context, offset int64, maxBytes int32, wait time.Duration, isolation int8,
) (answer *kmsg.FetchResponseTopicPartition, throttled bool, _ error) {
	read := kmsg.NewFetchRequestTopicPartition()
	read.Partition = p.Number
	read.CurrentLeaderEpoch = p.LeaderEpoch
	read.FetchOffset = offset
	read.PartitionMaxBytes = maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = maxBytes
	req.IsolationLevel = isolation
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: p.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{read}}}
	resp, err := Fetch(ctx, p.Leader, req, p.TopicID.IsZero())
	switch {
	case err != nil:
		return nil, false, err
	case resp.ErrorCode != 0:
		return nil, false, Refusal(resp.ErrorCode)
	case resp.ThrottleMillis > 0 && len(resp.Topics) == 0:
		return nil, true, nil
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return nil, false, errLeftOut
	}
	answer = &resp.Topics[0].Partitions[0]
	return answer, resp.ThrottleMillis > 0, Refusal(answer.ErrorCode)
}
