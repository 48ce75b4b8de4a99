package tiering

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/ratelimit"
)

// limits are the instance's limits from broker configs. They follow dynamic config changes.
type limits struct {
	// copying and fetching bound the bytes that are copied and read per second.
	copying, fetching *ratelimit.Limiter
	// passes is how many partitions are processed at the same time, readers has a slot for each read.
	passes  atomic.Int64
	readers *ratelimit.Semaphore
	// uploads has a slot for each copy that is made for another instance.
	uploads *ratelimit.Semaphore
	// indexBytes bounds the indexes that are kept in memory.
	indexBytes atomic.Int64
}

func newLimits(node *configdef.Node) *limits {
	l := &limits{copying: newLimiter(node, "copy"), fetching: newLimiter(node, "fetch"), readers: ratelimit.NewSemaphore(0), uploads: ratelimit.NewSemaphore(0)}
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
func (l *limits) set(node *configdef.Node) {
	l.copying.SetRate(float64(node.Long("remote.log.manager.copy.max.bytes.per.second")))
	l.fetching.SetRate(float64(node.Long("remote.log.manager.fetch.max.bytes.per.second")))
	l.passes.Store(node.Long("remote.log.manager.copier.thread.pool.size"))
	l.uploads.Resize(node.Int("remote.log.manager.copier.thread.pool.size"))
	l.readers.Resize(node.Int("remote.log.reader.threads"))
	l.indexBytes.Store(node.Long("remote.log.index.file.cache.total.size.bytes"))
}

// followLimits applies the current dynamic limits: the cluster-wide ones and those of the node with this instance's id.
func (s *Server) followLimits(image *metadata.Image) {
	s.settings.limits.set(metadata.BrokerConfigs(image, s.settings.node, s.config.NodeID))
	if s.reader != nil {
		s.reader.SetIndexBytes(s.settings.limits.indexBytes.Load())
	}
	s.wake() // there may be more slots now
}
