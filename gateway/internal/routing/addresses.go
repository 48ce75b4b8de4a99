// Package routing decides which nodes a client is shown, and at which gateways' addresses.
//
// It works from the metadata image alone and must never call another service.
package routing

import (
	"cmp"
	"strconv"
	"sync/atomic"

	"chancery.example/chancery.git/services/lib/metadata"
)

// Client identifies a client. The same client gets the same addresses from every gateway.
type Client struct {
	ID   string
	Host string
	// KeysByAddress is set for a client that takes two nodes with one address for the same node.
	KeysByAddress bool
	// ServerName, if set, replaces the host of every gateway.
	ServerName string
}

// Node is a storage node with the address at which the client reaches it.
type Node struct {
	ID     int32
	Host   string
	Port   int32
	Rack   *string
	Fenced bool

	ownPort bool
	// addressZone is the zone of the gateways at the address; empty if it is unknown or they are in several.
	addressZone string
}

// Address is the host and port that clients dial.
type Address struct {
	Host string
	Port int32
}

// Addresses assigns gateway addresses to storage nodes.
//
// Every gateway serves every node, so any mapping is correct. This one prefers the node's rack, spreads nodes and clients over
// the gateways, and changes little when a gateway joins or leaves.
type Addresses struct {
	own map[string]Address
	// omitted is this gateway's id while it has withdrawn.
	omitted atomic.Pointer[int32]
}

// NewAddresses takes this gateway's advertised addresses by listener name. They are used while no gateway is registered.
func NewAddresses(own map[string]Address) *Addresses { return &Addresses{own: own} }

// Omit leaves this gateway out, or stops doing so. A gateway that is cut off has an image in which it is not fenced yet.
func (a *Addresses) Omit(ownID int32, omit bool) {
	if omit {
		a.omitted.Store(&ownID)
	} else {
		a.omitted.Store(nil)
	}
}

// serves reports whether clients may be sent to a gateway.
func (a *Addresses) serves(gateway *metadata.Service) bool {
	omitted := a.omitted.Load()
	return !gateway.Fenced && (omitted == nil || *omitted != gateway.ID)
}

// candidate is a live gateway.
type candidate struct {
	service *metadata.Service // nil for this gateway while it is not registered
	address Address
	taken   int
}

// NodeEndpoint is the name of a gateway's endpoint that stands for one storage node (node.ports): clients who dial it mean
// that node.
func NodeEndpoint(listener string, node int32) string {
	return listener + "/" + strconv.Itoa(int(node))
}

// Nodes returns the storage nodes ordered by id, including fenced ones if asked.
func (a *Addresses) Nodes(img metadata.Reader, listener string, client Client, includeFenced bool) []Node {
	return assign(img, a.candidates(img, listener, client), listener, client, includeFenced)
}

func assign(img metadata.Reader, candidates []candidate, listener string, client Client, includeFenced bool) []Node {
	brokers := img.Brokers()
	nodes := make([]Node, 0, len(brokers))
	base := hashString(hashString(fnvOffset, client.ID), client.Host)
	for _, b := range brokers {
		if b.Fenced && !includeFenced {
			continue
		}
		n := Node{ID: b.ID, Rack: b.Rack, Fenced: b.Fenced}
		if c := choose(candidates, b, base); c != nil {
			address := c.addressFor(listener, b.ID)
			n.Host, n.Port, n.ownPort = cmp.Or(client.ServerName, address.Host), address.Port, address != c.address
			n.addressZone = zoneOfAddress(candidates, c.address)
			if !b.Fenced {
				c.taken++
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (a *Addresses) candidates(img metadata.Reader, listener string, client Client) []candidate {
	services := img.Services(metadata.Gateway)
	out := make([]candidate, 0, len(services)+1)
	for _, s := range services {
		if c, ok := candidateOf(s, listener, client); ok && a.serves(s) {
			out = append(out, c)
		}
	}
	if len(out) == 0 {
		if own, ok := a.own[listener]; ok {
			own.Host = cmp.Or(client.ServerName, own.Host)
			out = append(out, candidate{address: own})
		}
	}
	return nearClient(out, client)
}

func candidateOf(gateway *metadata.Service, listener string, client Client) (candidate, bool) {
	e, ok := gateway.Endpoint(listener)
	return candidate{service: gateway, address: Address{Host: cmp.Or(client.ServerName, e.Host), Port: int32(e.Port)}}, ok
}

// addressFor is the gateway's own address for a node where it has one, otherwise that of the listener.
func (c *candidate) addressFor(listener string, node int32) Address {
	if c.service != nil && len(c.service.Endpoints) > 1 {
		if e, ok := c.service.Endpoint(NodeEndpoint(listener, node)); ok {
			return Address{Host: e.Host, Port: int32(e.Port)}
		}
	}
	return c.address
}

func (c *candidate) id() int32 {
	if c.service == nil {
		return -1
	}
	return c.service.ID
}

func (c *candidate) sameRack(b *metadata.Broker) bool {
	return b.Rack != nil && c.service != nil && c.service.Rack != nil && *b.Rack == *c.service.Rack
}

// choose finds the gateway for a node: of the node's rack before others, then the one that has the fewest nodes so far,
// then by rendezvous hashing.
func choose(candidates []candidate, b *metadata.Broker, base uint64) *candidate {
	var best *candidate
	var bestRack bool
	var bestScore uint64
	for i := range candidates {
		c := &candidates[i]
		rack := c.sameRack(b)
		score := mix(base ^ uint64(uint32(b.ID))<<32 ^ uint64(uint32(c.id())))
		if best == nil || better(rack, bestRack, c.taken, best.taken, score, bestScore) {
			best, bestRack, bestScore = c, rack, score
		}
	}
	return best
}

func better(rack, bestRack bool, taken, bestTaken int, score, bestScore uint64) bool {
	if rack != bestRack {
		return rack
	}
	if taken != bestTaken {
		return taken < bestTaken
	}
	return score > bestScore
}

const (
	fnvOffset uint64 = 14695981039346656037
	fnvPrime  uint64 = 1099511628211
)

// hashString is FNV-1a with an end mark, so that two strings do not run into each other.
func hashString(h uint64, s string) uint64 {
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * fnvPrime
	}
	return (h ^ 0xff) * fnvPrime
}

// mix spreads the bits of a hash over all of it (the finalizer of SplitMix64).
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// Spread picks one of n things for a client, always the same one.
func Spread(client Client, n int) int {
	return int(mix(hashString(hashString(fnvOffset, client.ID), client.Host)) % uint64(n))
}

// Brokers returns the ids of the storage nodes that are not fenced, in order.
func Brokers(img metadata.Reader) []int32 {
	var ids []int32
	for _, b := range img.Brokers() {
		if !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}
