package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/mem"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	appendTimeout       = 30 * time.Second
	offsetCommitVersion = 8
	// maxNotes bounds what a restore remembers of what it has left out. The log has all of it.
	maxNotes = 100
	// noProducers is an empty producer snapshot in Kafka's format: version 1, a checksum, and a count of 0.
	noProducers = "\x00\x01\x48\x67\x4b\xc7\x00\x00\x00\x00"
)

// filler restores one topic.
type filler struct {
	*Restorer
	state  *restore
	from   mirror.Restore
	source *reader
	pieces *pieceReader
	// old is the topic in the point, and id that of the new one.
	old *Topic
	id  uuid.UUID
}

// restoreTopic fills a topic's logs, and ends its mirror, which aborts the transactions that were open at the cut.
func (r *Restorer) restoreTopic(ctx context.Context, id uuid.UUID, from mirror.Restore, state *restore) error {
	source, err := r.open(ctx, ID(from.Point))
	if err != nil {
		return err
	}
	f := &filler{Restorer: r, state: state, from: from, source: source, old: source.point.topic(from.Topic), id: id}
	image := r.Metadata.Image()
	if f.old == nil || len(f.old.Logs) != len(state.done) || metadata.IsPurged(image, f.old.Name, f.old.ID) {
		return fmt.Errorf("the recovery point %w: it has no topic %s with %d partitions, or that was purged", ErrDamaged, from.Topic, len(state.done))
	}
	end := mirror.Change{Action: mirror.FailOver, Topic: state.topic, TopicID: id.String(), Restore: &from}
	// A mirror of a link goes on as one, and its source decides about its open transactions.
	staysMirror := metadata.MirrorAtPoint(image, id).IsMirror()
	if image.Mirrors().Topic(id).IsMirror() {
		if err := f.fillAll(ctx); err != nil {
			return err
		}
	}
	if !staysMirror {
		if err := r.change(ctx, mirror.Request(false, end)); err != nil {
			return err
		}
		end.Partitions, err = f.ends(ctx)
		if err != nil {
			return err
		}
	}
	if !from.Cluster {
		r.Logger.Info("restored a topic", "topic", state.topic, "from", from.Topic, "point", stamp(source.point.Time))
	}
	end.Action = mirror.Finish
	return r.change(ctx, mirror.Request(false, end))
}

// startLogs begins to fill each log, as slots become free.
func (f *filler) startLogs(ctx context.Context, logs *errgroup.Group) {
	if f.from.Cluster {
		// The topics share the pieces that are read ahead, so their logs must not be interleaved.
		if f.turn.Acquire(ctx, 1) != nil {
			return
		}
		defer f.turn.Release(1)
		f.pieces = f.source.allPieces()
	} else {
		f.pieces = newPieceReader(f.writersBucket(), topicWindowBytes, *f.old)
	}
	for number := range int32(len(f.old.Logs)) {
		if f.slots.Acquire(ctx, 1) != nil {
			return
		}
		logs.Go(func() error {
			defer f.slots.Release(1)
			return f.fill(ctx, number)
		})
	}
}

func (f *filler) fillAll(ctx context.Context) error {
	logs, logsCtx := errgroup.WithContext(ctx)
	f.startLogs(logsCtx, logs)
	err := logs.Wait()
	if err == nil {
		err = ctx.Err()
	}
	if d, ok := errors.AsType[*damage](err); ok {
		c := newChecker(f.writersBucket(), f.Segments, true)
		c.bad[d.key] = d.cause
		return fmt.Errorf("the recovery point of %s %w: %w; %s", stamp(f.source.point.Time), ErrDamaged, d, c.newestWhole(ctx, f.old.ID, time.Time{}))
	}
	if err != nil || f.from.Cluster {
		return err
	}
	return f.commitPositions(ctx)
}

