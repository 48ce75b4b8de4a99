package processload

import (
	"context"
	"sync"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
)

// keptReadings reach back for up to report.SaturatedAfter.
const keptReadings = int(report.SaturatedAfter / report.SampleInterval)

// Meter knows the process's recent use of the processors. It is safe for concurrent use.
type Meter struct {
	mu sync.Mutex
	// readings is never empty, and has the oldest first.
	readings []Reading
}

// NewMeter begins to measure.
func NewMeter() *Meter { return &Meter{readings: []Reading{Read()}} }

// Run takes readings until ctx is done.
func (m *Meter) Run(ctx context.Context) {
	for lifecycle.Tick(ctx, report.SampleInterval) == nil {
		reading := Read()
		m.mu.Lock()
		m.readings = append(m.readings, reading)
		m.readings = m.readings[max(0, len(m.readings)-keptReadings):]
		m.mu.Unlock()
	}
}

// Recent returns the use up to this moment. That of a nil Meter is zero.
func (m *Meter) Recent() report.CPU {
	if m == nil {
		return report.CPU{}
	}
	m.mu.Lock()
	oldest := m.readings[0]
	m.mu.Unlock()
	return Read().Since(oldest)
}

// Collect reports the metrics.
func (m *Meter) Collect(to *telemetry.Scrape) {
	cpu := m.Recent()
	to.FloatGauge("chancery_cpu_idle_ratio", "Share of its CPU that the process had to spare in the last 20 to 30 s, from 0 to 1.", 1-cpu.BusyRatio)
	to.FloatGauge("chancery_cpu_limit_cores", "Processors that the process may use, or its cgroup's quota if that is lower.", cpu.LimitCores)
	to.FloatGauge("chancery_cpu_waiting_cores", "Mean number of threads that waited for a processor in the last 20 to 30 s.", cpu.WaitingCores)
}
