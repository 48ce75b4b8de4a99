package handler

import (
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/storagerpc"
)

// DescribeForTrace says what a request was and who sent it. Later requests may be running, so it reads only what the login fixed.
func (h *Handlers) DescribeForTrace(r *Request) trace.Request {
	img, c := h.Image(), r.Conn
	return trace.Request{API: h.byKey[r.Key].Name, ClusterID: img.ClusterID(), Arrived: r.Arrived, Attributes: []string{
		"messaging.system", "kafka", "messaging.client.id", r.clientID(), "client.address", strings.TrimPrefix(c.Host, "/"),
		"chancery.api.version", strconv.Itoa(int(r.Version)), "chancery.correlation.id", strconv.Itoa(int(r.CorrelationID)),
		"chancery.listener", c.Listener, "chancery.principal", c.Tenant.CutFromPrincipal(c.Principal), "chancery.tenant", c.tenantLabel(img),
	}}
}

// tenantLabel is the name of the connection's tenant, or its prefix once it is deleted.
func (c *Conn) tenantLabel(img metadata.Reader) string {
	if t := img.Tenants().Get(c.Tenant); t != nil {
		return t.Name
	}
	return string(c.Tenant)
}

// tracedAppend returns the callback of an append. For a traced request it first notes the slowest partition.
func (h *Handlers) tracedAppend(t *trace.Trace, node int32, req *storage.AppendRequest, done func(*storage.AppendResult)) func(*storage.AppendResult) {
	if t == nil {
		return done
	}
	req.Timed = true
	began := t.Now()
	return func(res *storage.AppendResult) {
		call, topicID := trace.Call{Service: trace.Storage, Node: node}, uuid.Zero
		for i := range res.Partitions {
			p := &res.Partitions[i]
			if p.Times.TotalUs() >= call.Append.TotalUs() {
				call.Append, call.Partition, topicID = p.Times, p.Partition, p.TopicID
			}
			if p.Error != errcode.None {
				call.Err = p.Error.Err()
			}
		}
		call.Topic = h.topicLabel(topicID)
		t.Add(began, call)
		done(res)
	}
}

// traceColdRead notes the read of a partition from the remote tier. Such a fetch has records, so it is no long poll.
func (f *fetching) traceColdRead(began time.Time, i int, got *storagerpc.TierRead, err error) {
	if f.r.Trace == nil {
		return
	}
	call := trace.Call{Service: trace.Tiering, Topic: f.places[i].topic.Name, Partition: f.reads[i].Partition, Err: err}
	if err == nil {
		call.Timing = got.Timing
	}
	f.r.Trace.Add(began, call)
	f.r.Trace.ExpectWait(0)
}

func (h *Handlers) topicLabel(id uuid.UUID) string {
	if t := h.Image().Topic(id); t != nil {
		return t.Name
	}
	return id.String()
}
