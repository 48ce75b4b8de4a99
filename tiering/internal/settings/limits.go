package settings

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Limits are the instance's limits from broker configs. They follow dynamic config changes.
type Limits struct {
	// Copying and Fetching bound the bytes that are copied and read per second.
	Copying, Fetching *ratelimit.Limiter
	// Passes is how many partitions are processed at the same time, Readers has a slot for each read.
	Passes  atomic.Int64
	Readers *ratelimit.Semaphore
	// Uploads has a slot for each copy that is made for another instance.
	Uploads *ratelimit.Semaphore
	// IndexBytes bounds the indexes that are kept in memory.
	IndexBytes atomic.Int64

	startup *Settings
}

// NewLimits returns the limits that the instance starts with.
func NewLimits(s *Settings) *Limits {
	node := s.Node
	l := &Limits{
		Copying:  newLimiter(configdef.RemoteLogManagerCopyQuotaWindowNum.Of(node), configdef.RemoteLogManagerCopyQuotaWindowSizeSeconds.Of(node)),
		Fetching: newLimiter(configdef.RemoteLogManagerFetchQuotaWindowNum.Of(node), configdef.RemoteLogManagerFetchQuotaWindowSizeSeconds.Of(node)),
		Readers:  ratelimit.NewSemaphore(0), Uploads: ratelimit.NewSemaphore(0),
		startup: s,
	}
	l.set(node)
	return l
}

// newLimiter creates the limiter of one of Kafka's two quotas of the remote tier.
func newLimiter(windows, windowSeconds int) *ratelimit.Limiter {
	return ratelimit.NewLimiter(ratelimit.Unlimited, ratelimit.BurstOf(windows, time.Duration(windowSeconds)*time.Second))
}

// set applies new limits, including to copies and reads that are already waiting.
func (l *Limits) set(node *configdef.Node) {
	l.Copying.SetRate(float64(configdef.RemoteLogManagerCopyMaxBytesPerSecond.Of(node)))
	l.Fetching.SetRate(float64(configdef.RemoteLogManagerFetchMaxBytesPerSecond.Of(node)))
	l.Passes.Store(int64(configdef.RemoteLogManagerCopierThreadPoolSize.Of(node)))
	l.Uploads.Resize(configdef.RemoteLogManagerCopierThreadPoolSize.Of(node))
	l.Readers.Resize(configdef.RemoteLogReaderThreads.Of(node))
	l.IndexBytes.Store(configdef.RemoteLogIndexFileCacheTotalSizeBytes.Of(node))
}

// Follow applies the current dynamic limits: the cluster-wide ones and those of the node with this instance's id.
func (l *Limits) Follow(image *metadata.Image) {
	l.set(metadata.BrokerConfigs(image, l.startup.Node, l.startup.NodeID))
}
