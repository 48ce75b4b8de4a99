package app

import (
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/linkwatch"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/transport"
)

var calleeRoles = map[metadata.ServiceKind]mtls.Role{
	metadata.Storage: mtls.Storage, metadata.Coordinator: mtls.Coordinator, metadata.Tiering: mtls.Tiering,
}

// buildLinks creates the watcher of the links to other processes, if there are any.
func buildLinks(p *parts) (lifecycle.Service, error) {
	if p.inOneProcess() {
		return nil, nil
	}
	c := linkwatch.Config{
		Self:  metadata.Member{Kind: metadata.ServiceKind(p.memberKind()), ID: p.id},
		Image: images{p.follower}.Image,
		Dial: func(kind metadata.ServiceKind, address string) (transport.Conn, error) {
			return p.dialer.To(calleeRoles[kind]).Dial(address)
		},
		Report:            p.controllers.ReportLinks,
		HeartbeatInterval: p.node.Duration("broker.heartbeat.interval.ms"),
	}
	if p.target == Tiering {
		c.StoreUnavailable = func() error { return p.tiering.StoreUnavailable() }
	}
	p.links = linkwatch.New(c)
	p.links.Register(registrars(p.registrars))
	p.metrics.Register(p.links.Collect)
	p.warnings = append(p.warnings, p.links.Warning)
	return p.links, nil
}
