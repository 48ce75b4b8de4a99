package app

import (
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/mirroring"
)

func buildMirroring(p *parts) (lifecycle.Service, error) {
	m, err := mirroring.New(p.instance(localMirroring), mirroring.Deps{
		Clock:    p.clock,
		Metadata: p.follower, Controller: p.controllers, Coordinators: p.coordinators, Nodes: p.nodes.Node, Tiering: p.tiers,
		CrossZone: p.crossZone, Usage: p.usage, Metrics: p.metrics, Logger: p.logger,
	})
	if err != nil {
		return nil, err
	}
	m.Register(p.registrar(localMirroring))
	return m, nil
}
