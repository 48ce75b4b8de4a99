package gateway

import "chancery.example/chancery.git/services/lib/telemetry"

// Collect lets tests read the metrics.
func (g *Gateway) Collect(to *telemetry.Scrape) { g.collect(to) }
