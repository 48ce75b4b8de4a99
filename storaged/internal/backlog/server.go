// Package backlog tells coordinators how many records lie between a committed offset and the last stable offset, and how old the
// first is.
//
// It owns a cache of counts, so that an offset that stands still costs no reads. It must never work unless it is asked.
package backlog

import (
	"context"
	"slices"
	"sync"
	"time"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/replicaset"
	"chancery.example/chancery.git/storaged/internal/share"
)

const (
	// A request reads only the first chunk for each offset after softLimit, the remote tier not after remoteLimit, and nothing
	// after hardLimit. The next request continues where it stopped.
	softLimit   = 500 * time.Millisecond
	remoteLimit = time.Second
	hardLimit   = 2 * time.Second

	remoteReaders = 4
	// The cache keeps what was used in this generation or the last.
	generation     = 5 * time.Minute
	generationSize = 100_000
	// remoteCountLifetime is long because each new count downloads up to maxInspectedBytes.
	remoteCountLifetime = time.Hour
)

// Server implements reportv1.BacklogsServer.
type Server struct {
	reportv1.UnimplementedBacklogsServer
	replicas *replicaset.Set
	tiering  share.Tiering
	buffers  sync.Pool

	mu           sync.Mutex
	fresh, stale map[key]count
}

type key struct {
	kafka.TopicIDPartition
	leaderEpoch int32
	offset      int64
	uncommitted bool
	// compacted is 0 unless the records may be compacted, and changes when their counts expire.
	compacted int64
}

// compactedVersion returns a key's compacted. A node sees its own cleaner in the log's size, but does not learn of tiering's rounds.
func compactedVersion(config *configdef.Topic, isRemote bool, localBytes func() int64, now time.Time) int64 {
	switch {
	case config.CompactsLocally():
		return localBytes()
	case config.CompactsRemotely() && isRemote:
		return now.Truncate(remoteCountLifetime).Unix()
	}
	return 0
}

// New creates the server of a replica set that has not started yet.
func New(replicas *replicaset.Set, tiering share.Tiering) *Server {
	s := &Server{replicas: replicas, tiering: tiering, fresh: map[key]count{}}
	s.buffers.New = func() any { return new([]byte) }
	replicas.Schedule(generation, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.fresh, s.stale = map[key]count{}, s.fresh
	})
	return s
}

// Measure implements reportv1.BacklogsServer.
func (s *Server) Measure(ctx context.Context, req *reportv1.MeasureRequest) (*reportv1.MeasureResponse, error) {
	began := time.Now()
	resp := &reportv1.MeasureResponse{}
	var remote []func()
	for _, p := range req.GetPartitions() {
		out := &reportv1.PartitionBacklogs{}
		id := kafka.TopicIDPartition{Partition: p.GetPartition()}
		resp.Partitions = append(resp.Partitions, out)
		copy(id.TopicID[:], p.GetTopicId())
		r := s.replicas.Lookup(id)
		if r == nil {
			continue
		}
		v := r.View()
		if v.Check(-1, true) != errcode.None {
			continue
		}
		m := measurement{s, r, v, began, sync.OnceValue(r.Log().Producers().HasTransactionalProducers), p.GetReadUncommitted()}
		out.LogStartOffset = v.LogStart
		out.LastStableOffset = m.end()
		out.HighWatermark = v.HighWatermark
		out.Backlogs = make([]*reportv1.Backlog, len(p.GetOffsets()))
		for i, offset := range p.GetOffsets() {
			offset = max(offset, v.LogStart)
			if offset >= v.LocalStart {
				out.Backlogs[i] = m.from(ctx, offset)
				continue
			}
			remote = append(remote, func() { out.Backlogs[i] = m.from(ctx, offset) })
		}
	}
	workers.Each(len(remote), remoteReaders, func(i int) { remote[i]() })
	return resp, nil
}

// measurement is one request's work on one partition.
type measurement struct {
	*Server
	replica *replica.Replica
	view    *replica.View
	began   time.Time
	// transactional reports that there may be markers even where a sample has none.
	transactional func() bool
	uncommitted   bool
}

