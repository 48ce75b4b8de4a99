// Package peerwatch finds out which of the processes that this one calls it can reach, and tells the controller.
//
// It owns the probes, their connections and the answers to other processes' probes. It must never move work or refuse a call:
// the controller decides that from the reports of all.
package peerwatch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// minProbeInterval is the time between two probes of a peer, unless heartbeats are rarer than usual.
	minProbeInterval = time.Second
	// repeatInterval is how often a report is repeated, and how long one may take.
	repeatInterval = 2 * time.Second
)

// callees are the kinds of members that each kind calls.
var callees = map[metadata.ServiceKind][]metadata.ServiceKind{
	metadata.Gateway:     {metadata.Storage, metadata.Coordinator, metadata.Tiering},
	metadata.Storage:     {metadata.Storage, metadata.Coordinator, metadata.Tiering},
	metadata.Coordinator: {metadata.Storage, metadata.Coordinator},
	metadata.Tiering:     {metadata.Storage},
	metadata.Mirroring:   {metadata.Storage, metadata.Coordinator},
}

// Config configures a Watcher.
type Config struct {
	Self  metadata.Member
	Image func() metadata.Reader
	// Dial creates a channel to a member without connecting.
	Dial   func(to metadata.Member, address string) (transport.Conn, error)
	Report func(context.Context, *controllerv1.ReportLinksRequest) error
	// StoreUnavailable says why a tiering instance cannot use the object store. It is nil for other members.
	StoreUnavailable func() error
	// LostController returns the active controller's id if only a standby reaches it for this member. It may be nil.
	LostController func() (id int32, lost bool)
	// HeartbeatInterval is broker.heartbeat.interval.ms.
	HeartbeatInterval time.Duration
}

// Watcher is a lifecycle.Service, and always ready. A controller calls nobody, and uses only Warning and Collect.
type Watcher struct {
	config  Config
	cancel  context.CancelFunc
	running sync.WaitGroup
	// changed wakes the reporter.
	changed chan struct{}

	mu    sync.Mutex
	peers map[registration]*peer
	// unheard means that no controller has answered the last report.
	unheard bool
}

// registration is one incarnation of a member.
type registration struct {
	metadata.Member
	epoch   int64
	address string
}

// New creates a watcher; Start begins to probe.
func New(c Config) *Watcher {
	return &Watcher{config: c, changed: make(chan struct{}, 1), peers: map[registration]*peer{}}
}

// Start begins to probe and report.
func (w *Watcher) Start(ctx context.Context) error {
	ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	interval := max(minProbeInterval, w.config.HeartbeatInterval/2)
	w.running.Go(func() {
		for lifecycle.Tick(ctx, interval) == nil {
			w.probeAll(ctx, interval)
		}
	})
	w.running.Go(func() { w.report(ctx) })
	return nil
}

// Stop ends the probes and closes their connections.
func (w *Watcher) Stop(context.Context) error {
	w.cancel()
	w.running.Wait()
	for _, p := range w.peers {
		p.adopt(nil)
	}
	return nil
}

// Failed is nil.
func (w *Watcher) Failed() <-chan error { return nil }

// Ready is nil.
func (w *Watcher) Ready() error { return nil }

// registrations lists the unfenced members that this one calls.
func (w *Watcher) registrations(image metadata.Reader) map[registration]bool {
	out := map[registration]bool{}
	add := func(m metadata.Member, epoch int64, fenced bool, endpoint func(string) (metadata.Endpoint, bool)) {
		if e, ok := endpoint(metadata.GRPCEndpoint); ok && !fenced && m != w.config.Self {
			out[registration{m, epoch, transport.JoinAddress(e.Host, e.Port)}] = true
		}
	}
	for _, b := range image.Brokers() {
		add(metadata.StorageNode(b.ID), b.Epoch, b.Fenced || b.InControlledShutdown, b.Endpoint)
	}
	for _, kind := range callees[w.config.Self.Kind] {
		for _, s := range image.Services(kind) {
			add(metadata.Member{Kind: kind, ID: s.ID}, s.Epoch, s.Fenced, s.Endpoint)
		}
	}
	return out
}

func (w *Watcher) wake() { lifecycle.Wake(w.changed) }

