package report

import (
	"cmp"
	"time"
)

// The reports about clients cover all gateways, and use User, ClientID and By. They need Describe on the cluster.
const (
	// Connections lists the open connections.
	Connections Kind[ClientsQuery, Connection] = "connections"
	// Clients sums connections by identity, including those that closed within the last minute.
	Clients Kind[ClientsQuery, Client] = "clients"
)

// UnsupportedClients lists some of the clients that have lately sent a version of a request which is not served. Without Describe on the
// cluster, it has only those of the user who asks.
const UnsupportedClients Kind[Query, UnsupportedClient] = "unsupported-clients"

// UnsupportedWindow is how long such a client is listed.
const UnsupportedWindow = 5 * time.Minute

// UnsupportedClient is a client whose connections are closed for the version of a request.
type UnsupportedClient struct {
	Identity
	API        string `json:"api"`
	Version    int16  `json:"version"`
	MinVersion int16  `json:"min_version"`
	MaxVersion int16  `json:"max_version"`
}

// ExposedProducers lists the connected producers of librdkafka that add offsets to their transactions, which can hang unless they have
// metadata.recovery.strategy=none. No request shows whether they have. Without Describe on the cluster, it has only those of the user who asks.
const ExposedProducers Kind[Query, Identity] = "exposed-producers"

// CommandsSoftware is the name of the commands' software, and their client id unless the user sets another.
const CommandsSoftware = "chancery-cli"

// Order is what clients are sorted by, the largest first.
type Order string

// The orders; ByBytes is the default.
const (
	ByBytes    Order = "bytes"
	ByRequests Order = "requests"
	ByLatency  Order = "latency"
	// ByConnections is only for Clients.
	ByConnections Order = "connections"
)

// Compare is the order's comparison for sorting.
func (o Order) Compare(a, b Traffic) int {
	switch o {
	case ByRequests:
		return cmp.Compare(b.RequestsPerSecond, a.RequestsPerSecond)
	case ByLatency:
		return cmp.Compare(b.MeanLatencyMs, a.MeanLatencyMs)
	default:
		return cmp.Compare(b.BytesInPerSecond+b.BytesOutPerSecond, a.BytesInPerSecond+a.BytesOutPerSecond)
	}
}

// Identity is who is behind a connection.
type Identity struct {
	// Principal is like "User:alice", Host like "10.0.0.7".
	Principal       string `json:"principal"`
	ClientID        string `json:"client_id"`
	Host            string `json:"host"`
	SoftwareName    string `json:"software_name"`
	SoftwareVersion string `json:"software_version"`
}

// Traffic is the average over about the last minute.
type Traffic struct {
	// BytesInPerSecond is what the client sent.
	BytesInPerSecond  float64 `json:"bytes_in_per_second"`
	BytesOutPerSecond float64 `json:"bytes_out_per_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	// Latency runs from the complete request until its response is written. Long polls and rebalances count without their wait.
	MeanLatencyMs float64 `json:"mean_latency_ms"`
	MaxLatencyMs  float64 `json:"max_latency_ms"`
}

// Add merges the traffic of another connection.
func (t *Traffic) Add(o Traffic) {
	t.BytesInPerSecond += o.BytesInPerSecond
	t.BytesOutPerSecond += o.BytesOutPerSecond
	t.RequestsPerSecond += o.RequestsPerSecond
	if t.RequestsPerSecond > 0 {
		t.MeanLatencyMs += (o.MeanLatencyMs - t.MeanLatencyMs) * o.RequestsPerSecond / t.RequestsPerSecond
	}
	t.MaxLatencyMs = max(t.MaxLatencyMs, o.MaxLatencyMs)
}

// Connection is an open connection.
type Connection struct {
	Identity
	// Address is the client's host, with its port unless it came through the PROXY protocol.
	Address     string    `json:"address"`
	Gateway     int32     `json:"gateway"`
	Listener    string    `json:"listener"`
	Opened      time.Time `json:"opened"`
	IdleSeconds float64   `json:"idle_seconds"`
	// Throttled means that the connection is waiting for a quota.
	Throttled bool `json:"throttled,omitempty"`
	Traffic
}

// Client is all connections with the same identity.
type Client struct {
	Identity
	// Connections counts the open ones.
	Connections int `json:"connections"`
	Traffic
}
