package report

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

const (
	// Gateways lists the registered gateways by name, with their load. It uses History. It needs Describe on the cluster, and is
	// refused to tenants.
	Gateways Kind[HistoryQuery, Gateway] = "gateways"
	// GatewayNames has one row for the operator of the cluster, and none for other clients, who know gateways only by their ids.
	GatewayNames Kind[Query, Names] = "gateway-names"
)

// A gateway closes the connections that others can take within SpreadTime after a POST to SpreadPath on its admin port.
const (
	SpreadPath = "/connections/spread"
	// SpreadTime is long enough that a client has replaced one connection before it loses the next.
	SpreadTime = 10 * time.Second
)

// The states of a Gateway.
const (
	GatewayRunning = "running"
	// GatewayStopping gets no new clients, and serves those that it has until they have moved.
	GatewayStopping = "stopping"
	// GatewaySilent has a session with the controller, but has not answered.
	GatewaySilent  = "unreachable"
	GatewayFenced  = "fenced"
	GatewayAvoided = "avoided"
)

// Gateway is a registered gateway.
type Gateway struct {
	ID int32 `json:"id"`
	// Name is that of Names.
	Name    string `json:"name"`
	Host    string `json:"host"`
	Zone    string `json:"zone"`
	Version string `json:"version"`
	State   string `json:"state"`
	// Address is the first one that it advertises.
	Address string `json:"address"`
	// Pool is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// GatewayLoad covers the last one or two SampleIntervals. It is nil if the gateway has not answered.
	*GatewayLoad
	// ListenerConnections divides Connections by listener. Only gateways tell each other.
	ListenerConnections map[string]int `json:"listener_connections,omitempty"`
	// History has each SampleInterval of the last HistoryLength, oldest first.
	History []GatewaySample `json:"history,omitempty"`
}

// GatewayLoad is what a gateway did in some time, and what it held at the end of it.
type GatewayLoad struct {
	Connections       int     `json:"connections"`
	BytesInPerSecond  float64 `json:"bytes_in_per_second"`
	BytesOutPerSecond float64 `json:"bytes_out_per_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	CPU
	// MemoryBytes is what the process holds for its heap and stacks. MemoryLimitBytes is 0 if that has no limit.
	MemoryBytes      int64 `json:"memory_bytes"`
	MemoryLimitBytes int64 `json:"memory_limit_bytes"`
	// The latencies of Produce requests are estimates from a histogram. They are 0 without such requests.
	ProduceP50Seconds float64 `json:"produce_p50_seconds,omitempty"`
	ProduceP99Seconds float64 `json:"produce_p99_seconds,omitempty"`
	// ErrorsPerSecond has the errors in responses by name, counted for each partition or other entry.
	ErrorsPerSecond map[string]float64 `json:"errors_per_second,omitempty"`
}

// GatewaySample is the load in the interval that ends at a time.
type GatewaySample struct {
	Time time.Time `json:"time"`
	GatewayLoad
}

// Names has what people call the gateways, by id.
type Names map[int32]string

// NamesOf names gateways after their hosts, which in Kubernetes are their pods. Those that share a host are "host/id".
func NamesOf(services []Service) Names {
	sharing := map[string]int{}
	names := Names{}
	for _, s := range services {
		if s.Kind == "gateway" && s.Host != "" {
			names[s.ID] = s.Host
			sharing[s.Host]++
		}
	}
	for id, host := range names {
		if sharing[host] > 1 {
			names[id] = fmt.Sprintf("%s/%d", host, id)
		}
	}
	return names
}

// GetNames asks a broker for the names. If it gives none, for whatever reason, the gateways are shown by their ids.
func GetNames(ctx context.Context, broker kmsg.Requestor) Names {
	result, err := GatewayNames.Get(ctx, broker, Query{})
	if err != nil || len(result.Rows) == 0 {
		return nil
	}
	return result.Rows[0]
}

// Of returns a gateway's name, or its id if it has none.
func (n Names) Of(id int32) string { return cmp.Or(n[id], strconv.Itoa(int(id))) }

// Show puts the name into a text that begins with a gateway, such as "gateway 7 is unreachable".
func (n Names) Show(text string) string {
	words := strings.SplitN(text, " ", 3)
	if len(words) < 2 || words[0] != "gateway" {
		return text
	}
	id, err := strconv.ParseInt(words[1], 10, 32)
	if err != nil {
		return text
	}
	words[1] = n.Of(int32(id))
	return strings.Join(words, " ")
}
