// Package reportrpc carries the parts of reports from the services that know them to the gateway that a client asked.
//
// It owns the calls and their connections. It must never authorize or interpret rows, and one silent instance must never fail a
// whole report.
package reportrpc

import (
	"context"
	"encoding/json"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Sources are the reports to which one instance contributes. The zero value is ready for Provide.
type Sources struct {
	reportv1.UnimplementedReportsServer
	byName map[string]func(context.Context, report.Query) any
}

// Provide adds a source. It must be called before the instance serves.
func Provide[T any](s *Sources, kind report.Kind[T], source func(context.Context, report.Query) report.Result[T]) {
	if s.byName == nil {
		s.byName = map[string]func(context.Context, report.Query) any{}
	}
	s.byName[string(kind)] = func(ctx context.Context, q report.Query) any { return source(ctx, q) }
}

// Get implements reportv1.ReportsServer.
func (s *Sources) Get(ctx context.Context, q *reportv1.Question) (*reportv1.Answer, error) {
	var r report.Request
	if err := json.Unmarshal(q.GetRequest(), &r); err != nil {
		return nil, errcode.InvalidRequest.Errorf("The report request is malformed: %v.", err)
	}
	source := s.byName[r.Name]
	if source == nil {
		return nil, errcode.UnsupportedVersion.Errorf("This release has no report named %q.", r.Name)
	}
	result, err := json.Marshal(source(ctx, r.Query))
	return &reportv1.Answer{Result: result}, err
}
