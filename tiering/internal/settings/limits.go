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
		Copying: newLimiter(node, "copy"), Fetching: newLimiter(node, "fetch"),
		Readers: ratelimit.NewSemaphore(0), Uploads: ratelimit.NewSemaphore(0),
		startup: s,
	}
	l.set(node)
	return l
}

// newLimiter creates the limiter of one of Kafka's two quotas of the remote tier.
func newLimiter(node *configdef.Node, of string) *ratelimit.Limiter {
	prefix := "remote.log.manager." + of
	return ratelimit.NewLimiter(ratelimit.Unlimited, ratelimit.BurstOf(node.Int(prefix+".quota.window.num"),
		time.Duration(node.Int(prefix+".quota.window.size.seconds"))*time.Second))
}

// set applies new limits, including to copies and reads that are already waiting.
func (l *Limits) set(node *configdef.Node) {
	l.Copying.SetRate(float64(node.Long("remote.log.manager.copy.max.bytes.per.second")))
	l.Fetching.SetRate(float64(node.Long("remote.log.manager.fetch.max.bytes.per.second")))
	l.Passes.Store(node.Long("remote.log.manager.copier.thread.pool.size"))
	l.Uploads.Resize(node.Int("remote.log.manager.copier.thread.pool.size"))
	l.Readers.Resize(node.Int("remote.log.reader.threads"))
	l.IndexBytes.Store(node.Long("remote.log.index.file.cache.total.size.bytes"))
}

// Follow applies the current dynamic limits: the cluster-wide ones and those of the node with this instance's id.
func (l *Limits) Follow(image *metadata.Image) {
	l.set(metadata.BrokerConfigs(image, l.startup.Node, l.startup.NodeID))
}
