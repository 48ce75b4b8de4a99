package produce

import (
	"time"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// sampledAppend returns the callback of an append. For a sample of the appends it first tells the monitor their stages.
func (p *produce) sampledAppend(
	now time.Time, node int32, o *outgoing, done func(*storage.AppendResult),
) func(*storage.AppendResult) {
	req := o.req
	bytes := 0
	for i := range req.Partitions {
		if req.Partitions[i].Reference != nil {
			return done // The replicas wait for the relay by design, which is no overload.
		}
		bytes += req.Partitions[i].RecordBytes()
	}
	h := p.h
	n := h.Load.SampleAppend(now, bytes)
	if n == 0 {
		return done
	}
	req.Timed = true
	call := load.Call{Tenant: p.r.Conn.Tenant, Bytes: bytes, Began: now}
	return func(res *storage.AppendResult) {
		if times, ok := slowestTimes(res); ok {
			call.Ended = h.Now()
			call.Turn = o.waited
			h.Load.Appended(node, call, times, n)
		}
		done(res)
	}
}

// slowestTimes returns the stages of the partition that an append has waited for. There are none if any partition has failed, or
// the node's release does not measure them.
func slowestTimes(res *storage.AppendResult) (slowest storage.AppendTimes, ok bool) {
	for i := range res.Partitions {
		p := &res.Partitions[i]
		if p.Error != errcode.None {
			return slowest, false
		}
		if p.Times.TotalUs() > slowest.TotalUs() {
			slowest = p.Times
		}
	}
	return slowest, slowest.TotalUs() > 0
}
