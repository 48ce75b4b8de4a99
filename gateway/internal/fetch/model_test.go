package fetch_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/fetch"
	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/quota/pacer"
	"chancery.example/chancery.git/services/rpc/flows"
)

const (
	// hop is the time of a message between the gateway and a node.
	hop         = time.Millisecond
	memoryBytes = 64 << 20
	// frameBytes is what the wire needs for a result, and again for each partition in it.
	frameBytes = 50
)

// offsets are what a log tells its readers. open is the first offset of a transaction that is open, or -1.
type offsets struct {
	epoch            int32
	start, end, open int64
}

func (o offsets) stable() int64 {
	if o.open >= 0 {
		return o.open
	}
	return o.end
}

// modelLog has one record in each batch, so a batch's index is its offset.
type modelLog struct {
	offsets
	batches [][]byte
	// aborted has the first offsets of transactions by the offsets of their markers.
	aborted map[int64]int64
	// rolledAt is where the second of its two segments begins. With remote, the first is only in the remote tier.
	rolledAt int64
	remote   bool
}

type watched struct {
	position storage.FetchPartition
	told     offsets
}

// world is a gateway's handler in fake time, with a topic "t" whose partition n is on node n+1.
type world struct {
	storage.Node
	t       *testing.T
	ctx     context.Context
	cluster *fake.Cluster
	handler *fetch.Handler
	pool    *memory.Budget

	mu       sync.Mutex
	changed  chan struct{}
	logs     []*modelLog
	sessions map[uint64]map[int32]*watched
	// polling has the sessions in which a poll without changes waits.
	polling map[uint64]bool
	// release is that of the nodes, if it is an old one. hung stops their sessions.
	release         string
	hung            bool
	messages, bytes int
	// bytesOut is the nodes' count of what consumers have read.
	bytesOut int
	// byteTime is how long each byte of records takes on its way.
	byteTime time.Duration
}

func inWorld(t *testing.T, nodes int, test func(*testing.T, *world)) {
	var leaders []int32
	for id := range int32(nodes) {
		leaders = append(leaders, id+1)
	}
	inWorldOf(t, leaders, test)
}

// inWorldOf takes the node of each partition.
func inWorldOf(t *testing.T, leaders []int32, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		w := &world{t: t, ctx: ctx, pool: memory.NewBudget(memoryBytes), changed: make(chan struct{})}
		w.sessions = map[uint64]map[int32]*watched{}
		w.polling = map[uint64]bool{}
		for range leaders {
			w.logs = append(w.logs, &modelLog{offsets: offsets{open: -1}, aborted: map[int64]int64{}})
		}
		w.cluster = fake.NewCluster(slices.Compact(slices.Sorted(slices.Values(leaders)))...)
		w.cluster.AddTopic("t", leaders...)
		w.handler = fetch.New(inbound.Gateway{
			Node: configdef.NewNode(nil), Image: w.cluster.Image, Await: w.cluster.Await, Messages: new(wire.MessageCache), Now: time.Now,
			Storage: func(int32) (storage.Node, error) { return w, nil }, Logger: slog.New(slog.DiscardHandler),
			Pacer: pacer.New(configdef.NewNode(nil), time.Now),
		}, 1, fetchsession.NewCache(100, time.Minute), w, nil)
		defer func() {
			cancel()
			time.Sleep(time.Second)
			if held := w.pool.Stats().ResponseBytes; held != 0 {
				t.Errorf("%d bytes are charged after all connections have closed", held)
			}
		}()
		test(t, w)
	})
}

// change alters the nodes.
func (w *world) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
	close(w.changed)
	w.changed = make(chan struct{})
}

func (l *modelLog) add(size int) {
	builder := recordbatch.NewBuilder(nil, recordbatch.BatchOptions{
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1,
		AppendTimeMs: recordbatch.NoTimestamp, DeleteHorizonMs: recordbatch.NoTimestamp,
	})
	builder.Append(1000, nil, make([]byte, size))
	b, _ := builder.Build()
	recordbatch.Header(b).SetBaseOffset(l.end)
	recordbatch.Header(b).SetLeaderEpoch(l.epoch)
	l.batches = append(l.batches[:l.end:l.end], b)
	l.end++
}

func (w *world) produce(partition, size int) { w.change(func() { w.logs[partition].add(size) }) }

func (w *world) count(messages, bytes int) (allMessages, allBytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages += messages
	w.bytes += bytes
	return w.messages, w.bytes
}

