package inbound

import (
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/services/quota/pacer"
)

const (
	// HandoverWait bounds the retries for one partition or shard while others on the connection could go on: if it has no leader,
	// or the client has a folded view. It covers an orderly change of leader. After it the client gets the error and retries itself.
	HandoverWait = 250 * time.Millisecond
	// LapseAfter is how long a request may wait for anything but a quota without a check that its client is still connected.
	LapseAfter = time.Second
	// MinLeaderRetry is the first pause between attempts, when the metadata does not change meanwhile.
	MinLeaderRetry = 20 * time.Millisecond
	// UnknownTopicGrace is how long a request waits for a topic that this gateway does not know: another one may have told the
	// client of it a moment ago.
	UnknownTopicGrace = 100 * time.Millisecond
)

// Gateway is what every handler needs to find a partition's node and to answer.
type Gateway struct {
	// Node is the gateway's configuration, which also supplies the defaults for topics and groups.
	Node *configdef.Node
	// Image is the newest metadata image that is known here.
	Image func() metadata.Reader
	// Await waits until the image is at least at an offset.
	Await func(ctx context.Context, offset int64) error
	// Storage finds the storage node of an id.
	Storage func(nodeID int32) (storage.Node, error)
	// Turns divides the nodes and the remote tier among tenants; it may be nil.
	Turns *fairqueue.Set
	// Pacer lets reads from the remote tier yield to producers.
	Pacer *pacer.Pacer
	// Load is told how long other services take; it may be nil.
	Load *load.Monitor
	// TopicUsage is told who uses which topic; it may be nil.
	TopicUsage *topicusage.Tracker
	// Addresses gives each node the address of a gateway.
	Addresses *routing.Addresses
	// Messages are the buffers of responses.
	Messages *wire.MessageCache
	Now      func() time.Time
	Logger   *slog.Logger
	Audit    *audit.Log
}

// NoteUse records that a request uses a topic, for which it is authorized.
func (g *Gateway) NoteUse(r *Request, topic uuid.UUID, kind topicusage.Kind) {
	g.TopicUsage.Note(&r.Conn.uses, topicusage.Client{Principal: r.Conn.Principal, ID: r.ClientIDString()}, topic, kind, r.Arrived)
}

// AwaitNewer waits until the image is beyond an offset, but not longer than the pause.
func (g *Gateway) AwaitNewer(ctx context.Context, offset int64, pause time.Duration) {
	pauseCtx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	if g.Await(pauseCtx, offset+1) != nil {
		<-pauseCtx.Done()
	}
}

// NodeConfig is the configuration that topics and groups build on: this gateway's settings, with the dynamic ones of all
// nodes and of the node that the client means.
func (g *Gateway) NodeConfig(img metadata.Reader, r *Request) *configdef.Node {
	if r.Conn.NodeID != UnknownNode {
		return metadata.BrokerConfigs(img, g.Node, r.Conn.NodeID)
	}
	return metadata.Configs(img, g.Node)
}

// Configs returns the settings in force.
func (g *Gateway) Configs() *configdef.Node { return metadata.Configs(g.Image(), g.Node) }

// RemoteFetchMaxWait bounds how long a fetch waits for the remote tier; it may be altered while the gateway runs.
func (g *Gateway) RemoteFetchMaxWait(r *Request) time.Duration {
	return configdef.RemoteFetchMaxWaitMs.Duration(g.NodeConfig(g.Image(), r))
}

// Client identifies the sender of a request for routing.
func (g *Gateway) Client(r *Request) routing.Client {
	keysByAddress := r.Conn.Workarounds.KeysByAddress(api.Lookup(r.Key).Flexible(r.Version))
	return routing.Client{
		ID: r.ClientIDString(), Host: r.Conn.Host, KeysByAddress: keysByAddress, ServerName: r.Conn.TenantHost, Tenant: r.Conn.Tenant, Local: r.Conn.Local,
	}
}

// View is the cluster as the sender of a request is shown it.
func (g *Gateway) View(img metadata.Reader, r *Request) routing.View {
	return g.Addresses.View(img, r.Conn.Listener, g.Client(r))
}

// Folded reports whether the sender of a request reaches several nodes through its one connection.
func (g *Gateway) Folded(img metadata.Reader, r *Request) bool {
	return r.Conn.NodeID == UnknownNode && g.Client(r).KeysByAddress && g.View(img, r).Folded()
}

// NewMessage begins the response to a request.
func (g *Gateway) NewMessage(r *Request) *wire.Message {
	return g.Messages.New(r.CorrelationID, api.Lookup(r.Key).FlexibleResponseHeader(r.Version))
}

// AppendNodeEndpoints ends a flexible response: with the addresses of leaders that it names, where the version has them.
func (g *Gateway) AppendNodeEndpoints(b []byte, r *Request, leaders []int32, has bool) []byte {
	var nodes []routing.Node
	if has && len(leaders) > 0 {
		nodes = slices.Clone(g.View(g.Image(), r).Nodes)
		nodes = slices.DeleteFunc(nodes, func(n routing.Node) bool { return !slices.Contains(leaders, n.ID) })
	}
	if len(nodes) == 0 {
		return append(b, 0)
	}
	body := AppendNodes(nil, nodes)
	b = append(b, 1, 0)
	b = binary.AppendUvarint(b, uint64(len(body)))
	return append(b, body...)
}

// AppendNodes appends the addresses of nodes to a flexible response.
func AppendNodes(b []byte, nodes []routing.Node) []byte {
	b = wire.AppendCount(b, len(nodes), true)
	for _, n := range nodes {
		b = wire.AppendInt32(b, n.ID)
		b = wire.AppendString(b, n.Host, true)
		b = wire.AppendInt32(b, n.Port)
		b = wire.AppendNullableString(b, n.Rack, true)
		b = append(b, 0)
	}
	return b
}

// AppendCurrentLeader appends the tagged field with the leader of a partition.
func AppendCurrentLeader(b []byte, tag uint64, l storage.CurrentLeader) []byte {
	b = binary.AppendUvarint(b, tag)
	b = append(b, 9)
	b = wire.AppendInt32(b, l.ID)
	b = wire.AppendInt32(b, l.Epoch)
	return append(b, 0)
}

// PartitionOf finds a partition by the topic's id, or by its name when the id is zero, and the topic itself.
func PartitionOf(img metadata.Reader, id uuid.UUID, name string, partition int32) (*metadata.Topic, *metadata.Partition) {
	var t *metadata.Topic
	if id.IsZero() {
		t = img.TopicByName(name)
	} else {
		t = img.Topic(id)
	}
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return t, nil
	}
	return t, t.Partitions[partition]
}

// ByName translates UNKNOWN_TOPIC_ID for a client that asked by name. Nodes are always asked by id.
func ByName(code errcode.Code) errcode.Code {
	if code == errcode.UnknownTopicId {
		return errcode.UnknownTopicOrPartition
	}
	return code
}
