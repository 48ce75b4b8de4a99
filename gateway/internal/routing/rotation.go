package routing

import (
	"math"

	"chancery.example/chancery.git/services/lib/metadata"
)

// Rotation finds out which node one of Kafka's log directory tools means by a connection, when the address does not say.
//
// DescribeLogDirs and AlterReplicaLogDirs name no node, and the Java admin client does not send one in ApiVersions. However, it
// numbers the requests of all its connections with one counter, has one request in flight for each node, and refreshes its
// metadata until the node that it needs appears. So each refresh lists a single node, chosen by the correlation id. The client can
// then only switch connections right after a refresh, and the id of its next request reveals the node. Gateways share no state for
// this, so it works behind a load balancer. The tools take the full list of nodes from DescribeCluster.
//
// The zero value is a new connection.
type Rotation struct {
	// next is the correlation id that continues this connection's run of requests.
	next int32
	// refresh is the correlation id of the Metadata request that sent the client here; 0 on the bootstrap connection.
	refresh int32
}

// firstSASLCorrelationID starts the range that the Java client reserves for authentication, outside its counter.
const firstSASLCorrelationID = math.MaxInt32 - 7

// Rotates reports whether a client is shown one node at a time. Each step costs it retry.backoff.ms, so only the tools that need
// it are, from Kafka 2.8 on, when they began to use DescribeCluster.
func Rotates(software, version, clientID string) bool {
	return software == javaSoftware && (clientID == "log-dirs-tool" || clientID == "reassign-partitions-tool") && atLeast(version, 2, 8)
}

// Observe must see the correlation id of every request on the connection, in order.
func (r *Rotation) Observe(correlationID int32) {
	if correlationID >= firstSASLCorrelationID {
		return
	}
	if correlationID != r.next {
		r.refresh = correlationID - 1
	}
	r.next = correlationID + 1
}

// Node returns the node that the client means by this connection.
func (r *Rotation) Node(img metadata.Reader) (int32, bool) {
	if r.refresh <= 0 {
		return 0, false
	}
	return NodeInTurn(img, r.refresh)
}

// NodeInTurn returns the live node to list for the Metadata request with this correlation id. A fenced node passes its turn to the
// next one, so that fencing does not shift the turns of the others.
func NodeInTurn(img metadata.Reader, correlationID int32) (int32, bool) {
	brokers := img.Brokers()
	for i := range brokers {
		if b := brokers[(int(max(correlationID, 0))+i)%len(brokers)]; !b.Fenced {
			return b.ID, true
		}
	}
	return 0, false
}
