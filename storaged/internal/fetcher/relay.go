package fetcher

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// A partition whose batches come as references is parked until they are resolved and written. The worker's other partitions go on.

const (
	// parkedWait is the longest wait of a fetch while a partition is parked, because its next position needs a new fetch.
	parkedWait = 5 * time.Millisecond
	// maxParkedResponses bounds the parked bytes of a worker, in responses of the largest size.
	maxParkedResponses = 4
)

// parking is a worker's state for references.
type parking struct {
	// bytes is the size of the batches that are being resolved or written.
	bytes atomic.Int64
	// failures makes the worker ask for bytes for a while.
	failures ratelimit.Pauses[struct{}]
}

// parked is a response that consists of references.
type parked struct {
	part        *part
	fetchOffset int64
	result      storage.FetchPartitionResult
}

// takesReferences reports whether the next fetch should accept references.
func (w *worker) takesReferences() bool {
	return w.config.Resolver.Saves(w.leader) && w.parking.bytes.Load() < maxParkedResponses*int64(w.responseMaxBytes()) &&
		!w.parking.failures.Paused(struct{}{}, time.Now())
}

// park sets a response aside for resolve.
func (r *round) park(p *part, res *storage.FetchPartitionResult) {
	p.leaderHigh.Store(res.HighWatermark)
	p.writing.Add(1)
	r.worker.parking.bytes.Add(int64(res.RecordBytes()))
	r.parked = append(r.parked, parked{p, p.position.FetchOffset, *res})
}

// resolve gives parked responses to their replicas, or has them fetched again as bytes.
func (w *worker) resolve(responses []parked) {
	var references []*storage.Reference
	for i := range responses {
		for j := range responses[i].result.Relayed {
			references = append(references, &responses[i].result.Relayed[j].Reference)
		}
	}
	resolved, err := w.config.Resolver.Resolve(references)
	for i := range responses {
		p := responses[i].part
		res := &responses[i].result
		bytes := res.RecordBytes()
		if err != nil {
			w.unpark(p, bytes, false)
			continue
		}
		resolved = res.Join(resolved)
		p.replica.TakeCopied(&replica.Copied{
			LeaderEpoch: p.leaderEpoch, FetchOffset: responses[i].fetchOffset, Result: res,
			Done: func(code errcode.Code) {
				w.settled(p, code)
				w.unpark(p, bytes, code != errcode.CorruptMessage)
			},
		})
	}
}

// unpark lets a partition send its position again.
func (w *worker) unpark(p *part, bytes int, resolved bool) {
	if !resolved {
		w.parking.failures.Failed(struct{}{}, time.Now())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.writing.Add(-1)
	w.queue(p)
	w.parking.bytes.Add(-int64(bytes))
}
