// Package inbound has what all handlers share: a client's request, its connection, and the gateway that it has reached. It must
// never import a handler.
package inbound

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// UnknownNode is the node of a connection whose client has not said which node it means.
const UnknownNode int32 = -1

// Conn is the state of a client connection. Only requests that run alone on the connection may change it.
type Conn struct {
	// Local means that the console has opened it.
	Local bool
	// Listener is the name of the listener that the client came in on.
	Listener string
	// ForTenants means that the listener serves only tenants. Unlike the tenant, that is known before the login.
	ForTenants bool
	// Encrypted means that the client has connected with TLS.
	Encrypted bool
	// ServerName is the name that the client has asked for with TLS, if any.
	ServerName string
	// Host is the client's address as Kafka shows it: "/127.0.0.1".
	Host string
	// SourcePort is the client's port; 0 behind the PROXY protocol.
	SourcePort uint16
	// Principal is who the client is: "User:alice".
	Principal string
	// Groups are those of the latest login.
	Groups principal.Groups
	// Tenant is the prefix of the client's tenant, empty for none. The name in Principal begins with it.
	Tenant tenant.Prefix
	// TenantHost, if set, is advertised for every node, so that the client's next connection selects the same tenant.
	TenantHost string
	// Tally is the tenant's usage; nil without a tenant.
	Tally *tenantusage.Tally
	// TokenRequests means that the client may manage delegation tokens: it has authenticated, and not with a token.
	TokenRequests bool
	// NodeID is the node that the client thinks it is connected to, from its address or ApiVersions (KIP-1242); otherwise UnknownNode.
	NodeID          int32
	SoftwareName    string
	SoftwareVersion string
	// Workarounds apply where storage nodes share the listener's address.
	Workarounds routing.Workarounds
	Departures  routing.Departures
	// Memory limits the size of fetch responses.
	Memory *memory.Account
	// Gone reports whether the connection has been closed by either side. It costs a system call.
	Gone func() bool
	// Evicted, if set, is done shortly before a gateway that has withdrawn aborts the connection. A request that waits for a coordinator
	// must fail then, because only an error makes some clients look for their coordinator again.
	Evicted   context.Context
	Shares    sharesession.Conn
	Telemetry clientmetrics.Conn
	Commits   audit.Commits
	// uses has its own lock, so any request may change it.
	uses topicusage.Conn
}

// Owner names who shares a limit with the client: its tenant, or else its principal.
func (c *Conn) Owner() string { return cmp.Or(string(c.Tenant), c.Principal) }

// Sees reports whether a topic, which may be nil, exists for the client.
func (c *Conn) Sees(t *metadata.Topic) bool { return t != nil && c.Tenant.Owns(t.Name) }

// Request is one request of a client.
type Request struct {
	Key           int16
	Version       int16
	CorrelationID int32
	// ClientID is nil when the header had null.
	ClientID *string
	Conn     *Conn
	// Index is the position in the batch.
	Index int
	// Number counts the connection's requests from 1. Answered is the Number of the last one whose response could have reached the client
	// when this one was read.
	Number, Answered uint64
	// Access builds the ACL checks that only a handler can make; it is nil without an authorizer.
	Access *authorizer.Access
	// Audit is set if the request is a change.
	Audit *audit.Pending
	// Arrived is when the frame was complete.
	Arrived time.Time
	// SizeBytes is the size of header and body.
	SizeBytes int
	// Body is the request without its header. It may be retained, except for Produce, where it is a slice of Frame.
	Body []byte
	// Frame and BodyAt are set for Produce: a reference to the buffer of the batch, valid until the answer or DropFrame, and where
	// the body begins in it.
	Frame  mem.Buffer
	BodyAt int
	// Lease says for what the request may keep its frame.
	Lease *memory.Lease
	// Waited is the part of the time that the request spent waiting for others: for data, acknowledgements, a rebalance.
	// Handlers add to it; it does not count as request time.
	Waited time.Duration
	// Quota is the account that the request is charged to; nil before the login.
	Quota *throttle.Account
	// OverQuota means that a quota does not let the request write or read records. The server or the handler may set it.
	OverQuota bool
	// Trace notes the calls to other services; nil if tracing is off.
	Trace *trace.Trace
	// Memory is charged for the work on the request's batch; see handler/budget.go.
	Memory *memory.Work
	// Records is charged for what a fetch reads.
	Records *memory.Records
	// Response and Err are the outcome. Both are nil if there is no response; an error closes the connection.
	Response *wire.Message
	Err      error
	// Faultless means that Response has no error code, which spares the metrics the search for one.
	Faultless bool
	// CloseReason, if set, is why the connection is closed once Response has been sent.
	CloseReason error

	// Ctx ends the waits for memory.
	Ctx context.Context
	// AdmittedBody is the body as the client sent it, once there is the memory to decode it.
	AdmittedBody []byte
	// BuiltBytes is what the entries of the response take so far.
	BuiltBytes int64
	// Edits are applied to the response, last first.
	Edits []func(*wire.Message) error
	// Timed means that the request counts towards request_percentage.
	Timed bool
}

// DropFrame gives up the bytes of a Produce request. Their memory is free once the appends have let go of them too.
func (r *Request) DropFrame() {
	if r.Frame != nil {
		r.Frame.Free()
		r.Frame = nil
		r.Body = nil
		r.AdmittedBody = nil
	}
}

// ClientIDString is the client id as a string; null becomes empty.
func (r *Request) ClientIDString() string {
	if r.ClientID == nil {
		return ""
	}
	return *r.ClientID
}

// Sender is the client as ACLs and the audit log see it.
func (r *Request) Sender() audit.Client {
	return audit.Client{Principal: r.Conn.Principal, Host: r.Conn.Host, ID: r.ClientIDString(), Listener: r.Conn.Listener}
}

// ResponseBodyAt is where the body begins in the response: after the length, the correlation id and any tagged fields.
func (r *Request) ResponseBodyAt() int {
	const lengthAndID = 8
	if api.Lookup(r.Key).FlexibleResponseHeader(r.Version) {
		return lengthAndID + 1
	}
	return lengthAndID
}

const (
	// polledPartitionBytes is what a fetch builds for one partition, here and in the call to its node.
	polledPartitionBytes = 640
	// maxWidePoll bounds the wait for records of a request for which others may be waiting.
	maxWidePoll = 50 * time.Millisecond
)

// ChargePoll charges the partitions that a session adds to a fetch, and returns how much of its wait the fetch may have.
func (r *Request) ChargePoll(partitions int, wait time.Duration) (time.Duration, error) {
	err := r.Memory.Reach(r.Ctx, int64(partitions)*polledPartitionBytes)
	if r.Memory.Wide() {
		wait = min(wait, maxWidePoll)
	}
	return wait, err
}

// Done takes requests that have their Response or Err. It may be called from any goroutine, and does not keep the slice.
type Done func(answered []*Request)

// FailAll fails a request and those behind it. The error closes the connection, so they could never be acknowledged.
func FailAll(rs []*Request, err error, done Done) {
	for _, r := range rs {
		r.Err = err
	}
	done(rs)
}
