package source

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
)

// Broker is one broker of a source. It returns no answer from a new connection before it has seen the link's cluster id at the
// address, because a cutover gives the address to a cluster with the same topic ids. It obeys throttle times, and is safe for
// concurrent use. Its fetches are answered one after the other.
type Broker struct {
	link   *mirror.Link
	client *kgo.Client
	// dialled counts the connections, and checked those that were there at the last check.
	dialled, checked atomic.Int64
}

// OpenBroker connects when it is used.
func OpenBroker(dir string, link *mirror.Link, address string) (b *Broker, err error) {
	b = &Broker{link: link}
	b.client, err = Open(dir, link, kgo.SeedBrokers(address), kgo.WithHooks(b), kgo.BrokerMaxReadBytes(maxResponseBytes), kgo.RequestTimeoutOverhead(responseTimeout))
	return b, err
}

const (
	// maxResponseBytes leaves room for a batch of any size that a producer can send.
	maxResponseBytes = 1 << 30
	// responseTimeout covers the reading of a whole fetch over a slow network.
	responseTimeout = 30 * time.Second
)

// Address returns where a broker of a Metadata response is dialled.
func Address(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (b *Broker) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	b.dialled.Add(1)
}

// Request implements kmsg.Requestor.
func (b *Broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	seed := b.client.SeedBrokers()[0]
	resp, err := seed.Request(ctx, req)
	if dialled := b.dialled.Load(); err == nil && dialled != b.checked.Load() {
		if _, err := Metadata(ctx, seed, b.link, MetadataRequest()); err != nil {
			return nil, err
		}
		b.checked.Store(dialled)
	}
	return resp, err
}

// Close ends the connections, and the requests on them.
func (b *Broker) Close() { b.client.Close() }

// MetadataRequest asks for the brokers and the given topics, and creates none.
func MetadataRequest(topics ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	return req
}

// LeaderEpoch returns the epoch by which a request to a partition's leader can be fenced, or -1. Brokers before Metadata v9 may
// report a stale one during a reassignment, with which every request would fail.
func LeaderEpoch(resp *kmsg.MetadataResponse, p *kmsg.MetadataResponseTopicPartition) int32 {
	if resp.Version < 9 {
		return -1
	}
	return p.LeaderEpoch
}
