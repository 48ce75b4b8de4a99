package activity

import (
	"context"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/replica"
)

const (
	// loadInterval holds until a controller names its own, and after a failure.
	loadInterval = 10 * time.Second
	// loadTick is how often a node checks whether a report is due.
	loadTick = 250 * time.Millisecond
)

// LoadReporter sends a report to the active controller; controllerclient.Client.ReportLoad is one.
type LoadReporter func(context.Context, *controllerv1.ReportLoadRequest) (*controllerv1.ReportLoadResponse, error)

// ReportLoads has the node tell the balancer its sizes and rates for as long as it runs. It must precede the replica set's start.
func (m *Monitor) ReportLoads(send LoadReporter) {
	m.unreported = map[*replica.Replica]counts{}
	m.reportedAt = time.Now()
	var due time.Time
	m.replicas.Schedule(loadTick, func() {
		now := time.Now()
		if now.Before(due) || m.replicas.Ready() != nil {
			return
		}
		ctx, cancel := context.WithTimeout(m.replicas.Context(), loadInterval)
		defer cancel()
		// A failure is not logged: heartbeats report a controller that is away, and one of an older release has no balancer.
		due = now.Add(loadInterval)
		if resp, err := send(ctx, m.load(now)); err == nil && resp.GetIntervalMs() > 0 {
			due = now.Add(time.Duration(resp.GetIntervalMs()) * time.Millisecond)
		}
	})
}

// load describes the directories, and the replicas that have records or traffic. It reads no file.
func (m *Monitor) load(now time.Time) *controllerv1.ReportLoadRequest {
	req := &controllerv1.ReportLoadRequest{NodeId: m.id}
	for _, d := range m.replicas.Dirs() {
		if id, u := d.ID(), d.Volume().Usage(); d.Err() == nil {
			req.Directories = append(req.Directories, &controllerv1.DirectoryLoad{
				Id: id[:], Path: d.Path(), TotalBytes: u.Total, FreeBytes: u.Free,
			})
		}
	}
	futures := map[*replica.Replica]int64{}
	for _, c := range m.replicas.Moves().Copies() {
		futures[c.Replica] = c.Size
	}
	all := m.replicas.All()
	traffic, seconds := m.takeUnreported(all, now)
	topics := map[uuid.UUID]*controllerv1.TopicLoad{}
	for _, r := range all {
		l := r.Log()
		v := r.View()
		c := traffic[r]
		if l == nil || v.Failed || v.LogEnd == 0 {
			continue
		}
		id := r.Key().TopicID
		if topics[id] == nil {
			topics[id] = &controllerv1.TopicLoad{TopicId: id[:]}
			req.Topics = append(req.Topics, topics[id])
		}
		local, remote := l.LocalAndRemoteSize()
		topics[id].Replicas = append(topics[id].Replicas, &controllerv1.ReplicaLoad{
			Partition: r.Key().Partition, LocalBytes: local, RemoteBytes: remote, LogEndOffset: v.LogEnd, FutureBytes: futures[r],
			InBytesPerSec: float32(float64(c[bytesIn]) / seconds), OutBytesPerSec: float32(float64(c[bytesOut]) / seconds),
		})
	}
	return req
}

// takeUnreported returns the traffic since the last report, and the time that it took.
func (m *Monitor) takeUnreported(all []*replica.Replica, now time.Time) (traffic map[*replica.Replica]counts, seconds float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	traffic = m.unreported
	seconds = max(now.Sub(m.reportedAt), loadTick).Seconds()
	m.unreported = map[*replica.Replica]counts{}
	m.reportedAt = now
	for _, r := range all {
		// What has not been sampled yet counts now, and is taken off the next sample.
		if in, out := r.Activity.BytesIn.Load(), r.Activity.BytesOut.Load(); in+out > 0 {
			traffic[r] = traffic[r].plus(counts{bytesIn: in, bytesOut: out})
			m.unreported[r] = counts{bytesIn: -in, bytesOut: -out}
		}
	}
	return traffic, seconds
}

func (c counts) plus(other counts) counts {
	for i := range c {
		c[i] += other[i]
	}
	return c
}