func (f *filler) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	f.Logger.Warn("a restore leaves something out", "topic", f.state.topic, "what", text)
	f.update(func() {
		if len(f.state.notes) < maxNotes && !slices.Contains(f.state.notes, text) {
			f.state.notes = append(f.state.notes, text)
		}
	})
}

// skip returns nil for damage that the restore may leave out, and notes it. A partial restore leaves out any damage. Other restores leave out
// only the gaps that the cluster already had when the point was cut.
func (f *filler) skip(err error) error {
	if d, ok := errors.AsType[*damage](err); ok && (f.from.Partial || errors.Is(err, errGivenUp)) {
		f.note("skipped %v", d)
		return nil
	}
	return err
}

// fill appends a log's batches from where the new log ends.
func (f *filler) fill(ctx context.Context, number int32) error {
	l := &f.old.Logs[number]
	of := partition{f.old.Name, f.old.ID, number}
	to := partition{f.state.topic, f.id, number}
	d := f.describe(ctx, f.Metadata.Image(), []partition{to})[0]
	if d.err != nil {
		return fmt.Errorf("%s: %w", to, d.err)
	}
	end := d.GetLogEndOffset()
	if end > l.End {
		return fmt.Errorf("%s ends at %d, and in the point at %d: a restore needs storage nodes with empty directories", to, end, l.End)
	}
	empty := end == d.GetLocalLogStartOffset()
	if f.from.Cluster && empty && end < l.Base && f.config(f.Metadata.Image(), f.old.Configs).RemoteStorageEnable {
		start, err := f.startBehindSegments(ctx, to, l, d.GetLeaderEpoch())
		if err != nil {
			return err
		}
		end = max(end, start)
	}
	// Each append names the end that it expects. If another instance fills the same log, or an append of an earlier attempt lands late,
	// the leader refuses ours, and the next attempt asks for the end again. So no batch is appended twice.
	add := func(run []byte, skipTo int64) error {
		part := storage.PartitionAppend{TopicID: f.id, Partition: number, EndOffset: end, SkipTo: skipTo, StartOffset: l.Start}
		end = max(end, skipTo)
		if len(run) > 0 {
			part.Records = storage.Buffers{mem.SliceBuffer(run)}
		}
		for it := recordbatch.Iterate(run); it.Next(); {
			end = it.Header().NextOffset()
		}
		if err := f.append(ctx, to, part); err != nil {
			return fmt.Errorf("append to %s: %w", to, err)
		}
		f.update(func() {
			f.state.done[number] = float64(end-l.Start+1) / float64(l.End-l.Start+1)
			f.state.failure = ""
		})
		return nil
	}
	paced, err := f.newPace(ctx, of, to, l)
	if err != nil {
		return err
	}
	addRun := func(run []byte) error { return add(run, 0) }
	visit := addRun
	if paced != nil {
		visit = func(run []byte) error { return paced.feed(ctx, run, addRun) }
	}
	if err := f.source.batches(ctx, storedLog{of, l, f.pieces}, max(end, l.Start), visit, f.skip); err != nil {
		return err
	}
	// The log keeps its slot until little is left to upload. Otherwise the backlogs of all partitions would add up, and the next point
	// would copy them.
	if paced != nil {
		if err := paced.await(ctx, paced.segmentBytes/2); err != nil {
			return err
		}
	}
	// The last append has no records. It is answered when the in-sync replicas have the whole log. It also moves the log start offset,
	// and tells the followers what is remote.
	return add(nil, l.End)
}

