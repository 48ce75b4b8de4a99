package fetch

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// readAll fetches from all nodes, waiting at most wait for the client's minimum of bytes. It reports false if some partitions must
// be routed again, to their leaders.
func (f *fetching) readAll(ctx context.Context, wait time.Duration) bool {
	hasParked := len(f.reads) < f.session.Size
	hasRouted := slices.ContainsFunc(f.places, func(at place) bool { return at.node != noNode })
	if !hasParked && !hasRouted {
		return true // There is nothing to wait for.
	}
	maxBytes := f.r.Conn.Memory.ReserveFetch(min(f.q.maxBytes, f.h.maxBytes))
	defer func() { f.r.Conn.Memory.ReleaseFetch(maxBytes, f.recordBytes()) }()
	f.r.Records.Allow(maxBytes)
	minBytes := min(f.q.minBytes, maxBytes)
	if f.failed || wait < 0 {
		wait = 0
	}
	began := f.h.Now()
	f.collect(ctx, wait, minBytes, maxBytes)
	// For a client that cannot go to a preferred read replica itself, the gateway reads there in its place, and names no such replica in
	// the response.
	if f.redirect() {
		f.release()
		f.collect(ctx, max(wait-f.h.Now().Sub(began), 0), minBytes, maxBytes)
		for i := range f.results {
			f.results[i].PreferredReadReplica = -1
		}
	}
	if f.turnToLeaders() {
		return false
	}
	f.readTier(ctx, maxBytes)
	if f.turnToLeaders() {
		return false
	}
	f.fit(int(maxBytes))
	f.holdFailedColdReads(ctx, began.Add(wait))
	return true
}

func (f *fetching) recordBytes() (n int) {
	for i := range f.results {
		n += f.results[i].Records.Len()
	}
	return n
}

// nodeCall is the partitions that are asked of a node, and its answer.
type nodeCall struct {
	from       tail.Source
	partitions []int
	asked      []storage.FetchPartition
	res        *storage.FetchResult
	err        error
}

// readNodes asks the nodes for some partitions. They wait for metadata that they lack, but not for records.
func (f *fetching) readNodes(ctx context.Context, partitions []int, wait time.Duration, maxBytes int) {
	var calls []nodeCall
	for _, i := range partitions {
		from := f.source(i)
		k := slices.IndexFunc(calls, func(c nodeCall) bool { return c.from == from })
		if k < 0 {
			k = len(calls)
			calls = append(calls, nodeCall{from: from})
		}
		p := f.position(i)
		p.CountedBytes = f.watch.TakeUnsent(&p)
		calls[k].partitions = append(calls[k].partitions, i)
		calls[k].asked = append(calls[k].asked, p.FetchPartition)
	}
	// Collect all results first: the goroutines read what takeAnswer writes.
	workers.Each(len(calls), len(calls), func(k int) {
		c := &calls[k]
		c.res, c.err = f.fetchFrom(ctx, c.from, c.asked, wait, int32(max(maxBytes/len(calls), 1)))
	})
	for _, c := range calls {
		f.takeAnswer(c)
	}
}

func (f *fetching) position(i int) tail.Position {
	read := &f.reads[i]
	return tail.Position{Source: f.source(i), FetchPartition: storage.FetchPartition{
		TopicID: f.places[i].topic.ID, Partition: read.Partition, CurrentLeaderEpoch: read.LeaderEpoch,
		FetchOffset: read.FetchOffset, LastFetchedEpoch: read.LastFetchedEpoch, LogStartOffset: -1, MaxBytes: read.MaxBytes,
	}}
}

func (f *fetching) fetchFrom(
	ctx context.Context, from tail.Source, asked []storage.FetchPartition, wait time.Duration, maxBytes int32,
) (*storage.FetchResult, error) {
	to, err := f.h.Storage(from.Node)
	if err != nil {
		return nil, err
	}
	// A partition for whose records the fetch has reserved memory is asked for first, so that it gets that room. The results are swapped
	// back below.
	room, first := f.roomOf(from.Node, asked)
	if first > 0 {
		asked = slices.Clone(asked)
		swapFirst(asked, first)
	}
	called := f.h.Now()
	req := &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxWaitMs: int32(max(wait, 0).Milliseconds()), MaxBytes: maxBytes,
		Isolation: from.Isolation, RackID: from.Rack, MetadataOffset: f.image.Offset(), Partitions: asked, Room: room,
		WithholdAboveBytes: largeBatchBytes,
	}
	res, err := f.h.FetchInTurn(ctx, f.r.Conn.Tenant, from.Node, to, req)
	if err == nil {
		f.noteRead(from.Node, called, res)
		for i := range res.Partitions {
			if p := &res.Partitions[i]; len(p.WithheldHeader) == recordbatch.HeaderSize {
				f.addLargeBatch(ctx, from.Node, req, i, p)
			}
		}
		swapFirst(res.Partitions, first)
	}
	f.r.Trace.Add(called, trace.Call{Service: trace.Storage, Node: from.Node, Err: err})
	return res, err
}

// takeAnswer distributes a node's results.
func (f *fetching) takeAnswer(c nodeCall) {
	defer c.res.Release()
	if c.err != nil {
		f.h.Logger.Debug("fetch from a storage node failed", "node", c.from.Node, "error", c.err)
	}
	for k, i := range c.partitions {
		at := &f.places[i]
		at.progress = progress{read: true}
		if c.err != nil || k >= len(c.res.Partitions) {
			f.results[i] = failedResult(errcode.NotLeaderOrFollower)
			f.failed = true
			continue
		}
		f.takeResult(i, &c.res.Partitions[k])
		if f.results[i].Error == errcode.None {
			f.watch.Follow(new(f.position(i)), at.topic.Partitions[f.reads[i].Partition].LeaderEpoch, &f.results[i])
			// The node has counted whichever is more: what it had counted in advance, or what it has sent now.
			received := f.results[i].Records.Len()
			f.noteUnsent(i, max(int(c.asked[k].CountedBytes), received+int(f.results[i].WithheldBytes))-received)
		}
	}
}

// takeResult moves a node's result to the i-th partition.
func (f *fetching) takeResult(i int, p *storage.FetchPartitionResult) {
	f.results[i] = *p
	if f.r.Version < 13 {
		f.results[i].Error = inbound.ByName(p.Error)
	}
	p.Records = storage.Records{}
	f.noteDropped(i)
}
