package points

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// reader reads the logs of one point. It is safe for concurrent use.
type reader struct {
	bucket Bucket
	// segments may be nil if no remote segment is read.
	segments objectstore.Manager
	point    *Point
	codecs   *recordbatch.Codecs
	// allPieces is for the restore of a cluster, which fills the topics one after the other.
	allPieces func() *pieceReader
	// replayedPieces has a reader for each internal topic that records can replay.
	replayedPieces map[string]*pieceReader

	mu     sync.Mutex
	shards map[int32]*shard
}

// shard is a partition of the point's __remote_log_metadata that has been replayed, without the damaged parts. lost is the first of those.
type shard struct {
	*remotestate.Machine
	lost *damage
}

func newReader(b Bucket, segments objectstore.Manager, p *Point) *reader {
	r := &reader{bucket: b, segments: segments, point: p, codecs: recordbatch.NewCodecs(), shards: map[int32]*shard{}}
	r.allPieces = sync.OnceValue(func() *pieceReader { return newPieceReader(b, windowBytes, p.Topics...) })
	r.replayedPieces = map[string]*pieceReader{}
	for _, name := range []string{internaltopic.RemoteLogMetadata, internaltopic.ConsumerOffsets} {
		if t := p.topic(name); t != nil {
			r.replayedPieces[name] = newPieceReader(b, topicWindowBytes, *t)
		}
	}
	return r
}

// storedLog is a log of the point, and the reader of its pieces.
type storedLog struct {
	partition partition
	*Log
	pieces *pieceReader
}

// damage is a part of a point that the store lacks, has with other bytes, or has archived.
type damage struct {
	what string
	// No point before since needs the object with that key.
	key   string
	since ID
	cause error
}

// errGivenUp is the cause of a gap that the cluster had at the point, so that another point is no better.
var errGivenUp = fmt.Errorf("%w already when the point was cut", objectstore.ErrNotFound)

func (d *damage) Error() string { return fmt.Sprintf("%s: %v", d.what, d.cause) }
func (d *damage) Unwrap() error { return d.cause }

// isUnreadable reports whether an object cannot be read until somebody acts.
func isUnreadable(err error) bool { return isDamage(err) || errors.Is(err, objectstore.ErrArchived) }

// damageOf turns the error of an unreadable object into damage for the offsets in [from, next). It returns other errors, such as an outage,
// unchanged.
func damageOf(err error, of partition, from, next int64, key string, since ID) error {
	if !isUnreadable(err) {
		return err
	}
	return newDamage(err, of, from, next, key, since)
}

func newDamage(cause error, of partition, from, next int64, key string, since ID) *damage {
	return &damage{fmt.Sprintf("offsets %d to %d of %s", from, next-1, of), key, since, cause}
}

// spanDamage is spanFault for a restore, which may skip damage. A refused read does not count as damage here: the refusal may be over in a
// moment, and no records must be skipped for it.
func (r *reader) spanDamage(err error, of partition, s remotestate.Span) error {
	if !isUnreadable(err) {
		return err
	}
	return r.spanFault(err, of, s)
}

// spanFault makes damage of any fault of a segment's object, and passes other errors on.
func (r *reader) spanFault(err error, of partition, s remotestate.Span) error {
	if inspect.KindOf(err) == "" {
		return err
	}
	faulty := s
	if standIn, ok := errors.AsType[*standInError](err); ok {
		faulty = standIn.Span
	}
	return newDamage(err, of, s.First, s.Last+1, r.keyOf(faulty), ID(faulty.Segment.EventTimestampMs))
}

// keyOf is for a segment whose read has failed. If it has no key, the read's error says so.
func (r *reader) keyOf(s remotestate.Span) string {
	key, _ := r.segments.ObjectKey(keeper.SegmentMetadata(&s.Entry))
	return key
}

