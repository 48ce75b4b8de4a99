// Package storageclient resolves a node id to a storage node: the node itself if it is in this process, otherwise an RPC
// client.
//
// It owns those clients, and replaces or closes one when its node restarts, moves or is unregistered. Requests to a node are
// aborted when it is fenced or the path to it is down, since it may never respond and its partitions have new leaders. It must
// never choose a node: the metadata image names the leaders.
package storageclient

import (
	"errors"
	"fmt"
	"sync"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/transport"
)

// RemoteNode is a node that is reached over the network.
type RemoteNode interface {
	storage.Node
	// Close breaks the connections; what is in progress fails.
	Close() error
}

// Config configures Nodes.
type Config struct {
	// Self is the member that calls.
	Self metadata.Member
	// Image returns the newest metadata image.
	Image func() metadata.Reader
	// Connect creates a client for a node's address; it does not wait for a connection.
	Connect func(id int32, address string) (RemoteNode, error)
	// CrossZone counts the records that go to and come from nodes in other zones.
	CrossZone *crosszone.Meter
}

// Nodes is the storage nodes of the cluster. It is safe for concurrent use.
type Nodes struct {
	config Config

	mu     sync.RWMutex
	closed bool
	local  map[int32]storage.Node
	remote map[int32]remote
}

// remote is the client for one incarnation of a node at one address.
type remote struct {
	node RemoteNode
	// counted is what callers get: the node, with a count of the bytes if it is in another zone.
	counted storage.Node
	zone    string
	address endpoint
	epoch   int64
	// lost records whether the node was fenced, or the path to it down, when last checked.
	lost bool
}

type endpoint struct {
	host string
	port uint16
}

// New creates an empty pool.
func New(c Config) *Nodes {
	return &Nodes{config: c, local: map[int32]storage.Node{}, remote: map[int32]remote{}}
}

// AddLocal registers a node that runs in this process.
func (p *Nodes) AddLocal(id int32, node storage.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.local[id] = node
}

// Node returns the node with an id, or BrokerNotAvailable if it is not registered. Callers must not cache the result.
func (p *Nodes) Node(id int32) (storage.Node, error) {
	p.mu.RLock()
	local := p.local[id]
	known := p.remote[id]
	p.mu.RUnlock()
	if local != nil {
		return local, nil
	}
	at, err := p.locate(p.config.Image(), id)
	if err != nil {
		return nil, err
	}
	if known.node != nil && known.epoch == at.epoch && known.address == at.address {
		return known.counted, nil
	}
	return p.replace(id, at)
}

// locate returns a node's address and state without creating a client.
func (p *Nodes) locate(image metadata.Reader, id int32) (remote, error) {
	broker := image.Broker(id)
	if broker == nil {
		return remote{}, errcode.BrokerNotAvailable.Wrap(fmt.Errorf("storage node %d is not registered", id))
	}
	at, ok := broker.Endpoint(metadata.GRPCEndpoint)
	if !ok {
		return remote{}, errcode.BrokerNotAvailable.Wrap(fmt.Errorf("storage node %d has no endpoint for other services", id))
	}
	down := image.Reachability().States[metadata.Path{Caller: p.config.Self, Callee: metadata.StorageNode(id)}] == metadata.PathDown
	return remote{address: endpoint{at.Host, at.Port}, epoch: broker.Epoch, zone: broker.Zone(), lost: broker.Fenced || down}, nil
}

// replace connects to an incarnation of a node, unless another caller already has.
func (p *Nodes) replace(id int32, at remote) (storage.Node, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errcode.BrokerNotAvailable.Wrap(errors.New("storage client is closed"))
	}
	old := p.remote[id]
	if old.node != nil && (old.epoch > at.epoch || old.epoch == at.epoch && old.address == at.address) {
		return old.counted, nil
	}
	node, err := p.config.Connect(id, transport.JoinAddress(at.address.host, at.address.port))
	if err != nil {
		return nil, fmt.Errorf("storage node %d: %w", id, err)
	}
	at.node = node
	at.counted = p.config.CrossZone.Node(node, at.zone)
	p.remote[id] = at
	if old.node != nil {
		closeLater(old.node)
	}
	return at.counted, nil
}

// Update closes the clients of nodes that were unregistered, have moved or restarted, or were just lost.
func (p *Nodes) Update(image metadata.Reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, r := range p.remote {
		if r.epoch > image.Offset() {
			continue // this client was created from a newer image: an epoch is the offset of its registration
		}
		at, err := p.locate(image, id)
		if err != nil || at.address != r.address || at.epoch != r.epoch || at.lost && !r.lost {
			delete(p.remote, id)
			closeLater(r.node)
			continue
		}
		r.lost = at.lost
		p.remote[id] = r
	}
}

// Close closes every client.
func (p *Nodes) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for _, r := range p.remote {
		errs = append(errs, r.node.Close())
	}
	clear(p.remote)
	return errors.Join(errs...)
}

// closeLater closes a client asynchronously: closing fails its in-flight requests, whose callbacks may re-enter the pool.
func closeLater(node RemoteNode) {
	go func() { _ = node.Close() }()
}
