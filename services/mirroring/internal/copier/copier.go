// Package copier fetches the batches of mirror topics from their sources, and appends them to the local leaders.
//
// Each link has one goroutine that owns its partitions. Everything that waits runs elsewhere and posts its result there, so that no partition,
// leader or broker delays another. The copier must never skip a record that the source has, or drop history that only this cluster is meant to
// keep: it stops the partition instead.
//
// A "broker" is always a partition's leader at the source, and a "leader" its leader in this cluster. Start at step in link.go, which is the
// loop, and at advance in partition.go, which picks a partition's next action. A partition goes through these steps:
//   - describe (leader.go) asks the leader where the local log ends, and route (routing.go) finds the broker.
//   - examine (examine.go) compares the two logs if that position is in doubt.
//   - fetch (broker.go) reads batches, take (leader.go) queues them, and append sends them to the leader.
package copier

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// connection leads to a source, or to one of its brokers.
type connection interface {
	kmsg.Requestor
	Close()
}

// Copier copies the partitions that an instance owns.
type Copier struct {
	cluster *local.Cluster
	codecs  *recordbatch.Codecs
	memory  *memory
	// sessions are those of the comparisons.
	sessions source.Sessions
	// open connects to the broker at an address, or without one to any.
	open func(link *mirror.Link, address string) (connection, error)

	// audits has a token for each comparison of keys that is running.
	audits chan struct{}
	// images has the newest image that Run has not seen.
	images chan *metadata.Image

	mu    sync.Mutex
	links map[string]*link
}

// New creates a copier that follows the cluster's metadata.
func New(cluster *local.Cluster) *Copier {
	c := &Copier{cluster: cluster, codecs: recordbatch.NewCodecs(), images: make(chan *metadata.Image, 1), links: map[string]*link{}}
	c.open = c.dial
	c.memory = &memory{totalBytes: configdef.MirroringMemoryBytes.Of(cluster.Node), loans: map[*link]loan{}}
	c.audits = make(chan struct{}, maxAudits)
	cluster.Metadata.Subscribe(metadata.PublisherFunc(func(_ context.Context, _ *metadata.Delta, image *metadata.Image) {
		select {
		case <-c.images:
		default:
		}
		c.images <- image
	}))
	return c
}

func (c *Copier) dial(link *mirror.Link, address string) (connection, error) {
	dir := configdef.MirroringCredentialsDir.Of(c.cluster.Node)
	if address != "" {
		return source.OpenBroker(dir, link, address)
	}
	id := link.ClientID()
	if zone := configdef.BrokerRack.Of(c.cluster.Node); zone != "" {
		id += ",zone=" + zone // Chancery then names the gateways of that zone, which read from its replicas.
	}
	return source.Open(dir, link, kgo.ClientID(id))
}

// Run copies until the context ends.
func (c *Copier) Run(ctx context.Context) {
	defer c.sessions.Close()
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case image := <-c.images:
			c.assign(ctx, image, &running)
		}
	}
}

// assign starts and ends the goroutines of links, and gives each the image.
func (c *Copier) assign(ctx context.Context, image *metadata.Image, running *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, l := range c.links {
		if image.Mirrors().Link(name) == nil {
			l.cancel()
			delete(c.links, name)
		}
	}
	for _, settings := range metadata.ActiveLinks(image) {
		l := c.links[settings.Name]
		if l == nil {
			l = newLink(ctx, c, settings)
			c.links[settings.Name] = l
			running.Go(l.run)
		}
		l.newest.Store(image)
		l.wake()
	}
}

func (c *Copier) running() []*link {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.links))
}
