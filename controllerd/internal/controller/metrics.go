package controller

import (
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Metrics holds a controller's metrics.
type Metrics struct {
	// UncleanElections counts leaders elected from outside the ISR; ELRElections counts those elected from the ELR.
	UncleanElections atomic.Int64
	ELRElections     atomic.Int64
	// TimedOutMembers counts members fenced or removed for missing heartbeats.
	TimedOutMembers atomic.Int64
	// Terms counts the times that this controller became the active one.
	Terms atomic.Int64
	// Operations counts processed requests, and FailedOperations those that aborted.
	Operations       atomic.Int64
	FailedOperations atomic.Int64
	// QueueTime is how long requests waited in the queue, ProcessingTime how long deciding took.
	QueueTime      *telemetry.Histogram
	ProcessingTime *telemetry.Histogram
}

// NewMetrics creates metrics that start at zero.
func NewMetrics() *Metrics {
	return &Metrics{
		QueueTime:      telemetry.NewHistogram(),
		ProcessingTime: telemetry.NewHistogram(),
	}
}

// countElections counts the elections in records that are about to be applied to an image.
func (m *Metrics) countElections(image *metadata.Image, records []metarecord.Record) {
	for _, r := range records {
		c, ok := r.(*metarecord.PartitionChangeRecord)
		if !ok || c.Leader < 0 {
			continue
		}
		if c.LeaderRecoveryState == metarecord.Recovering {
			m.UncleanElections.Add(1)
			continue
		}
		if p := image.Partition(c.TopicID, c.PartitionID); p != nil && p.Leader != c.Leader && slices.Contains(p.ELR, c.Leader) {
			m.ELRElections.Add(1)
		}
	}
}
