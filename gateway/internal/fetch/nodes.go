package fetch

import (
	"context"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/workers"
)

// ask fetches from all nodes, waiting at most wait for the client's minimum of bytes. It reports false if some partitions must
// be routed again, to their leaders.
func (f *fetching) ask(ctx context.Context, wait time.Duration) bool {
	if len(f.nodes) == 0 {
		return true
	}
	maxBytes := f.r.Conn.Memory.ReserveFetch(min(f.q.maxBytes, f.h.maxBytes))
	defer func() { f.r.Conn.Memory.ReleaseFetch(maxBytes, f.recordBytes()) }()
	f.r.Records.Allow(maxBytes)
	minBytes := min(f.q.minBytes, maxBytes)
	if f.failed || wait < 0 {
		wait = 0
	}
	began := f.h.Now()
	f.askNodes(ctx, wait, minBytes, maxBytes)
	if f.redirect() {
		f.release()
		f.askNodes(ctx, max(wait-f.h.Now().Sub(began), 0), minBytes, maxBytes)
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
	f.holdFailedColdReads(ctx, began.Add(wait))
	return true
}

func (f *fetching) recordBytes() (n int) {
	for i := range f.results {
		n += f.results[i].Records.Len()
	}
	return n
}

// askNodes fetches from all nodes; from a single one without starting a goroutine.
func (f *fetching) askNodes(ctx context.Context, wait time.Duration, minBytes, maxBytes int32) {
	if len(f.nodes) > 1 {
		f.askSeveral(ctx, wait, minBytes, maxBytes)
		return
	}
	res, err := f.fetchFrom(ctx, f.nodes[0], wait, minBytes, maxBytes)
	f.take(f.nodes[0], res, err)
}

// fetchFrom sends the partitions of a node to it.
func (f *fetching) fetchFrom(ctx context.Context, node int32, wait time.Duration, minBytes, maxBytes int32) (*storage.FetchResult, error) {
	to, err := f.h.Storage(node)
	if err != nil {
		return nil, err
	}
	req := &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxWaitMs: int32(wait.Milliseconds()),
		MinBytes: minBytes, MaxBytes: maxBytes, Isolation: f.q.isolation, RackID: f.rackFor(node), MetadataOffset: f.image.Offset(),
	}
	if f.watch != nil {
		req.Session = new(f.watch.nodes[node].next)
	}
	n := len(f.reads)
	if len(f.nodes) > 1 {
		n = f.countOf(node)
	}
	req.Partitions = make([]storage.FetchPartition, 0, n)
	for i := range f.reads {
		if f.places[i].node != node {
			continue
		}
		read := &f.reads[i]
		req.Partitions = append(req.Partitions, storage.FetchPartition{
			TopicID: f.places[i].topic.ID, Partition: read.Partition, CurrentLeaderEpoch: read.LeaderEpoch,
			FetchOffset: read.FetchOffset, LastFetchedEpoch: read.LastFetchedEpoch, LogStartOffset: -1, MaxBytes: read.MaxBytes,
		})
	}
	room, first := f.roomOf(node, req.Partitions)
	req.Room = room
	swapFirst(req.Partitions, first)
	called := f.r.Trace.Now()
	res, err := to.Fetch(ctx, req)
	if err == nil {
		swapFirst(res.Partitions, first)
	}
	f.r.Trace.Add(called, trace.Call{Service: trace.Storage, Node: node, Err: err})
	return res, err
}

func (f *fetching) countOf(node int32) int {
	n := 0
	for i := range f.places {
		if f.places[i].node == node {
			n++
		}
	}
	return n
}

// take distributes a node's results, which are in the order of its partitions.
func (f *fetching) take(node int32, res *storage.FetchResult, err error) {
	k := 0
	for i := range f.places {
		if f.places[i].node != node {
			continue
		}
		if err != nil || k >= len(res.Partitions) {
			f.results[i] = failedResult(errcode.NotLeaderOrFollower)
			f.failed = true
			continue
		}
		f.takeResult(i, &res.Partitions[k])
		k++
	}
	if err != nil {
		f.h.Logger.Debug("fetch from a storage node failed", "node", node, "error", err)
	}
	f.takeChanged(node, res, k)
	res.Release()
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

// enough reports whether the results so far end the wait.
func (f *fetching) enough(minBytes int32) bool {
	bytes := 0
	for i := range f.results {
		res := &f.results[i]
		if f.places[i].unknown {
			continue
		}
		if res.Error != errcode.None || res.Diverging != storage.NoDivergence || res.PreferredReadReplica >= 0 || res.Tiered {
			return true
		}
		bytes += res.Records.Len()
	}
	return bytes >= int(minBytes) || f.droppedBytes > 0
}

// nodeAnswer is what came from one node.
type nodeAnswer struct {
	node int32
	res  *storage.FetchResult
	err  error
}

// askSeveral asks all nodes without waiting, and then, if that is too little, with the client's wait: the first response ends
// the wait of the others, which then give what they have.
func (f *fetching) askSeveral(ctx context.Context, wait time.Duration, minBytes, maxBytes int32) {
	// The limit is shared out, so that the whole stays within it.
	share := max(maxBytes/int32(len(f.nodes)), 1)
	f.askAll(ctx, func(ctx context.Context, node int32) (*storage.FetchResult, error) {
		return f.fetchFrom(ctx, node, 0, 0, share)
	}, false)
	if wait <= 0 || f.lostWatch() || f.enough(minBytes) {
		return
	}
	need := make(map[int32]int32, len(f.nodes))
	total := int32(0)
	for i := range f.results {
		n := int32(f.results[i].Records.Len())
		total += n
		need[f.places[i].node] -= n
	}
	f.release()
	f.askAll(ctx, func(ctx context.Context, node int32) (*storage.FetchResult, error) {
		others := total + need[node]
		return f.fetchFrom(ctx, node, wait, max(minBytes-others, 1), share)
	}, true)
}

// askAll asks every node on a goroutine of its own and takes the responses here.
func (f *fetching) askAll(ctx context.Context, ask func(context.Context, int32) (*storage.FetchResult, error), firstEnds bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Collect all results first: the goroutines read what take writes.
	got := make([]nodeAnswer, len(f.nodes))
	workers.Each(len(got), len(got), func(i int) {
		if firstEnds {
			defer cancel()
		}
		res, err := ask(ctx, f.nodes[i])
		got[i] = nodeAnswer{f.nodes[i], res, err}
	})
	for _, a := range got {
		f.take(a.node, a.res, a.err)
	}
}
