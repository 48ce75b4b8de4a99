package peerwatch

import (
	"context"
	"time"

	"google.golang.org/grpc"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/transport"
)

// maxUnanswered is how many probes in a row a reachable peer may leave unanswered. Probes are counted instead of seconds, so that
// a pause of this process does not look like the failure of its peers.
const maxUnanswered = 5

// peer is a member that is being probed. The watcher's mutex guards it.
type peer struct {
	// conn carried the last answer; nil before the first.
	conn transport.Conn
	// unanswered counts the probes that were sent since then.
	unanswered int
	// replaced is the peer's last word on whether other gateways have taken over this one's clients; see responder.Probe.
	replaced   bool
	roundTrips roundTrips
}

func (p *peer) unreachable() bool { return p.unanswered > maxUnanswered }

// adopt replaces the peer's connection.
func (p *peer) adopt(conn transport.Conn) {
	if p.conn != nil {
		_ = p.conn.Close() // Nothing depends on it.
	}
	p.conn = conn
}

// probeAll starts a probe of each peer.
func (w *Watcher) probeAll(ctx context.Context, interval time.Duration) {
	image := w.config.Image()
	current := w.registrations(image)
	req := &reportv1.ProbeRequest{MetadataOffset: image.Offset()}
	if w.config.Self.Kind == metadata.Gateway {
		req.GatewayId = &w.config.Self.ID
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for r, p := range w.peers {
		if !current[r] {
			p.adopt(nil)
			delete(w.peers, r)
		}
	}
	for r := range current {
		p := w.peers[r]
		if p == nil {
			p = &peer{}
			w.peers[r] = p
		}
		// After a missed answer each probe gets a new connection: one lost connection is not a broken path.
		conn := p.conn
		if p.unanswered > 0 {
			conn = nil
		}
		p.unanswered++
		if p.unanswered == maxUnanswered+1 {
			w.wake()
		}
		w.running.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, maxUnanswered*interval)
			defer cancel()
			w.probe(ctx, r, conn, req)
		})
	}
}

// probe asks a peer once, over a new connection if conn is nil.
func (w *Watcher) probe(ctx context.Context, r registration, conn transport.Conn, req *reportv1.ProbeRequest) {
	fresh := conn == nil
	if fresh {
		var err error
		conn, err = w.config.Dial(r.Member, r.address)
		if err != nil {
			return
		}
	}
	began := time.Now()
	resp, err := reportv1.NewProbesClient(conn).Probe(ctx, req)
	took := time.Since(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peers[r]
	if p == nil || err != nil && !transport.Answered(err) {
		if fresh {
			_ = conn.Close() // Nothing depends on it.
		}
		return
	}
	if fresh {
		p.adopt(conn)
	}
	if p.unreachable() {
		w.wake()
	}
	p.roundTrips.add(took)
	p.unanswered = 0
	p.replaced = resp.GetReplaced()
}

// Register answers the probes of other processes.
func (w *Watcher) Register(r grpc.ServiceRegistrar) {
	reportv1.RegisterProbesServer(r, responder{image: w.config.Image})
}

type responder struct {
	reportv1.UnimplementedProbesServer
	image func() metadata.Reader
}

// Probe answers a probe. A gateway that has lost the controllers cannot tell whether all processes have, or only itself. So a peer whose
// metadata is newer tells the gateway whether it has been fenced and others can take its clients.
func (r responder) Probe(_ context.Context, req *reportv1.ProbeRequest) (*reportv1.ProbeResponse, error) {
	image := r.image()
	newer := req.GatewayId != nil && image.Offset() > req.GetMetadataOffset()
	return &reportv1.ProbeResponse{Replaced: newer && metadata.IsReplaced(image, req.GetGatewayId())}, nil
}
