package routing

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file has the workarounds for storage nodes that share a listener's address: folding, rotation and merged answers. None of them
// applies to a node that has an address of its own.

// sharing returns the nodes, fenced ones included, that some gateway serves at the listener's own address.
func sharing(img metadata.Reader, gateways []candidate) (nodes []*metadata.Broker) {
	for _, b := range img.Brokers() {
		if slices.ContainsFunc(gateways, func(g candidate) bool { return g.addressOf(img, b.ID) == g.address }) {
			nodes = append(nodes, b)
		}
	}
	return nodes
}

// Sharing returns the ids of the live nodes that have no address of their own on a listener.
func (a *Addresses) Sharing(img metadata.Reader, listener string) []int32 {
	return liveIDs(sharing(img, a.candidates(img, listener, Client{Local: true})))
}

func liveIDs(nodes []*metadata.Broker) (ids []int32) {
	for _, b := range nodes {
		if !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// fold replaces the nodes that share addresses by one node for each address, which stands in for the others as leader and
// coordinator. It does so even while there are enough gateways for every node to have its own, since clients that key by address also
// lose track when an address passes from one node to another.
func (v *View) fold(gateways []candidate, client Client) {
	shared := sharing(v.img, gateways)
	live := liveIDs(shared)
	if len(live) == 0 {
		return
	}
	v.standIns = standIns(shared, gateways, client)
	v.Nodes = slices.DeleteFunc(v.Nodes, func(n Node) bool { return slices.Contains(live, n.ID) })
	v.Nodes = append(v.Nodes, v.standIns...)
	slices.SortFunc(v.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
}

// standIns gives each address the id of a storage node. The id depends only on the address, the client id and the registered nodes,
// fenced ones included, so it survives restarts of nodes and gateways. Of several addresses that get the same id, one is used.
//
// An address gets a node of its gateways' zone. A cluster's only address does not: its gateways come and go in all zones.
func standIns(brokers []*metadata.Broker, gateways []candidate, client Client) []Node {
	seed := func(c candidate) uint64 {
		return mix(hashString(hashString(fnvOffset, client.ID), c.address.Host) ^ uint64(c.address.Port))
	}
	slices.SortFunc(gateways, func(a, b candidate) int {
		return cmp.Compare(mix(hashString(seed(a), client.Host)), mix(hashString(seed(b), client.Host)))
	})
	var nodes []Node
	several := slices.ContainsFunc(gateways, func(g candidate) bool { return g.address != gateways[0].address })
	for _, g := range gateways {
		s := seed(g)
		zone := ""
		if several {
			zone = zoneOfAddress(gateways, g.address)
		}
		b := slices.MaxFunc(nodesOfZone(brokers, zone), func(a, b *metadata.Broker) int { return cmp.Compare(mix(s^uint64(a.ID)), mix(s^uint64(b.ID))) })
		if i, taken := find(nodes, b.ID); !taken {
			nodes = slices.Insert(nodes, i, Node{ID: b.ID, Host: g.address.Host, Port: g.address.Port, Rack: b.Rack, addressZone: zone})
		}
	}
	return nodes
}

// standInFor picks the stand-in for a live node that is not shown, in its zone if there is one.
func (v View) standInFor(b *metadata.Broker) Node {
	nodes := v.standIns
	near := func(n Node) bool { return n.addressZone != "" && n.addressZone == b.Zone() }
	if slices.ContainsFunc(nodes, near) {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !near(n) })
	}
	return nodes[int(b.ID)%len(nodes)]
}

// Workarounds is what they know of one connection. The zero value is a new connection. Only requests that run alone may use the
// methods that change it; Effect may be called at any time.
type Workarounds struct {
	named, keysByAddress, canRotate bool
	// next is the correlation id that continues this connection's run of requests.
	next int32
	// refresh is the correlation id of the Metadata request that sent the client here; 0 on the bootstrap connection.
	refresh int32
	effect  atomic.Pointer[report.AddressEffect]
}

// Introduce takes the software that a client names in ApiVersions.
//
// KafkaJS sends no name and wrappers of librdkafka choose their own, so all software is suspect unless it is known to be safe. None
// that keys by address is recent enough to send version 4.
func (w *Workarounds) Introduce(requestVersion int16, name, version string) {
	safe := slices.Contains([]string{javaSoftware, "kgo", "sarama", "kafka-python"}, name)
	if library, ok := librdkafkaVersion(name, version); ok {
		safe = atLeast(library, 2, 10)
	}
	w.named = true
	w.keysByAddress = !safe && requestVersion < 4
	w.canRotate = name == javaSoftware && atLeast(version, 2, 8)
}

// KeysByAddress reports whether the client may take two nodes with one address for the same node. KafkaJS then drops records without
// an error, and librdkafka before 2.10 stops reading partitions.
func (w *Workarounds) KeysByAddress(flexibleRequest bool) bool {
	if !w.named {
		// Software names and flexible versions both date from Kafka 2.4; the nameless clients at risk are older.
		return !flexibleRequest
	}
	return w.keysByAddress
}

// Effect returns how the client's view has differed from that of Kafka; empty if it has not.
func (w *Workarounds) Effect() report.AddressEffect {
	if effect := w.effect.Load(); effect != nil {
		return *effect
	}
	return ""
}

// Shown notes the view that a Metadata response gives the client.
func (w *Workarounds) Shown(v View) {
	if v.Folded() && len(v.Nodes) < len(liveIDs(v.img.Brokers())) {
		w.effect.Store(new(report.FewerBrokers))
	}
}

// Meant returns the nodes that a client means by a request about "this broker" on the listener's own address, given those that share
// it. Without any, it is only a bootstrap address, and means all.
func (w *Workarounds) Meant(img metadata.Reader, sharing []int32, clientID string) []int32 {
	switch {
	case len(sharing) == 0:
		return liveIDs(img.Brokers())
	case len(sharing) == 1:
		return sharing
	case w.rotates(clientID) && w.refresh > 0:
		return []int32{nodeInTurn(img, w.refresh)}
	}
	w.effect.Store(new(report.MergedAnswers))
	return sharing
}

// Rotate returns the nodes to list in a Metadata response without topics. Kafka's log directory tools get one at a time.
//
// DescribeLogDirs and AlterReplicaLogDirs name no node, and the Java admin client does not send one in ApiVersions. However, it
// numbers the requests of all its connections with one counter, has one request in flight for each node, and refreshes its
// metadata until the node that it needs appears. So each refresh lists a single node, chosen by the correlation id. The client can
// then only switch connections right after a refresh, and the id of its next request reveals the node. Gateways share no state for
// this, so it works behind a load balancer. The tools take the full list of nodes from DescribeCluster.
func (w *Workarounds) Rotate(v View, sharing []int32, clientID string, correlationID int32) []Node {
	if len(sharing) < 2 || !w.rotates(clientID) {
		return v.Nodes
	}
	id := nodeInTurn(v.img, correlationID)
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(n Node) bool { return n.ID != id })
}

// rotates is true only for the tools that need it, because each step costs them retry.backoff.ms. They use DescribeCluster from
// Kafka 2.8 on.
func (w *Workarounds) rotates(clientID string) bool {
	return w.canRotate && (clientID == "log-dirs-tool" || clientID == "reassign-partitions-tool")
}

// firstSASLCorrelationID starts the range that the Java client reserves for authentication, outside its counter.
const firstSASLCorrelationID = math.MaxInt32 - 7

// Observe must see the correlation id of every request on the connection, in order.
func (w *Workarounds) Observe(correlationID int32) {
	if correlationID >= firstSASLCorrelationID {
		return
	}
	if correlationID != w.next {
		w.refresh = correlationID - 1
	}
	w.next = correlationID + 1
}

// nodeInTurn returns the live node to list for the Metadata request with this correlation id, or -1. A fenced node passes its turn
// to the next one, so that fencing does not shift the turns of the others.
func nodeInTurn(img metadata.Reader, correlationID int32) int32 {
	brokers := img.Brokers()
	for i := range brokers {
		if b := brokers[(int(max(correlationID, 0))+i)%len(brokers)]; !b.Fenced {
			return b.ID
		}
	}
	return -1
}
