package gateway

import (
	"context"

	"chancery.example/chancery.git/services/base/telemetry"
)

// Collect lets tests read the metrics.
func (g *Gateway) Collect(to *telemetry.Scrape) { g.collect(to) }

// StartWatching lets a gateway withdraw that is not registered with a controller.
func (g *Gateway) StartWatching(ctx context.Context) (stop func()) { return g.startWatching(ctx) }

// HandOver is the part of Stop that needs a registration.
func (g *Gateway) HandOver(ctx context.Context) { g.server.HandOver(ctx) }

// Spread is the admin port's route.
func (g *Gateway) Spread() int { return g.server.Spread() }
