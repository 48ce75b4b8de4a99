package app

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/peerwatch"
	"chancery.example/chancery.git/services/rpc/transport"
)

var calleeRoles = map[metadata.ServiceKind]mtls.Role{
	metadata.Storage: mtls.Storage, metadata.Coordinator: mtls.Coordinator, metadata.Tiering: mtls.Tiering,
}

// buildPeerWatch creates the watcher of the paths to other processes, if there are any.
func buildPeerWatch(p *parts) (lifecycle.Service, error) {
	if p.inOneProcess() {
		return nil, nil
	}
	c := peerwatch.Config{
		Self:  metadata.Member{Kind: metadata.ServiceKind(p.memberKind()), ID: p.id},
		Image: p.image,
		Dial: func(to metadata.Member, address string) (transport.Conn, error) {
			return p.dialer.To(calleeRoles[to.Kind]).Instance(to.ID).Dial(address)
		},
		Report:            p.controllers.ReportLinks,
		LostController:    p.lostController,
		HeartbeatInterval: configdef.BrokerHeartbeatIntervalMs.Duration(p.node),
	}
	if p.target == Tiering {
		c.StoreUnavailable = func() error { return p.tiering.StoreUnavailable() }
	}
	p.peers = peerwatch.New(c)
	p.peers.Register(registrars(p.registrars))
	p.showReachability(p.peers)
	return p.peers, nil
}

func (p *parts) roundTripToNode(id int32) time.Duration {
	if p.peers == nil {
		return 0
	}
	return p.peers.RoundTrip(metadata.StorageNode(id))
}

func (p *parts) lostController() (int32, bool) {
	active := p.follower.ActiveController()
	lost := slices.ContainsFunc(p.controllers.Unreachable(), func(l controllerclient.BrokenLink) bool { return l.Address == active.Address })
	return active.ID, lost && p.controllers.Unavailable() == nil
}

// showReachability names the process's broken paths in its metrics, its /readyz and its log.
func (p *parts) showReachability(w *peerwatch.Watcher) {
	p.metrics.Register(w.Collect)
	p.warnings = append(p.warnings, w.Warning)
}
