package coordinatord

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/laghistory"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// lagHistory is in a coordinator's memory because gateways keep no state, and a coordinator has its groups' offsets at hand.
type lagHistory struct {
	mu sync.Mutex
	// samples is nil until the first measurement.
	samples *laghistory.History
}

// recordLag measures all groups once in each interval, until the server stops.
func (s *Server) recordLag() {
	interval := configdef.GroupLagHistoryIntervalMs.Duration(s.settings.node)
	limit := configdef.GroupLagHistoryMaxSeries.Of(s.settings.node)
	if limit == 0 || s.deps.Leaders == nil {
		return
	}
	samples := laghistory.New(interval, limit)
	for {
		select {
		case <-s.life.Done():
			return
		case <-time.After(untilMultiple(s.deps.Clock.Now(), interval)):
		}
		now := s.deps.Clock.Now()
		groups := s.lag(s.life, report.LagQuery{}).Rows
		s.lagHistory.mu.Lock()
		samples.Record(now, groups)
		s.lagHistory.samples = samples
		s.lagHistory.mu.Unlock()
	}
}

func (h *lagHistory) report(_ context.Context, q report.GroupQuery) (out report.Result[report.LagSeries]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.samples != nil && len(q.Groups) == 1 && q.Tenant.Owns(q.Groups[0]) {
		out.Rows = h.samples.Of(q.Groups[0])
	}
	return out
}

func untilMultiple(now time.Time, interval time.Duration) time.Duration {
	return now.Truncate(interval).Add(interval).Sub(now)
}