// end is the offset up to which the reader gets records.
func (m measurement) end() int64 {
	if m.uncommitted {
		return m.view.HighWatermark
	}
	return m.view.LastStable
}

// from returns the backlog from one offset on. Offsets that could not be read in time count as one record each, and make it an estimate.
func (m measurement) from(ctx context.Context, offset int64) *reportv1.Backlog {
	end := m.end()
	out := &reportv1.Backlog{TimestampMs: recordbatch.NoTimestamp}
	if offset >= end {
		return out
	}
	c := m.count(ctx, offset)
	out.Records = c.records + max(0, end-c.next)
	out.Estimated = c.next < end
	switch {
	case c.records > 0:
		out.TimestampMs = c.firstMs
	case out.Estimated && c.next < m.view.LocalStart:
		out.TimestampMs = m.from(ctx, m.view.LocalStart).GetTimestampMs()
	}
	return out
}

// count extends the cached count from an offset as far as the request's time allows.
func (m measurement) count(ctx context.Context, offset int64) count {
	k := key{TopicIDPartition: m.replica.Key(), leaderEpoch: m.view.LeaderEpoch, offset: offset, uncommitted: m.uncommitted}
	log := m.replica.Log()
	k.compacted = compactedVersion(log.Config(), offset < m.view.LocalStart, log.Size, m.began)
	c := m.cached(k)
	c.sparse = c.sparse || c.next < m.end() && m.transactional()
	buffer, _ := m.buffers.Get().(*[]byte)
	defer m.buffers.Put(buffer)
	limit := hardLimit
	// After a failed read the count is merely incomplete. Fetches are what reports broken disks and stores.
	_ = c.extend(m.end(), func(from, to int64, maxBytes int) (chunk, error) {
		if time.Since(m.began) > limit {
			return chunk{}, context.DeadlineExceeded
		}
		limit = softLimit
		records, aborted, err := m.read(ctx, from, to, maxBytes)
		defer records.Release()
		if err != nil {
			return chunk{}, err
		}
		if m.uncommitted {
			aborted = nil
		}
		*buffer = slices.Grow((*buffer)[:0], records.Len())[:records.Len()]
		return chunk{*buffer, aborted}, records.ReadInto(*buffer)
	}, m.replicas.Env().Codecs)
	m.remember(k, c)
	return c
}

func (m measurement) read(ctx context.Context, from, to int64, maxBytes int) (storage.Records, []storage.AbortedTransaction, error) {
	log := m.replica.Log()
	id := m.replica.Key()
	if from >= m.view.LocalStart {
		return log.ReadCommitted(from, maxBytes, to, true)
	}
	// The marker of a remote transaction may be local.
	aborted, err := log.AbortedTransactions(from, to)
	if err != nil {
		return storage.Records{}, nil, err
	}
	ctx, cancel := context.WithDeadline(ctx, m.began.Add(remoteLimit))
	defer cancel()
	to = min(to, m.view.LocalStart)
	remote, err := m.tiering.Read(ctx, &tieringv1.ReadRequest{
		TopicId: id.TopicID[:], Partition: id.Partition, FetchOffset: from, Epoch: log.EpochForOffset(from), LeaderEpoch: m.view.LeaderEpoch,
		MaxBytes: int32(maxBytes), MinOne: true, ReadCommitted: true, LimitOffset: to,
	})
	if err != nil {
		return storage.Records{}, nil, err
	}
	remote.Truncate(to)
	if remote.Records.Len() == 0 {
		err = errcode.OffsetNotAvailable.Err() // Unlike an empty local read, this does not prove that there are no records.
	}
	return remote.Records, append(aborted, remote.AbortedTransactions...), err
}

func (s *Server) cached(k key) count {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, ok := s.fresh[k]; ok {
		return c
	}
	if c, ok := s.stale[k]; ok {
		return c
	}
	return count{next: k.offset, sparse: k.compacted > 0}
}

func (s *Server) remember(k key, c count) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.fresh) >= generationSize {
		s.fresh, s.stale = map[key]count{}, s.fresh
	}
	s.fresh[k] = c
}