// Fetch is that of all nodes, with the way there and back.
func (w *world) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	cancelled := make(chan struct{})
	defer context.AfterFunc(ctx, func() {
		w.count(1, 0)
		time.Sleep(hop)
		close(cancelled)
	})()
	w.count(2, 0)
	time.Sleep(hop)
	defer time.Sleep(hop)
	if len(req.CheckedSessions) > 0 {
		return w.check(req.CheckedSessions), nil
	}
	began := time.Now()
	timeout := time.After(time.Duration(req.MaxWaitMs) * time.Millisecond)
	for over, interrupted := req.MaxWaitMs == 0, false; ; {
		w.mu.Lock()
		res, err := w.read(req, over)
		if res != nil && w.release == "" {
			res.Waited = time.Since(began)
			res.Interrupted = interrupted
		}
		if req.Session != nil {
			w.polling[req.Session.ID] = res == nil && err == nil && len(req.Partitions) == 0
		}
		changed := w.changed
		byteTime := w.byteTime
		hung := w.hung && req.Session != nil
		w.mu.Unlock()
		if hung {
			<-w.ctx.Done()
		}
		if res != nil {
			time.Sleep(time.Duration(flows.Bytes(res)) * byteTime)
		}
		if res != nil || err != nil {
			return res, err
		}
		select {
		case <-changed:
		case <-timeout:
			over = true
		case <-cancelled:
			over = true
			interrupted = true
		}
	}
}

func (w *world) check(ids []uint64) *storage.FetchResult {
	w.mu.Lock()
	defer w.mu.Unlock()
	res := new(storage.FetchResult)
	for _, id := range ids {
		unchanged := w.release == "" && w.polling[id] && w.sessions[id] != nil
		for n, p := range w.sessions[id] {
			unchanged = unchanged && p.told == w.logs[n].offsets
		}
		if unchanged {
			res.UnchangedSessions = append(res.UnchangedSessions, id)
		}
	}
	return res
}

// read returns nil if the fetch must go on waiting.
func (w *world) read(req *storage.FetchRequest, enough bool) (*storage.FetchResult, error) {
	res := &storage.FetchResult{InSession: req.Session != nil && w.release != "0.1"}
	session := map[int32]*watched{}
	positions := slices.Clone(req.Partitions)
	if res.InSession {
		if req.Session.Epoch == 0 {
			w.sessions[req.Session.ID] = session
		}
		session = w.sessions[req.Session.ID]
		if session == nil {
			return nil, errors.New("the stream is broken")
		}
		for _, key := range req.Session.Forgotten {
			delete(session, key.Partition)
		}
	}
	for _, p := range req.Partitions {
		delete(session, p.Partition)
	}
	for _, n := range slices.Sorted(maps.Keys(session)) {
		if session[n].told != w.logs[n].offsets {
			positions = append(positions, session[n].position)
		}
	}
	bytes := 0
	for _, p := range positions {
		out := w.logs[p.Partition].read(p, req.Isolation, min(int(p.MaxBytes), int(req.MaxBytes)-bytes), bytes == 0)
		bytes += out.Records.Len()
		enough = enough || out.Error != errcode.None || out.Diverging != storage.NoDivergence
		res.Partitions = append(res.Partitions, out)
	}
	if !enough && bytes < int(req.MinBytes) {
		return nil, nil
	}
	for _, p := range positions {
		session[p.Partition] = &watched{p, w.logs[p.Partition].offsets}
	}
	for i, p := range res.Partitions {
		w.bytesOut += req.UncountedBytes(i, p.Records.Len())
	}
	for _, p := range req.Partitions {
		w.bytesOut += int(p.SharedBytes)
	}
	w.bytes += bytes + frameBytes*(1+len(positions))
	return res, nil
}

func (l *modelLog) read(p storage.FetchPartition, isolation int8, maxBytes int, minOne bool) storage.FetchPartitionResult {
	out := storage.FetchPartitionResult{
		TopicID: p.TopicID, Partition: p.Partition, HighWatermark: l.end, LastStableOffset: l.stable(), LogStartOffset: l.start,
		PreferredReadReplica: -1, Diverging: storage.NoDivergence, Leader: storage.NoLeader,
	}
	isLater := func(b []byte) bool { return recordbatch.Header(b).LeaderEpoch() > p.LastFetchedEpoch }
	epochEnd := int64(slices.IndexFunc(l.batches[:l.end], isLater))
	switch {
	case p.CurrentLeaderEpoch >= 0 && p.CurrentLeaderEpoch < l.epoch:
		out.Error = errcode.FencedLeaderEpoch
		out.Leader.Epoch = l.epoch
		return out
	case p.LastFetchedEpoch >= 0 && epochEnd >= 0 && epochEnd < p.FetchOffset:
		out.Diverging = storage.EpochEndOffset{Epoch: p.LastFetchedEpoch, EndOffset: epochEnd}
		return out
	case p.FetchOffset < l.start || p.FetchOffset > l.end:
		out.Error = errcode.OffsetOutOfRange
		return out
	case l.remote && p.FetchOffset < l.rolledAt:
		out.Tiered = true
		out.LocalLogStart = l.rolledAt
		return out
	}
	out.InOlderSegment = p.FetchOffset < l.rolledAt
	end := l.segmentEnd(p.FetchOffset)
	if isolation == storage.ReadCommitted {
		end = min(end, l.stable())
	}
	records, next := l.slice(p.FetchOffset, end, maxBytes, minOne)
	if records != nil {
		out.Records.Buffers = storage.Buffers{mem.SliceBuffer(records[:70]), mem.SliceBuffer(records[70:])}
	}
	for _, marker := range slices.Sorted(maps.Keys(l.aborted)) {
		if first := l.aborted[marker]; isolation == storage.ReadCommitted && records != nil && marker >= p.FetchOffset && first < next {
			out.AbortedTransactions = append(out.AbortedTransactions, storage.AbortedTransaction{ProducerID: 7, FirstOffset: first})
		}
	}
	return out
}

