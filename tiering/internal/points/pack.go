package points

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// This file does one step of the copying for a point: it reads ranges of logs from one storage node, and stores them in objects called
// packs. A large run of batches gets a pack of its own. Small ones share a pack, because a request for each partition and point would
// cost too much. The part of a pack that has one run is a piece.

const (
	// A run of one log's batches gets objects of its own from ownBytes on. No object is much larger than maxPackBytes.
	ownBytes     = 8 << 20
	maxPackBytes = 16 << 20
	// logsAtOnce is how many logs one instance copies or fills at a time. Each holds up to a pack in memory.
	logsAtOnce = 8
)

// packed is the result of a step.
type packed struct {
	// resp names all that the store has taken, also if a leader or the store has failed.
	resp *tieringv1.PackResponse
	// storeFailure keeps its kind, by which the writer tells a full store from an outage.
	storeFailure error
}

// pack does a step of a point: it copies ranges of logs into the store.
func (e *Env) pack(ctx context.Context, req *tieringv1.PackRequest) (packed, error) {
	if err := e.Metadata.Await(ctx, req.GetMetadataOffset()); err != nil {
		return packed{}, err
	}
	p := &packer{Env: e, req: req}
	resp := new(tieringv1.PackResponse)
	var logs errgroup.Group
	logs.SetLimit(logsAtOnce / stepsAtOnce)
	for _, r := range req.GetRanges() {
		result := &tieringv1.PackedRange{NextOffset: r.GetFromOffset()}
		resp.Ranges = append(resp.Ranges, result)
		if p.mayReadMore() {
			logs.Go(func() error {
				p.copyRange(ctx, r, result)
				return ctx.Err()
			})
		}
	}
	if err := logs.Wait(); err != nil {
		return packed{}, err
	}
	if p.storeFailure == nil {
		p.storeShared(ctx, p.waiting)
	}
	return packed{resp, p.storeFailure}, nil
}

// textOf returns an error's text for a protobuf string. It may quote whatever a store has answered.
func textOf(err error) string { return strings.ToValidUTF8(err.Error(), "?") }

// packer puts runs of batches into objects. Those of one tenant share packs, so that requests do not grow with its partitions.
type packer struct {
	*Env
	req *tieringv1.PackRequest

	mu        sync.Mutex
	readBytes int64
	// waiting are the runs for the next shared packs.
	waiting      []*run
	waitingBytes int
	// storeFailure keeps new work from beginning. Uploads that have begun go on, since they may still succeed.
	storeFailure error
}

// run is consecutive batches of a log on their way into the store.
type run struct {
	of   partition
	data []byte
	// next is the offset after the last batch. readTo is beyond that if compaction has left none before the range's end.
	next, readTo int64
	result       *tieringv1.PackedRange
}

// stored notes that the store has the run.
func (r *run) stored(key string, position int) {
	r.result.Pieces = append(r.result.Pieces, &tieringv1.PackedPiece{
		Key: key, Position: int64(position), SizeBytes: int64(len(r.data)), Crc32C: segmentobject.Checksum(r.data), NextOffset: r.next,
	})
	r.result.NextOffset = r.readTo
}

func (p *packer) mayReadMore() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.storeFailure == nil && p.readBytes < p.req.GetMaxBytes()
}

// copyRange stores a range as one run in a shared pack, or as several in packs of their own.
func (p *packer) copyRange(ctx context.Context, r *tieringv1.PackRange, result *tieringv1.PackedRange) {
	id, _ := uuid.FromBytes(r.GetTopicId()) // No node knows the zero id.
	source := &logSource{
		Env: p.Env, point: ID(p.req.GetPoint()), of: partition{r.GetTopic(), id, r.GetPartition()},
		node: p.req.GetNode(), leaderEpoch: r.GetLeaderEpoch(), held: r.GetHeld(),
	}
	for result.GetNextOffset() < r.GetEndOffset() {
		next, err := readRun(ctx, source, r, result)
		if overtaken, ok := errors.AsType[*overtakenError](err); ok {
			result.LogStartOffset = overtaken.start
			return
		}
		if err != nil {
			result.Failure = textOf(err)
			return
		}
		if len(next.data) == 0 {
			result.NextOffset = next.readTo
			return
		}
		if len(next.data) < ownBytes && len(result.GetPieces()) == 0 {
			// So short a run is the whole range. From here on, the result belongs to whoever stores the shared pack.
			p.storeShared(ctx, p.enqueue(next))
			return
		}
		p.storeOwn(ctx, next)
		// The range ends here if the upload has failed, or the step has used up its bytes. But a range that has begun gets two packs, so
		// that the end of a step does not cut a merge of old pieces (recopy.go) in two.
		if result.GetNextOffset() != next.readTo || len(result.GetPieces()) > 1 && !p.mayReadMore() {
			return
		}
	}
}

