package server

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/extensions/report"
)

// librdkafka opens an idle connection again only when it needs it. However far apart a gateway closes an idle producer's connections, the
// last close therefore sends the producer back to its bootstrap servers, and its next send_offsets_to_transaction can hang. A gateway has no
// way to make a client connect, so it reports the producers that need a setting against that.

// sendsOffsets reports whether a request adds a group's offsets to a transaction.
func sendsOffsets(key int16) bool {
	return kmsg.Key(key) == kmsg.AddOffsetsToTxn || kmsg.Key(key) == kmsg.TxnOffsetCommit
}

// ExposedProducers is this gateway's part of report.ExposedProducers.
func (s *Server) ExposedProducers(context.Context, report.Query) report.Result[report.Identity] {
	exposed := map[report.Identity]bool{}
	for _, c := range s.connections() {
		if !c.sentOffsets.Load() {
			continue
		}
		if who := c.meter.identity.Load(); routing.CanHangAfterRebootstrap(who.SoftwareName, who.SoftwareVersion) {
			exposed[*who] = true
		}
	}
	return report.Result[report.Identity]{Rows: slices.Collect(maps.Keys(exposed))}
}
