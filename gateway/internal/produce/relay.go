package produce

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// Traffic between zones costs money, which the relay saves by sending records through the object store. The batches of a topic with
// relay.enable first go to a tiering instance in the gateway's zone, which stores them in an object and has the replicas' zones load it.
// Their requests then take the usual way, with a reference for each batch, which says where it is in the object. A node resolves a
// reference by getting the bytes in its own zone. After any failure the requests take the usual way without references.

// Relay is the way to the relay; *tieringclient.Relay is one.
type Relay interface {
	// Serves reports whether a zone has a tiering instance that relays.
	Serves(image metadata.Reader, zone string) bool
	// Upload takes ownership of the payload.
	Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error)
}

// relayGrace is how much longer than relay.timeout.ms the gateway waits, so that it hears from an instance whose store is slow.
const relayGrace = 250 * time.Millisecond

// relayOutcome says what became of a batch of a relayed topic.
type relayOutcome int8

const (
	relayStored relayOutcome = iota
	relayLowTraffic
	relayNoMemory
	relayStoreFailed
	relayUnavailable
	relayUnfit
	relayOutcomes
)

func (o relayOutcome) String() string {
	return [relayOutcomes]string{"stored", "low_traffic", "no_memory", "store_failed", "unavailable", "unfit"}[o]
}

// relaying is the gateway's state for the relay.
type relaying struct {
	// unresolving are the leaders that could not resolve a reference.
	unresolving ratelimit.Pauses[int32]
	bytes       [relayOutcomes]atomic.Int64
	resentBytes atomic.Int64
}

// CollectRelay reports the relay's metrics.
func (h *Handler) CollectRelay(to *telemetry.Scrape) {
	if h.relay == nil {
		return
	}
	for outcome := range relayOutcomes {
		to.Counter("chancery_gateway_relay_bytes_total", "Bytes for relayed topics with a replica in another zone. Unless the outcome is stored, they were sent directly.",
			h.relaying.bytes[outcome].Load(), "outcome", outcome.String())
	}
	to.Counter("chancery_gateway_relay_resent_bytes_total", "Bytes that were sent again because a leader could not resolve a reference.", h.relaying.resentBytes.Load())
}

// upload is some batches on their way to the relay.
type upload struct {
	parts []relayedPart
	bytes int
	zones []string
}

type relayedPart struct {
	p    *produce
	part *producePart
	// resolver is the leader if it needs only the reference, and otherwise -1.
	resolver int32
}

// planUploads selects the admitted batches that go through the relay.
func (h *Handler) planUploads(img metadata.Reader, ps []*produce) (uploads []*upload) {
	for _, p := range ps {
		var topic *metadata.Topic
		relayed := false
		for i := range p.parts {
			part := &p.parts[i]
			if !part.admitted || part.size < recordbatch.HeaderSize {
				continue
			}
			if part.knownTopic != topic {
				topic = part.knownTopic
				// What a full tenant has left for the leader to judge must stay out of the store.
				relayed = h.enabled(img, topic, configdef.RelayEnable) && !internaltopic.Is(topic.Name) && p.checkRoom(img, topic) == nil
			}
			if relayed {
				uploads = h.planUpload(img, uploads, relayedPart{p, part, -1})
			}
		}
	}
	return uploads
}

// planUpload adds a batch to the last upload or to a new one, if a replica in another zone can get it from the relay.
func (h *Handler) planUpload(img metadata.Reader, uploads []*upload, r relayedPart) []*upload {
	partition := r.part.knownPartition
	own := h.zone
	leader := img.Broker(partition.Leader)
	// zones are the other zones in which an in-sync replica can use the relay. crosses means that any in-sync replica is in another zone.
	var zones []string
	crosses := false
	for _, id := range partition.ISR {
		b := img.Broker(id)
		if zone := b.Zone(); zone != own {
			crosses = true
			if b.Supports(metadata.Relays) && h.relay.Serves(img, zone) {
				zones = append(zones, zone)
			}
		}
	}
	switch {
	case !crosses:
		return uploads
	// The batch is sent directly if a process on its way cannot relay, if it is too large or its timeout too short, or if it cannot wait in
	// memory.
	case len(zones) == 0 || !leader.Supports(metadata.Relays) || !h.relay.Serves(img, own) ||
		h.relaying.unresolving.Paused(leader.ID, h.Now()):
		h.relaying.bytes[relayUnavailable].Add(int64(r.part.size))
		return uploads
	case r.part.size > storage.MaxRelayedBytes || time.Duration(r.p.timeoutMs)*time.Millisecond < 2*h.relayTimeout:
		h.relaying.bytes[relayUnfit].Add(int64(r.part.size))
		return uploads
	case !r.p.r.Lease.Spare || r.p.r.Arrived.Before(r.p.conn.relayed.pausedUntil):
		h.relaying.bytes[relayNoMemory].Add(int64(r.part.size))
		return uploads
	}
	if slices.Contains(zones, leader.Zone()) {
		r.resolver = leader.ID
	}
	if len(uploads) == 0 || uploads[len(uploads)-1].bytes+r.part.size > storage.MaxRelayedBytes {
		uploads = append(uploads, &upload{})
	}
	u := uploads[len(uploads)-1]
	u.parts = append(u.parts, r)
	u.bytes += r.part.size
	for _, zone := range zones {
		if !slices.Contains(u.zones, zone) {
			u.zones = append(u.zones, zone)
		}
	}
	return uploads
}