// unreachable lists the peers that do not answer, in order.
func (w *Watcher) unreachable() (out []registration) {
	if w.config.LostController != nil {
		if id, lost := w.config.LostController(); lost {
			out = append(out, registration{Member: metadata.Member{Kind: metadata.Voter, ID: id}})
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for r, p := range w.peers {
		if p.unreachable() {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b registration) int { return a.Compare(b.Member) })
	return out
}

// report tells the controller of each change, and repeats itself while anything is broken. A healthy member sends nothing.
func (w *Watcher) report(ctx context.Context) {
	repeat := time.NewTimer(lifecycle.UntilTick(time.Now(), repeatInterval))
	defer repeat.Stop()
	// owed means that the controller may still believe something to be broken, so a report is due even if all is well.
	for owed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
		case <-repeat.C:
			repeat.Reset(lifecycle.UntilTick(time.Now(), repeatInterval))
		}
		req := &controllerv1.ReportLinksRequest{
			Kind: controllerv1.ServiceKind(w.config.Self.Kind), Id: w.config.Self.ID, StoreUnavailable: w.storeUnavailable(),
		}
		for _, r := range w.unreachable() {
			req.Unreachable = append(req.Unreachable, &controllerv1.Peer{Kind: controllerv1.ServiceKind(r.Kind), Id: r.ID, Epoch: r.epoch})
		}
		broken := len(req.GetUnreachable()) > 0 || req.GetStoreUnavailable()
		if !broken && !owed {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, repeatInterval)
		err := w.config.Report(limited, req)
		unheard := err != nil && limited.Err() != nil
		cancel()
		owed = broken || unheard
		w.mu.Lock()
		w.unheard = unheard
		w.mu.Unlock()
	}
}

func (w *Watcher) storeUnavailable() bool {
	return w.config.StoreUnavailable != nil && w.config.StoreUnavailable() != nil
}

// Reaches reports whether a member answers, or is not watched.
func (w *Watcher) Reaches(m metadata.Member) bool {
	return !slices.ContainsFunc(w.unreachable(), func(r registration) bool { return r.Member == m })
}

// Isolated reports whether neither a storage node nor a controller answers.
func (w *Watcher) Isolated() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	nodes := 0
	for r, p := range w.peers {
		if r.Kind != metadata.Storage {
			continue
		}
		nodes++
		if !p.unreachable() {
			return false
		}
	}
	return nodes > 0 && w.unheard
}

// Replaced reports whether a peer with newer metadata says that others have taken this gateway's place.
func (w *Watcher) Replaced() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(w.peers)), func(p *peer) bool { return p.replaced && !p.unreachable() })
}

// down lists the broken paths of which this member is an end: its own findings, and the controller's about its callers.
func (w *Watcher) down() (paths []metadata.Path) {
	self := w.config.Self
	for _, r := range w.unreachable() {
		paths = append(paths, metadata.Path{Caller: self, Callee: r.Member})
	}
	if w.storeUnavailable() {
		paths = append(paths, metadata.Path{Caller: self, Callee: metadata.Member{Kind: metadata.ObjectStore}})
	}
	known := w.config.Image().Reachability()
	for _, path := range known.Sorted() {
		if path.Callee == self && known.States[path] == metadata.PathDown {
			paths = append(paths, path)
		}
	}
	return paths
}

// Warning names the broken paths from and to this member.
func (w *Watcher) Warning() error {
	var texts []string
	for _, path := range w.down() {
		texts = append(texts, fmt.Sprintf("%s cannot reach %s", path.Caller, path.Callee))
	}
	if self := w.config.Self; w.config.Image().Reachability().Avoided[self] {
		texts = append(texts, fmt.Sprintf("%s gets no work until its links have worked for a while", self))
	}
	if len(texts) == 0 {
		return nil
	}
	err := errors.New(strings.Join(texts, "; "))
	if w.storeUnavailable() {
		return readiness.LacksStore.Mark(err)
	}
	return err
}

// Collect adds the watcher's metrics to a scrape.
func (w *Watcher) Collect(to *telemetry.Scrape) {
	down := w.down()
	to.Gauge("chancery_links_down", "Network failures from or to this process.", int64(len(down)))
	for _, path := range down {
		to.Gauge("chancery_link_down", "1 for each network failure from or to this process.", 1, "from", path.Caller.String(), "to", path.Callee.String())
	}
	to.Gauge("chancery_avoided", "1 while the controller gives this process no work because of network failures.",
		telemetry.OneIf(w.config.Image().Reachability().Avoided[w.config.Self]))
}
