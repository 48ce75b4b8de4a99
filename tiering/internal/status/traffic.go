package status

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const trafficSamples = int(report.HistoryLength / report.SampleInterval)

// trafficHistory is the recent traffic with the object store. The zero value is empty.
type trafficHistory struct {
	mu      sync.Mutex
	samples []report.StoreSample
}

// record takes samples until the context is done. They are aligned to the wall clock, so that those of all instances add up.
func (h *trafficHistory) record(ctx context.Context, read func() objectstore.Traffic) {
	began := time.Now()
	before := read()
	for {
		due := began.Round(time.Second).Truncate(report.SampleInterval).Add(report.SampleInterval)
		if lifecycle.Sleep(ctx, due.Sub(began)) != nil {
			return
		}
		ended := time.Now()
		after := read()
		seconds := ended.Sub(began).Seconds()
		h.add(report.StoreSample{
			Time:                 due.UTC(),
			UploadBytesPerSecond: float64(after.UploadBytes-before.UploadBytes) / seconds,
			ReadBytesPerSecond:   float64(after.ReadBytes-before.ReadBytes) / seconds,
			RequestsPerSecond:    float64(after.Requests-before.Requests) / seconds,
			FailuresPerSecond:    float64(after.Failures-before.Failures) / seconds,
		})
		began = ended
		before = after
	}
}

func (h *trafficHistory) add(s report.StoreSample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(h.samples, s)
	h.samples = h.samples[max(0, len(h.samples)-trafficSamples):]
}

func (h *trafficHistory) recent() []report.StoreSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.samples)
}

// RecordTraffic samples the traffic with the store until the context ends.
func (s *Reporter) RecordTraffic(ctx context.Context) {
	s.traffic.record(ctx, s.deps.Store.Manager().Traffic)
}