// startBehindSegments is for the restore of a cluster, which leaves a tiered log's history in the store. It lets the empty local log begin
// where the last whole remote segment ends, with that segment's producer state, and returns that offset. It returns 0 if no such segment is
// left.
//
// If the point has no segment for the offsets just below the log's base, the local log begins at the base, without producers. Beginning
// earlier would put the gap into the local log. The gap would then be tiered, and take the place of a segment that may still be found and
// adopted.
func (f *filler) startBehindSegments(ctx context.Context, of partition, l *Log, leaderEpoch int32) (int64, error) {
	remote, err := f.source.remotePart(ctx, of, l) // The cluster reports the gaps.
	if err != nil {
		return 0, err
	}
	next := l.Base
	start := &storagev1.TierDescription{
		LogStartOffset:      l.Start,
		LocalLogStartOffset: next,
		Epochs:              storage.ProtoEpochs(l.Epochs),
		ProducerSnapshot:    []byte(noProducers),
	}
	for {
		s, found, err := remote.spanAt(ctx, next-1)
		if err := f.skip(err); err != nil {
			return 0, err
		}
		if err != nil || !found {
			break
		}
		if s.Last == s.EndOffset {
			producers, err := f.producersBehind(ctx, remote, s)
			if err == nil {
				start.LocalLogStartOffset = s.Last + 1
				start.ProducerSnapshot = producers
				break
			}
			if err := f.skip(f.source.spanDamage(err, of, s)); err != nil {
				return 0, err
			}
			if errors.Is(err, objectstore.ErrArchived) {
				break // It stays a part of the log, and can be read once it is restored from the archive.
			}
		}
		next = s.First
		if next <= l.Start {
			return 0, nil
		}
	}
	return start.LocalLogStartOffset, f.withLeader(ctx, of, func(ctx context.Context, node storage.Node, metadataOffset int64) (int32, error) {
		resp, err := node.UpdateTier(ctx, &storagev1.UpdateTierRequest{MetadataOffset: metadataOffset, Partitions: []*storagev1.UpdateTierPartition{{
			TopicId: of.ID[:], Partition: of.Number, LeaderEpoch: leaderEpoch, LogStartOffset: -1, RestoredStart: start,
		}}})
		return cmp.Or(resp.GetPartitions()...).GetErrorCode(), err
	})
}

// producersBehind returns the producer snapshot at the end of a span. It is empty if the segment there goes on in another history.
func (f *filler) producersBehind(ctx context.Context, remote *remotePart, s remotestate.Span) (snapshot []byte, _ error) {
	err := remote.useRecorded(s, func(part remotestate.Span) error {
		if part.EndOffset != s.Last {
			return nil
		}
		indexes, err := f.Segments.FetchIndexes(ctx, keeper.SegmentMetadata(&part.Entry))
		if err == nil {
			snapshot = indexes.ProducerSnapshot
		}
		return err
	})
	return snapshot, err
}

// withLeader makes a call, which returns the partition's error code.
func (f *filler) withLeader(ctx context.Context, of partition, call func(context.Context, storage.Node, int64) (int32, error)) error {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	image := f.Metadata.Image()
	node, _, err := f.leader(image, of)
	if err != nil {
		return err
	}
	code, err := call(ctx, node, image.Offset())
	if err != nil {
		return err
	}
	return refusal(code)
}