// readRun reads up to a pack's worth of what a range's result lacks.
func readRun(ctx context.Context, source *logSource, r *tieringv1.PackRange, result *tieringv1.PackedRange) (*run, error) {
	out := &run{of: source.of, readTo: result.GetNextOffset(), result: result}
	var chunks [][]byte
	for size := 0; out.readTo < r.GetEndOffset() && size < maxPackBytes-fetchBytes; {
		data, err := source.read(ctx, out.readTo)
		if err != nil {
			return nil, err
		}
		batches, err := wholeBatches(data, out.readTo, r.GetEndOffset(), &out.next)
		if err != nil {
			return nil, err
		}
		if len(batches) == 0 {
			out.readTo = r.GetEndOffset()
			break
		}
		chunks = append(chunks, batches)
		size += len(batches)
		out.readTo = min(out.next, r.GetEndOffset())
	}
	out.data = slices.Concat(chunks...)

	// The cleaner only moves on, so what it has done by now includes all that it had done to these batches.
	if r.GetCompacted() && !source.held {
		compaction, err := source.compaction(ctx)
		if err != nil {
			return nil, err
		}
		result.Compaction = compaction
	}
	return out, nil
}

// storeOwn stores a run as a pack of its own.
func (p *packer) storeOwn(ctx context.Context, r *run) {
	p.mu.Lock()
	p.readBytes += int64(len(r.data))
	p.mu.Unlock()
	key := packKey(topicsFolder+r.of.Topic+"/", ID(p.req.GetPoint()), r.of.ID)
	if err := p.Bucket.putRecords(ctx, key, r.data); err != nil {
		p.fail(err)
		return
	}
	r.stored(key, 0)
}

// enqueue adds a run to those that wait, and returns them all once they fill a pack.
func (p *packer) enqueue(r *run) []*run {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readBytes += int64(len(r.data))
	p.waiting = append(p.waiting, r)
	p.waitingBytes += len(r.data)
	if p.waitingBytes < maxPackBytes {
		return nil
	}
	full := p.waiting
	p.waiting = nil
	p.waitingBytes = 0
	return full
}

// storeShared stores one pack for each tenant. The runs are sorted, so that a restore reads those of a topic with one request.
func (p *packer) storeShared(ctx context.Context, runs []*run) {
	slices.SortFunc(runs, func(a, b *run) int {
		return cmp.Or(cmp.Compare(a.of.Topic, b.of.Topic), cmp.Compare(a.of.Number, b.of.Number))
	})
	byTenant := map[tenant.Prefix][]*run{}
	for _, r := range runs {
		prefix := tenant.PrefixOf(r.of.Topic)
		byTenant[prefix] = append(byTenant[prefix], r)
	}
	puts, failed := errgroup.WithContext(ctx)
	puts.SetLimit(logsAtOnce)
	for prefix, runs := range byTenant {
		puts.Go(func() error {
			if err := failed.Err(); err != nil {
				return err
			}
			return p.putShared(ctx, prefix, runs)
		})
	}
	if err := puts.Wait(); err != nil {
		p.fail(err)
	}
}

// putShared stores runs of one tenant as one pack, each behind a header that names its topic.
func (p *packer) putShared(ctx context.Context, prefix tenant.Prefix, runs []*run) error {
	size := 0
	for _, r := range runs {
		size += headerBytes + len(r.of.Topic) + len(r.data)
	}
	pack := make([]byte, 0, size)
	positions := make([]int, len(runs))
	for i, r := range runs {
		pack = appendHeader(pack, r.of, len(r.data))
		positions[i] = len(pack)
		pack = append(pack, r.data...)
		r.data = pack[positions[i]:] // This frees the first copy during the upload.
	}
	key := packKey(sharedFolderOf(prefix), ID(p.req.GetPoint()), uuid.Zero)
	if err := p.Bucket.putRecords(ctx, key, pack); err != nil {
		return err
	}
	for i, r := range runs {
		r.stored(key, positions[i])
	}
	return nil
}

func sharedFolderOf(prefix tenant.Prefix) string { return sharedFolder + prefix.Add("packs/") }

func (p *packer) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.storeFailure == nil {
		p.storeFailure = err
	}
}
