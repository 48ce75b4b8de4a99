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
	byName map[string]func(context.Context, report.Request) (any, error)
	// pauses is the part of report.Pauses, which every instance has.
	pauses PauseWatch
}

// Provide adds a source. It must be called before the instance serves.
func Provide[Q report.Querier, T any](s *Sources, kind report.Kind[Q, T], source func(context.Context, Q) report.Result[T]) {
	if s.byName == nil {
		s.byName = map[string]func(context.Context, report.Request) (any, error){}
	}
	s.byName[string(kind)] = func(ctx context.Context, r report.Request) (any, error) {
		q, err := kind.QueryOf(r)
		if err != nil {
			return nil, err
		}
		return source(ctx, q), nil
	}
}

// Get implements reportv1.ReportsServer.
func (s *Sources) Get(ctx context.Context, q *reportv1.Question) (*reportv1.Answer, error) {
	r, err := report.ParseForwarded(q.GetRequest())
	if err != nil {
		return nil, err
	}
	source := s.byName[r.Name]
	if r.Name == string(report.Pauses) {
		source = func(context.Context, report.Request) (any, error) {
			return report.Result[report.Paused]{Rows: []report.Paused{s.pauses.Read()}}, nil
		}
	}
	if source == nil {
		return nil, errcode.UnsupportedVersion.Errorf("This release has no report named %q.", r.Name)
	}
	part, err := source(ctx, r)
	if err != nil {
		return nil, err
	}
	result, err := json.Marshal(part)
	return &reportv1.Answer{Result: result}, err
}