func (f *filler) append(ctx context.Context, to partition, part storage.PartitionAppend) error {
	return f.withLeader(ctx, to, func(ctx context.Context, node storage.Node, metadataOffset int64) (int32, error) {
		answer := make(chan storage.PartitionAppendResult, 1)
		node.Append(&storage.AppendRequest{
			Acks: storage.AcksAll, TimeoutMs: int32(appendTimeout.Milliseconds()), MetadataOffset: metadataOffset,
			WriterEpoch: storage.AdminWriterEpoch, CheckEndOffset: true, Mirrored: true, Partitions: []storage.PartitionAppend{part},
		}, func(result *storage.AppendResult) { answer <- result.Partitions[0] })
		select {
		case result := <-answer:
			if result.ErrorMessage != "" {
				return 0, errors.New(result.ErrorMessage)
			}
			return int32(result.Error), nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})
}

// ends waits until the leaders of a sealed topic have aborted the open transactions, and checks that no election has cost records.
func (f *filler) ends(ctx context.Context) ([]mirror.PartitionChange, error) {
	ends := make([]mirror.PartitionChange, len(f.old.Logs))
	logs, ctx := errgroup.WithContext(ctx)
	logs.SetLimit(logsAtOnce)
	for number := range int32(len(ends)) {
		of := partition{f.state.topic, f.id, number}
		logs.Go(func() error {
			return f.withLeader(ctx, of, func(ctx context.Context, node storage.Node, metadataOffset int64) (int32, error) {
				resp, err := node.EndMirror(ctx, &storagev1.EndMirrorRequest{
					MetadataOffset: metadataOffset, TimeoutMs: int32(callTimeout.Milliseconds()),
					Partitions: []*storagev1.MirrorPartition{{TopicId: of.ID[:], Partition: number}},
				})
				got := cmp.Or(resp.GetPartitions()...)
				l := &f.old.Logs[number]
				end := &mirror.End{Offset: got.GetOffset(), Epoch: got.GetEpoch()}
				ends[number] = mirror.PartitionChange{Number: number, Partition: mirror.Partition{End: end}}
				if err == nil && got.GetErrorCode() == 0 && got.GetOffset() < l.End && l.Start < l.End {
					err = fmt.Errorf("%s ends at %d instead of %d, because it has lost its replicas; restore it again", of, got.GetOffset(), l.End)
				}
				return got.GetErrorCode(), err
			})
		})
	}
	return ends, logs.Wait()
}

// commitPositions gives the groups their offsets back. The coordinator refuses that for a group with members.
func (f *filler) commitPositions(ctx context.Context) error {
	offsets, err := f.source.positions(ctx, f.old)
	if d, ok := errors.AsType[*damage](err); ok {
		f.note("no group has got its offsets back: %v", d)
		return nil
	}
	ofReaders := takeReaders(offsets, f.old.Name)
	f.noteReadingTenants(ofReaders)
	defer f.noteReadingGroups(ofReaders) // They may be many, and must not take the room of the notes below.
	if len(offsets) > 0 && tenant.PrefixOf(f.old.Name) != tenant.PrefixOf(f.state.topic) {
		f.note("no group has got its offsets back, because the topic was another tenant's")
		return nil
	}
	byGroup := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	for p, o := range offsets {
		if tenant.PrefixOf(p.group) == tenant.PrefixOf(f.state.topic) {
			byGroup[p.group] = append(byGroup[p.group], kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.partition, Offset: min(o.Offset, f.old.Logs[p.partition].End), LeaderEpoch: -1, Metadata: &o.Metadata,
			})
		}
	}
	shards := f.Metadata.Image().TopicByName(internaltopic.ConsumerOffsets)
	if err != nil || shards == nil {
		return err
	}
	for group, partitions := range byGroup {
		req := &kmsg.OffsetCommitRequest{
			Version: offsetCommitVersion, Group: group, Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: f.state.topic, Partitions: partitions}},
		}
		envelope := &commonv1.Envelope{ApiKey: int32(req.Key()), ApiVersion: offsetCommitVersion, Body: req.AppendTo(nil), Trusted: true}
		reply, err := f.Coordinators.Handle(ctx, metadata.GroupShard, hash.GroupPartition(group, len(shards.Partitions)), envelope)
		resp := kmsg.OffsetCommitResponse{Version: offsetCommitVersion}
		if err == nil {
			err = resp.ReadFrom(reply.GetBody())
		}
		if err != nil {
			return fmt.Errorf("commit the offsets of a group: %w", err)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				switch code := errcode.Code(p.ErrorCode); {
				case code == errcode.UnknownMemberId:
					f.note(report.GroupNote+"%q has members, so it has not got its offsets back", group)
				case code.Retriable():
					return fmt.Errorf("commit the offsets of a group: %w", code.Err())
				case code != errcode.None:
					f.note(report.GroupNote+"%q has not got its offsets back: %s", group, code.Name())
				}
			}
		}
	}
	return nil
}
