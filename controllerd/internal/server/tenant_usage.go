package server

import (
	"context"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/quota/tenantusage"

	"chancery.example/chancery.git/controllerd/internal/rules"
)

// ReportTenants exchanges a process's part of the tenants' usage for the totals. Only the bill waits for the metadata log.
func (s *Server) ReportTenants(ctx context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
	if !s.Controller.IsActive() {
		if err := s.mustBeActive(ctx); err != nil {
			return nil, err
		}
	}
	now := s.Controller.Clock.Now()
	resp, sustained := s.census.Report(now, s.Feed.Image(), req)
	var err error
	if req.GetBatch() != nil {
		_, err = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) {
			records, err := tenantusage.BillTraffic(m.Image(), req.GetIncarnation(), req.GetBatch())
			return rules.Decision{Records: records, Atomic: true}, err
		})
	}
	if err == nil && len(sustained) > 0 {
		_, err = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) {
			records, err := tenantusage.BillStorage(m.Image(), now, sustained)
			return rules.Decision{Records: records}, err
		})
	}
	return resp, err
}
