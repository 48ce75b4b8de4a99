package keeper

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// logsTimeout is how long DescribeAll waits for a replica.
const logsTimeout = 5 * time.Second

// Logs are those of a partition's replicas. That of a replica which has not answered is empty.
type Logs []remotestate.Log

// DescribeAll asks a partition's replicas for their logs.
func DescribeAll(ctx context.Context, nodes []Node, metadataOffset int64, of kafka.TopicIDPartition) Logs {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	p := &Pass{Partition: of, Topic: of.TopicID.String(), MetadataOffset: metadataOffset}
	logs := make(Logs, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			r := replica{pass: p, node: node, anyRole: true}
			if err := r.describe(ctx, beyondAll); err == nil {
				logs[i] = r.log
			}
		})
	}
	calls.Wait()
	return logs
}

// Start returns the highest log start offset.
func (l Logs) Start() (start int64) {
	for _, log := range l {
		start = max(start, log.Start)
	}
	return start
}

// Have reports whether one replica has the offsets from first to last on its disk, as far as they are still in the log.
func (l Logs) Have(first, last int64) bool {
	first = max(first, l.Start())
	return slices.ContainsFunc(l, func(log remotestate.Log) bool { return log.LocalStart <= first && last < log.End })
}