// upload gives the batches their references, if the relay stores them.
func (h *Handler) upload(u *upload) relayOutcome {
	first := u.parts[0].p
	req := &storagerpc.RelayBytes{Zones: u.zones}
	references := make([]storage.Reference, len(u.parts))
	position := 0
	for i, r := range u.parts {
		req.Payload = append(req.Payload, r.p.records(r.part))
		references[i] = storage.Reference{Position: int32(position), Length: int32(r.part.size), CRC32C: storage.Checksum(req.Payload[i:])}
		position += r.part.size
	}
	// A client that disconnects must not make the instance look as if it had failed.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(first.ctx), h.relayTimeout+relayGrace)
	defer cancel()
	resp, err := h.relay.Upload(ctx, req)
	if err != nil {
		return relayUnavailable
	}
	switch resp.GetOutcome() {
	case tieringv1.RelayOutcome_RELAY_OUTCOME_STORED:
	case tieringv1.RelayOutcome_RELAY_OUTCOME_LOW_TRAFFIC:
		return relayLowTraffic
	case tieringv1.RelayOutcome_RELAY_OUTCOME_NO_MEMORY:
		return relayNoMemory
	default:
		return relayStoreFailed
	}
	object, err := storage.ParseRelayObject(resp.GetObject())
	if err != nil || !object.Contains(resp.GetPosition(), int32(u.bytes)) {
		return relayUnavailable
	}
	for i, r := range u.parts {
		references[i].Object = object
		references[i].Position += resp.GetPosition()
		r.part.reference = &references[i]
		r.part.resolver = r.resolver
	}
	return relayStored
}

// relayQueue holds a connection's requests while they, or earlier ones, wait for the relay. Uploads finish in any order, and the
// requests leave in theirs.
type relayQueue struct {
	// length counts the requests that have not been dispatched completely.
	length atomic.Int32
	// These belong to the goroutine that reads. Until pausedUntil, the connection's batches are sent directly.
	pausedUntil time.Time
	relayedLast bool

	mu      sync.Mutex
	waiting []*relayWait
	// releasing is set while a goroutine dispatches from the queue.
	releasing bool
}

// Relaying counts the connection's requests that wait for the relay.
func (c *Conn) Relaying() int { return int(c.relayed.length.Load()) }

// relayWait is a batch of requests in the queue.
type relayWait struct {
	requests produces
	uploads  int
}

// awaitRelay starts the uploads of some requests, and queues the requests until those have ended. Requests without uploads are queued too
// if earlier ones still wait. It reports whether it has taken the requests, to dispatch them later.
func (h *Handler) awaitRelay(img metadata.Reader, ps []*produce) bool {
	q := &ps[0].conn.relayed
	r := ps[0].r
	if r.Lease.Delayed && q.relayedLast {
		// The client sends more than may wait for the relay, and the rest would pile up in its socket.
		q.pausedUntil = r.Arrived.Add(h.relayTimeout)
	}
	uploads := h.planUploads(img, ps)
	q.relayedLast = len(uploads) > 0
	if len(uploads) == 0 && q.length.Load() == 0 {
		return false
	}
	now := h.Now()
	for _, p := range ps {
		p.sentAt = now
		p.delayed = true
	}
	// The extra count is for the call of uploaded at the end, which also dispatches requests that have no upload of their own.
	w := &relayWait{requests: ps, uploads: len(uploads) + 1}
	q.length.Add(int32(len(ps)))
	q.mu.Lock()
	q.waiting = append(q.waiting, w)
	q.mu.Unlock()
	for _, u := range uploads {
		go func() {
			h.relaying.bytes[h.upload(u)].Add(int64(u.bytes))
			q.uploaded(h, w)
		}()
	}
	q.uploaded(h, w)
	return true
}

// uploaded counts down a batch's uploads, and dispatches the batches at the front that have none left.
func (q *relayQueue) uploaded(h *Handler, w *relayWait) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.uploads--
	if q.releasing {
		return
	}
	q.releasing = true
	for len(q.waiting) > 0 && q.waiting[0].uploads == 0 {
		ps := q.waiting[0].requests
		q.waiting[0], q.waiting = nil, q.waiting[1:]
		q.mu.Unlock()
		if ps[0].r.Conn.Gone() {
			failAbandoned(ps)
		}
		ps.dispatch(h.Image())
		q.length.Add(-int32(len(ps)))
		q.mu.Lock()
	}
	q.releasing = false
}

// joinChain puts the request's next attempt into the chain of those in flight, and returns it. The first reference begins a chain.
func (p *produce) joinChain(chain uint64) uint64 {
	if chain == 0 && p.delayed && slices.ContainsFunc(p.parts, func(part producePart) bool { return part.reference != nil }) {
		chain = rand.Uint64() | 1
	}
	p.chain = chain
	return chain
}

// referenceAnswered notes what a node has said to a batch. Any further attempt carries the bytes.
func (h *Handler) referenceAnswered(node int32, part *producePart) {
	if part.result.Unresolved {
		h.relaying.unresolving.Failed(node, h.Now())
		h.relaying.resentBytes.Add(int64(part.size))
	}
	part.reference = nil
}
