package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

const (
	// A run of one log's batches gets objects of its own from ownBytes on. No object is much larger than maxPackBytes.
	ownBytes, maxPackBytes = 8 << 20, 16 << 20
	fetchBytes             = 4 << 20
	// logsAtOnce is how many logs one job copies, or one instance fills, at a time. Each holds up to a pack in memory.
	logsAtOnce = 8
)

// job is the tasks of one storage node's leaders for one point, sorted by topic and so by tenant.
type job struct {
	Point          ID
	MetadataOffset int64
	Tasks          []*task
}

// Pack does the job of another instance.
func (e *Env) Pack(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	var j job
	if err := backup.Decompress(req.GetJob(), &j); err != nil {
		return nil, err
	}
	err := e.pack(ctx, &j)
	return &tieringv1.PackResponse{Job: backup.Compress(j)}, err
}

// pack completes the tasks. What goes wrong with a leader is noted in its task; what goes wrong with the store fails the job.
func (e *Env) pack(ctx context.Context, j *job) error {
	if err := e.Metadata.Await(ctx, j.MetadataOffset); err != nil {
		return err
	}
	p := &packer{Env: e, point: j.Point, open: map[tenant.Prefix]*sharedPack{}}
	logs, logsCtx := errgroup.WithContext(ctx)
	logs.SetLimit(logsAtOnce)
	for _, t := range j.Tasks {
		logs.Go(func() error { return p.copyLog(logsCtx, t) })
	}
	if err := logs.Wait(); err != nil {
		return err
	}
	return p.flush(ctx, p.open)
}

// packer puts runs of batches into objects. Those of one tenant share packs, so that requests do not grow with its partitions.
type packer struct {
	*Env
	point     ID
	mu        sync.Mutex
	open      map[tenant.Prefix]*sharedPack
	openBytes int
}

type sharedPack struct {
	key  string
	data []byte
}

func (p *packer) copyLog(ctx context.Context, t *task) error {
	began, whole := time.Now(), len(t.Log.Pieces) == 0
	var run []byte
	for offset, own, last := t.From, false, t.From; offset < t.Log.End; {
		batches, start, err := p.fetch(ctx, t, offset)
		if start > offset { // Retention or a request has overtaken the copy.
			offset, run, whole = min(start, t.Log.End), nil, true
			t.Log.Start, t.Log.Base, t.Log.Pieces = offset, offset, nil
			continue
		}
		if err == nil {
			batches, err = wholeBatches(batches, offset, t.Log.End, &last)
		}
		if err != nil {
			t.Failure = err.Error()
			return ctx.Err()
		}
		if run, offset = append(run, batches...), last; len(batches) == 0 {
			offset = t.Log.End // Compaction has left no batch before the end.
		}
		own = own || len(run) >= ownBytes
		if len(run) >= maxPackBytes-fetchBytes || len(run) > 0 && offset >= t.Log.End {
			piece, err := p.add(ctx, t.Partition, run, own)
			if err != nil {
				return err
			}
			piece.Next, run = last, nil
			t.Log.Pieces = append(t.Log.Pieces, piece)
		}
	}
	if whole {
		t.Log.WholeBytes = bytesOf(t.Log.Pieces)
	}
	if t.Compaction != nil {
		t.checkCompaction(p.describe(ctx, p.Metadata.Image(), []partition{t.Partition})[0], whole, time.Since(began))
	}
	return nil
}

// checkCompaction looks at what the cleaner has done between the cut and the end of the copy.
func (t *task) checkCompaction(now described, whole bool, took time.Duration) {
	purgedTo := now.GetCompaction().GetPurgedOffset()
	switch {
	case now.err != nil:
		t.Failure = now.err.Error()
	case now.GetCompaction() == nil:
		t.Failure = "it is compacted, and its leader runs a release without recovery points"
	case now.GetLeaderEpoch() != t.Log.LeaderEpoch:
		t.Failure = "it has a new leader"
	// A value is dropped delete.retention.ms before its tombstone, so a whole copy that takes less has both or neither.
	case !whole && purgedTo > t.From, whole && purgedTo > t.Compaction.PurgedTo && took.Milliseconds() >= t.Compaction.KeptMs:
		t.Failure = "compaction has dropped tombstones while it was copied"
	case now.GetCompaction().GetCleanedOffset() > t.Compaction.StableTo:
		t.Doubt = "compaction has replaced records by ones that were written or committed after the cut"
	}
}