// suspects returns the segments of a partition in which the continuous check had found a fault that no listing shows.
func (r *reader) suspects(ctx context.Context, of partition) ([]remotelog.Suspect, error) {
	t := r.point.topic(internaltopic.RemoteLogMetadata)
	if t == nil {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	replayed, err := r.shard(ctx, t, hash.RemoteLogMetadataPartition(of.ID, of.Number, len(t.Logs)))
	if err != nil {
		return nil, err
	}
	return replayed.Suspects(kafka.TopicIDPartition{TopicID: of.ID, Partition: of.Number}), nil
}

// shard returns a partition of __remote_log_metadata, which it replays at the first call. The caller has the lock.
func (r *reader) shard(ctx context.Context, t *Topic, number int32) (*shard, error) {
	if s := r.shards[number]; s != nil {
		return s, nil
	}
	s, err := r.replay(ctx, t, number)
	if err == nil {
		r.shards[number] = s
	}
	return s, err
}

// replay reads a partition of __remote_log_metadata.
func (r *reader) replay(ctx context.Context, t *Topic, number int32) (*shard, error) {
	s := &shard{Machine: remotestate.New()}
	apply := func(h recordbatch.Header, record *recordbatch.Record) error {
		decoded, ok, err := remotestate.Codec{}.Decode(h, record)
		if ok {
			s.Apply(decoded)
			s.Commit(time.Time{}, record.Offset, decoded, nil)
		}
		return err
	}
	var lost findings
	if err := r.records(ctx, t, number, apply, lost.note); err != nil {
		return nil, err
	}
	if len(lost) > 0 {
		s.lost = lost[0]
	}
	return s, nil
}

// joinedBytes is the size up to which small pieces are joined, because a restore waits for the replicas after each run.
const joinedBytes = 1 << 20

// batches calls visit with runs of whole batches, from an offset to the log's end. It goes on behind damage if skip returns nil for it.
func (r *reader) batches(ctx context.Context, l storedLog, from int64, visit func([]byte) error, skip func(error) error) error {
	from, err := r.remoteBatches(ctx, l, from, visit, skip)
	if err != nil {
		return err
	}
	var run []byte
	for _, p := range l.Pieces {
		if p.Next <= from {
			continue
		}
		data, err := l.pieces.read(ctx, p)
		if err == nil {
			data, err = wholeBatches(data, from, l.End, &from)
		}
		if err != nil {
			if err := skip(damageOf(err, l.partition, from, p.Next, p.Key, writtenBy(p))); err != nil {
				return err
			}
			continue
		}
		if len(run) > 0 && len(run)+len(data) > joinedBytes {
			if err := visit(run); err != nil {
				return err
			}
			run = nil
		}
		if run == nil {
			run = data
		} else {
			run = append(run, data...)
		}
	}
	if len(run) == 0 {
		return nil
	}
	return visit(run)
}

// remoteBatches is batches for the offsets below the log's base. It returns the offset after the last batch.
func (r *reader) remoteBatches(ctx context.Context, l storedLog, from int64, visit func([]byte) error, skip func(error) error) (int64, error) {
	if from >= l.Base {
		return from, nil
	}
	remote, err := r.remotePart(ctx, l.partition, l.Log)
	if err != nil {
		return 0, err
	}
	for _, gap := range remote.gaps {
		if err := skip(gap); err != nil {
			return 0, err
		}
	}
	for s, err := range remote.spans(ctx, from) {
		if err != nil {
			if err := skip(err); err != nil {
				return 0, err
			}
			continue
		}
		err = remote.use(ctx, s, func(part remotestate.Span) error {
			return r.readSegment(ctx, part, func(data []byte) error {
				run, err := wholeBatches(data, from, part.Last+1, &from)
				if err != nil || len(run) == 0 {
					return err
				}
				return visit(run)
			})
		})
		if err := skip(r.spanDamage(err, l.partition, s)); err != nil {
			return 0, err
		}
	}
	return from, nil
}

// readSegment passes a segment's log on in chunks that begin with a batch.
func (r *reader) readSegment(ctx context.Context, s remotestate.Span, visit func([]byte) error) error {
	segment := keeper.SegmentMetadata(&s.Entry)
	body, err := r.segments.FetchLogSegment(ctx, segment, 0, segment.SizeBytes)
	if err != nil {
		return objectstore.ExplainRefusal(ctx, r.bucket.Store, r.keyOf(s), err)
	}
	defer body.Close()
	var rest []byte
	for {
		chunk := bytes.NewBuffer(slices.Clone(rest))
		n, err := chunk.ReadFrom(io.LimitReader(body, fetchBytes))
		if err == nil && n == 0 && len(rest) > 0 {
			err = fmt.Errorf("the segment ends with %d bytes that are no batch: %w", len(rest), objectstore.ErrCorrupt)
		}
		if err != nil || n == 0 {
			return err
		}
		rest = chunk.Bytes()
		for it := recordbatch.Iterate(chunk.Bytes()); it.Next(); {
			rest = rest[len(it.Bytes()):]
		}
		if err := visit(chunk.Bytes()); err != nil {
			return err
		}
	}
}

// records replays a partition of an internal topic. skip is as for batches.
func (r *reader) records(ctx context.Context, t *Topic, number int32, visit func(recordbatch.Header, *recordbatch.Record) error, skip func(error) error) error {
	l := storedLog{partition{t.Name, t.ID, number}, &t.Logs[number], r.replayedPieces[t.Name]}
	return r.batches(ctx, l, l.Start, func(run []byte) error {
		for it := recordbatch.Iterate(run); it.Next(); {
			records := r.codecs.Records(it.Bytes(), math.MaxInt32)
			for records.Next() {
				if records.Record().Offset < l.Start {
					continue
				}
				if err := visit(it.Header(), records.Record()); err != nil {
					return err
				}
			}
			if err := records.Err(); err != nil {
				return err
			}
		}
		return nil
	}, skip)
}

// position is where a group is in one partition of a topic.
type position struct {
	group     string
	topic     string
	partition int32
}

// positions returns the committed offsets in a topic of its tenant's groups.
func (r *reader) positions(ctx context.Context, of *Topic) (map[position]*grouprecord.Offset, error) {
	type commit struct {
		position
		offset *grouprecord.Offset
		at     int64
	}
	newest := map[position]commit{}
	// A tenant with which the topic is shared commits offsets under its own name for the topic. Such a commit is recognized by its topic id.
	// The name is then remembered, because the tombstone that deletes the offset has only the name.
	names := map[string]bool{of.Name: true}
	isOfTopic := func(name string, o *grouprecord.Offset) bool {
		if o != nil && o.TopicID == of.ID && tenant.PrefixOf(name) != tenant.PrefixOf(of.Name) {
			names[name] = true
		}
		return names[name]
	}
	t := cmp.Or(r.point.topic(internaltopic.ConsumerOffsets), new(Topic))
	for number := range int32(len(t.Logs)) {
		open := map[int64][]commit{}
		err := r.records(ctx, t, number, func(h recordbatch.Header, record *recordbatch.Record) error {
			var commits []commit
			if h.IsControl() {
				if marker, err := recordbatch.ParseEndTxnMarker(record); err == nil && marker.Type == recordbatch.Commit {
					commits = open[h.ProducerID()]
				}
				delete(open, h.ProducerID())
			} else if g, err := grouprecord.Decode(record.Key, record.Value); err == nil && isOfTopic(g.Topic, g.Offset) {
				c := commit{position{g.Group, g.Topic, g.Partition}, g.Offset, record.Offset}
				if h.IsTransactional() {
					open[h.ProducerID()] = append(open[h.ProducerID()], c)
				} else {
					commits = []commit{c}
				}
			}
			// A transaction's offsets take effect at its marker, but rank by their own records. So a plain commit that was written
			// between the two stays the newest.
			for _, c := range commits {
				if c.at >= newest[c.position].at {
					newest[c.position] = c
				}
			}
			return nil
		}, func(err error) error { return err })
		if err != nil {
			return nil, err
		}
	}
	offsets := map[position]*grouprecord.Offset{}
	for p, c := range newest {
		if c.offset != nil && (c.offset.TopicID.IsZero() || c.offset.TopicID == of.ID) && int(p.partition) < len(of.Logs) {
			offsets[p] = c.offset
		}
	}
	return offsets, nil
}