func (l *modelLog) segmentEnd(offset int64) int64 {
	if offset < l.rolledAt {
		return l.rolledAt
	}
	return l.end
}

func (l *modelLog) slice(from, end int64, maxBytes int, minOne bool) (records []byte, next int64) {
	for next = from; next < end && (len(records)+len(l.batches[next]) <= maxBytes || minOne && records == nil); next++ {
		records = append(records, l.batches[next]...)
	}
	return records, next
}

// consumer is a connection that reads all partitions.
type consumer struct {
	w    *world
	conn fetch.Conn
	info inbound.Conn
	// req is the next fetch, and at has its positions. In a session, told has those that the gateway knows.
	req      *kmsg.FetchRequest
	at, told []kmsg.FetchRequestTopicPartition
}

func (w *world) consumer(isolation int8, inSession bool) *consumer {
	c := &consumer{w: w, req: kmsg.NewPtrFetchRequest()}
	c.info = inbound.Conn{NodeID: inbound.UnknownNode, Memory: w.pool.Open(memory.Owner{})}
	c.req.Version = 12
	c.req.MinBytes = 1
	c.req.MaxBytes = 50 << 20
	c.req.IsolationLevel = isolation
	c.req.SessionEpoch = -1
	if inSession {
		c.req.SessionEpoch = 0
	}
	for n := range int32(len(w.logs)) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = n
		p.PartitionMaxBytes = 1 << 20
		c.at = append(c.at, p)
	}
	return c
}

// follower returns a consumer that is in the tails.
func (w *world) follower(isolation int8) *consumer {
	c := w.consumer(isolation, false)
	c.fetch(0)
	c.fetch(0)
	return c
}

// answer is a response by partition, with the number of its batches.
type answer struct {
	partitions map[int32]kmsg.FetchResponseTopicPartition
	batches    int
}

// fetch sends a fetch, checks that its records follow the positions, and moves those on.
func (c *consumer) fetch(wait time.Duration) answer {
	t := c.w.t
	topic := kmsg.FetchRequestTopic{Topic: "t"}
	for i, p := range c.at {
		if c.req.SessionEpoch <= 0 || p.FetchOffset != c.told[i].FetchOffset {
			topic.Partitions = append(topic.Partitions, p)
		}
	}
	c.req.MaxWaitMillis = int32(wait.Milliseconds())
	c.req.Topics = []kmsg.FetchRequestTopic{topic}
	c.told = slices.Clone(c.at)
	r := &inbound.Request{Key: 1, Version: 12, Conn: &c.info, Body: c.req.AppendTo(nil), Records: &memory.Records{Account: c.info.Memory}}
	m, err := c.w.handler.Serve(c.w.ctx, &c.conn, r)
	if err != nil {
		t.Fatal(err)
	}
	var frame []byte
	m.Pieces(func(b []byte, records *storage.Records) bool {
		if records != nil {
			b = records.Buffers.Materialize()
		}
		frame = append(frame, b...)
		return true
	})
	m.Release()
	r.Records.Settle(0)
	resp := &kmsg.FetchResponse{Version: 12}
	if err := resp.ReadFrom(frame[r.ResponseBodyAt():]); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("got %+v and the error %v", resp, err)
	}
	if c.req.SessionEpoch >= 0 {
		c.req.SessionID = resp.SessionID
		c.req.SessionEpoch++
	}
	got := answer{partitions: map[int32]kmsg.FetchResponseTopicPartition{}}
	for _, x := range resp.Topics {
		for _, p := range x.Partitions {
			got.partitions[p.Partition] = p
			at := &c.at[p.Partition]
			for it := recordbatch.Iterate(p.RecordBatches); it.Next(); got.batches++ {
				if base := it.Header().BaseOffset(); base != at.FetchOffset || base >= p.HighWatermark {
					t.Errorf("got offset %d with the high watermark %d, want %d", base, p.HighWatermark, at.FetchOffset)
				}
				at.FetchOffset++
			}
		}
	}
	return got
}