// wholeBatches returns the verified batches that have offsets from one up to another, and moves next behind the last of them.
func wholeBatches(data []byte, from, end int64, next *int64) ([]byte, error) {
	begin, size := 0, 0
	for it := recordbatch.Iterate(data); it.Next() && it.Header().BaseOffset() < end; {
		if !it.CheckCRC() {
			return nil, fmt.Errorf("the batch at offset %d does not match its checksum: %w", it.Header().BaseOffset(), objectstore.ErrCorrupt)
		}
		if size = it.Position() + len(it.Bytes()); it.Header().NextOffset() <= from {
			begin = size
		} else {
			*next = it.Header().NextOffset()
		}
	}
	return data[begin:size], nil
}

// fetch reads from the leader of the cut, or from the remote tier. start is the log's, if that is beyond the offset.
func (p *packer) fetch(ctx context.Context, t *task, offset int64) (batches []byte, start int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	image, of := p.Metadata.Image(), t.Partition
	node, at, err := p.leader(image, of)
	if err != nil || at.LeaderEpoch > t.Log.LeaderEpoch {
		return nil, 0, cmp.Or(err, errors.New("it has a new leader"))
	}
	result, err := node.Fetch(ctx, &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: fetchBytes, MetadataOffset: image.Offset(),
		Partitions: []storage.FetchPartition{{
			TopicID: of.ID, Partition: of.Number, CurrentLeaderEpoch: t.Log.LeaderEpoch, FetchOffset: offset, LastFetchedEpoch: -1,
			LogStartOffset: -1, MaxBytes: fetchBytes,
		}},
	})
	defer result.Release()
	if err != nil || len(result.Partitions) != 1 {
		return nil, 0, cmp.Or(err, errors.ErrUnsupported)
	}
	got := &result.Partitions[0]
	if got.Error == errcode.OffsetOutOfRange {
		start = p.describe(ctx, image, []partition{of})[0].GetLogStartOffset()
	}
	if got.Error != errcode.None {
		return nil, start, refusal(int32(got.Error))
	}
	if got.Tiered {
		cold, err := p.Peers.Read(ctx, &tieringv1.ReadRequest{
			TopicId: of.ID[:], Partition: of.Number, FetchOffset: offset, Epoch: got.TieredEpoch, LeaderEpoch: got.TieredLeaderEpoch,
			MaxBytes: fetchBytes, MinOne: true, LimitOffset: got.LocalLogStart,
		})
		if err != nil {
			return nil, 0, fmt.Errorf("the remote tier: %w", err)
		}
		if got.Records = cold.Records; got.Records.Len() == 0 {
			return nil, 0, fmt.Errorf("neither tier has offset %d", offset)
		}
	}
	batches, err = got.Records.ReadAll()
	return batches, 0, err
}

// add returns the piece of a run. One in a shared pack is in the store only after the last flush.
func (p *packer) add(ctx context.Context, of partition, run []byte, own bool) (Piece, error) {
	piece := Piece{Bytes: int64(len(run)), CRC32C: segmentobject.Checksum(run)}
	if own {
		piece.Key = packKey(topicsFolder+of.Topic+"/", p.point, of.ID)
		return piece, p.Bucket.put(ctx, piece.Key, run)
	}
	prefix := tenant.PrefixOf(of.Topic)
	var full map[tenant.Prefix]*sharedPack
	p.mu.Lock()
	if p.open[prefix] == nil {
		p.open[prefix] = &sharedPack{key: packKey(sharedFolderOf(prefix), p.point, uuid.Zero)}
	}
	pack := p.open[prefix]
	pack.data = appendHeader(pack.data, of, len(run))
	piece.Key, piece.Position = pack.key, int64(len(pack.data))
	pack.data = append(pack.data, run...)
	if p.openBytes += len(run); p.openBytes >= maxPackBytes {
		full, p.open, p.openBytes = p.open, map[tenant.Prefix]*sharedPack{}, 0
	}
	p.mu.Unlock()
	return piece, p.flush(ctx, full)
}

func sharedFolderOf(prefix tenant.Prefix) string { return sharedFolder + prefix.Add("packs/") }

func (p *packer) flush(ctx context.Context, packs map[tenant.Prefix]*sharedPack) error {
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(logsAtOnce)
	for _, pack := range packs {
		puts.Go(func() error { return p.Bucket.put(ctx, pack.key, pack.data) })
	}
	return puts.Wait()
}
