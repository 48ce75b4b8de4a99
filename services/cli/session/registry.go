package session

import (
	"context"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/extensions/report"
)

// Registry returns the schema registry at an address, or that of the properties, or the cluster's own; nil if there is none.
func (s *Session) Registry(ctx context.Context, address string) (*browse.Registry, error) {
	if registry, err := s.Target.Registry(address); registry != nil || err != nil {
		return registry, err
	}
	ctx, cancel := s.Step(ctx)
	defer cancel()
	// Other brokers and older releases refuse the question, each in its own way. A cluster that is down fails the next request too.
	found, _ := report.SchemaRegistry.Get(ctx, s.Client, report.Query{})
	if len(found.Rows) == 0 {
		return nil, nil
	}
	registry, err := s.Target.BuiltInRegistry(found.Rows[0].URL)
	if err != nil {
		return nil, err
	}
	shared, err := s.Admin.SharedTopics(ctx)
	registry.AddShares(shared)
	return registry, err
}
