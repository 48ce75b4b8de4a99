package server

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// Storage nodes open partitions in the order of the metadata log, which takes far longer than deciding them. So a tenant's backlog of
// new partitions waits before it enters the log.

// partitionBytes is what a new partition counts as in the queue, whose least window then holds four of them.
const partitionBytes = 4 << 10

// maxCountedPartitions keeps a mistyped number, which is refused at once, from passing for a very fast node.
const maxCountedPartitions = 10_000

// leastTenantWait makes a tenant take turns even if its request asks not to wait. Gateways allow five seconds beyond a timeout.
const leastTenantWait = 4 * time.Second

type creations struct {
	once   sync.Once
	queues *fairqueue.Set
}

// awaitCreation returns when it is the turn of a client's new partitions. end must be called with the answer's Opened. The turn lasts
// until then, also if the client has its answer earlier.
func (s *Server) awaitCreation(ctx context.Context, e *commonv1.Envelope, req kmsg.Request) (end func(opened <-chan struct{})) {
	image := s.Feed.State().Image
	who := tenant.PrefixOfPrincipal(e.GetPrincipal())
	wait, creates := maxWait(req)
	if creates && who != "" {
		wait = max(wait, leastTenantWait)
	}
	if e.GetListener() == "" || wait == 0 || image == nil {
		return func(<-chan struct{}) {}
	}
	s.creations.once.Do(func() { s.creations.queues = fairqueue.New(s.tenants) })
	// The other half of its time lets a request succeed even if its turn never comes.
	ctx, cancel := context.WithTimeout(ctx, wait/2)
	defer cancel()
	request := fairqueue.Request{Tenant: who, Bytes: partitionBytes * newPartitions(image, req)}
	turn := s.creations.queues.Creations().Wait(ctx, request)
	return func(opened <-chan struct{}) {
		go func() {
			if opened != nil {
				<-opened
			}
			turn.End(request.Bytes)
		}()
	}
}

func (s *Server) tenants() *tenant.Set { return s.Feed.State().Image.Tenants() }

// newPartitions estimates how many partitions a request creates. A topic with the default number counts as one.
func newPartitions(image *metadata.Image, req kmsg.Request) (count int64) {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range r.Topics {
			if !r.ValidateOnly && image.TopicByName(t.Topic) == nil {
				count += max(int64(t.NumPartitions), int64(len(t.ReplicaAssignment)), 1)
			}
		}
	case *kmsg.CreatePartitionsRequest:
		for _, t := range r.Topics {
			if topic := image.TopicByName(t.Topic); topic != nil && !r.ValidateOnly {
				count += max(int64(t.Count)-int64(len(topic.Partitions)), 0)
			}
		}
	}
	return min(count, maxCountedPartitions)
}
