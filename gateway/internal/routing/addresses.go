// Package routing decides which nodes a client is shown, and at which gateways' addresses.
//
// It works from the metadata image alone and must never call another service.
package routing

import (
	"cmp"
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Client identifies a client. The same client gets the same addresses from every gateway.
type Client struct {
	ID   string
	Host string
	// KeysByAddress is set for a client that takes two nodes with one address for the same node.
	KeysByAddress bool
	// ServerName, if set, replaces the host of every gateway.
	ServerName string
	Tenant     tenant.Prefix
	// Local is set for a client in the gateway's own process.
	Local bool
}

// Node is a storage node with the address at which the client reaches it.
type Node struct {
	ID     int32
	Host   string
	Port   int32
	Rack   *string
	Fenced bool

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
	own  map[string]metadata.Listener
	pool nodepool.Name
	// omitted is this gateway's id while it has withdrawn.
	omitted atomic.Pointer[int32]
}

// NewAddresses takes this gateway's listeners by name. They are used while no gateway of its pool is registered.
func NewAddresses(own map[string]metadata.Listener, pool nodepool.Name) *Addresses {
	return &Addresses{own: own, pool: pool}
}

// Omit leaves this gateway out where there are others, or stops doing so.
// A gateway that is cut off has an image in which it is not fenced yet.
func (a *Addresses) Omit(ownID int32, omit bool) {
	if omit {
		a.omitted.Store(&ownID)
	} else {
		a.omitted.Store(nil)
	}
}

func (a *Addresses) omits(gateway *metadata.Service) bool {
	omitted := a.omitted.Load()
	return omitted != nil && *omitted == gateway.ID
}

// Nodes returns the storage nodes ordered by id, including fenced ones if asked.
func (a *Addresses) Nodes(img metadata.Reader, listener string, client Client, includeFenced bool) []Node {
	if a.isUnserved(img, listener, client) {
		return nil
	}
	return assign(img, a.candidates(img, listener, client), client, includeFenced)
}

func assign(img metadata.Reader, candidates []candidate, client Client, includeFenced bool) []Node {
	brokers := img.Brokers()
	nodes := make([]Node, 0, len(brokers))
	base := hashString(hashString(fnvOffset, client.ID), client.Host)
	add := func(b *metadata.Broker) {
		if b.Fenced && !includeFenced {
			return
		}
		n := Node{ID: b.ID, Rack: b.Rack, Fenced: b.Fenced}
		if c := choose(candidates, b, base); c != nil {
			address := c.addressOf(img, b.ID)
			n.Host = address.Host
			n.Port = address.Port
			n.addressZone = zoneOfAddress(candidates, c.address)
			if !b.Fenced {
				c.taken++
			}
		}
		nodes = append(nodes, n)
	}
	// The nodes of the client's pool come first, so they are spread evenly, and keep their addresses whatever happens to the others.
	pool := img.Tenants().Pools(client.Tenant).Storage
	for _, isOwn := range []bool{true, false} {
		for _, b := range brokers {
			if (b.Pool == pool) == isOwn {
				add(b)
			}
		}
	}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return nodes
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
			best = c
			bestRack = rack
			bestScore = score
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
