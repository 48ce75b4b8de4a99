package share

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// fetch is a share fetch in progress. Partitions and results have the indexes of the request.
type fetch struct {
	req        *storage.FetchRequest
	partitions []*partition
	results    []storage.FetchPartitionResult
	// demand.MaxRecords is what is left to acquire, bytes what has been.
	demand sharewindow.Demand
	bytes  int
	failed bool
}

// Fetch acquires records from partitions in the order of the request, and waits for some if there are none.
func (m *Manager) Fetch(ctx context.Context, req *storage.FetchRequest) *storage.FetchResult {
	session := req.Share.GetSession()
	f := &fetch{
		req: req, partitions: make([]*partition, len(req.Partitions)), results: make([]storage.FetchPartitionResult, len(req.Partitions)),
		demand: sharewindow.Demand{
			Owner:      &sharewindow.Owner{Member: string(session.GetMember()), Session: session.GetId(), Gateway: session.GetGatewayId()},
			MaxRecords: int64(req.Share.GetMaxRecords()), Exact: req.Share.GetRecordLimit(), BatchSize: int64(req.Share.GetBatchSize()),
		},
	}
	groupID := string(session.GetGroup())
	for i := range req.Partitions {
		q := &req.Partitions[i]
		p, err := m.open(groupID, kafka.TopicIDPartition{TopicID: q.TopicID, Partition: q.Partition}, req.MetadataOffset)
		f.partitions[i] = p
		f.results[i] = replica.FailedFetch(q, errcode.Of(err), storage.NoLeader)
		if err != nil {
			f.failed = true
		} else {
			p.fetched.Store(true)
		}
	}
	if ctx.Err() == nil && !m.attempt(f, f.failed || req.MaxWaitMs <= 0) {
		m.wait(ctx, f)
	}
	// A fetch for no records only waits and measures. Its sender learns how much each partition could add to MinBytes.
	if req.Share.GetMaxRecords() == 0 && req.MinBytes > 1 {
		for i, p := range f.partitions {
			f.results[i].AvailableBytes = f.availableBytes(p)
		}
	}
	return &storage.FetchResult{Partitions: f.results}
}

// wait acquires nothing once the context has ended: records that no consumer receives would use up a delivery.
func (m *Manager) wait(ctx context.Context, f *fetch) {
	m.metrics.waitingFetches.Add(1)
	defer m.metrics.waitingFetches.Add(-1)
	w := &waiter{wake: make(chan struct{}, 1), picky: f.req.MinBytes > 1}
	for _, p := range f.partitions {
		p.addWaiter(w)
	}
	timer := time.NewTimer(time.Duration(f.req.MaxWaitMs) * time.Millisecond)
	defer timer.Stop()
	for last := false; ctx.Err() == nil && !m.attempt(f, last); {
		select {
		case <-w.wake:
		case <-timer.C:
			last = true
		case <-ctx.Done():
		}
	}
	for _, p := range f.partitions {
		p.removeWaiter(w)
	}
}

// attempt acquires what there is and reports whether the fetch is complete, as it always is after the last attempt.
func (m *Manager) attempt(f *fetch, last bool) bool {
	ready := 0
	for _, p := range f.partitions {
		if p != nil && p.ready() {
			ready++
		}
	}
	if ready == 0 || !last && !f.hasMinBytes() {
		return last
	}
	began := time.Now()
	withheld := false
	for i, p := range f.partitions {
		// Once the fetch has all its records, it visits only the partitions that have an error to report.
		if p == nil || !p.ready() || f.demand.MaxRecords <= 0 && p.next.Load() != failing {
			continue
		}
		result := &f.results[i]
		// The bytes that are left are divided evenly among the ready partitions that are left. Only the fetch's first batch may exceed
		// its part.
		allowed := allowance{(int(f.req.MaxBytes) - f.bytes) / max(ready, 1), f.bytes == 0, int(f.req.Share.GetMaxFirstBatchBytes())}
		records, err := p.acquire(f.demand, allowed, result)
		withheld = withheld || result.WithheldBytes > 0
		ready--
		f.demand.MaxRecords -= records
		f.bytes += result.Records.Len()
		if err != nil && records == 0 { // after some records, the next fetch meets the error again
			result.Error = errcode.Of(err)
			f.failed = true
		}
	}
	m.metrics.acquireTime.Observe(time.Since(began))
	return last || withheld || f.failed || f.bytes > 0 || f.demand.MaxRecords <= 0
}

// hasMinBytes measures without acquiring, so that no lock runs down while a fetch waits for more.
func (f *fetch) hasMinBytes() bool {
	missing := int(f.req.MinBytes)
	if missing <= 1 {
		return true
	}
	for _, p := range f.partitions {
		missing -= int(f.availableBytes(p))
		if missing <= 0 {
			return true
		}
	}
	return false
}

// availableBytes returns what a partition, which may be nil, adds to MinBytes. One for which waiting gains nothing adds all of it.
func (f *fetch) availableBytes(p *partition) int32 {
	if p == nil || !p.ready() {
		return 0
	}
	read := p.readLog(p.next.Load(), int(f.req.MaxBytes), true)
	defer read.Records.Release()
	if read.Tiered || read.Error != errcode.None || p.hasMoreThan(&read) {
		return f.req.MinBytes
	}
	return int32(read.Records.Len())
}

// hasMoreThan reports whether a read was stopped by its limit or by the end of a segment. Waiting would add nothing to it then.
func (p *partition) hasMoreThan(read *storage.FetchPartitionResult) bool {
	end := read.HighWatermark
	if p.settings().ReadCommitted {
		end = read.LastStableOffset
	}
	next := end
	for header := range read.Records.Headers {
		next = header.NextOffset()
	}
	return next < end
}
