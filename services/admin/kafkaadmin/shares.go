package kafkaadmin

import (
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// SharedTopics returns those of the client's topics that belong to others. Brokers that cannot share topics have none.
func (a *Admin) SharedTopics(ctx context.Context) ([]string, error) {
	shared, err := report.SharedTopics.Get(ctx, a.Client(), report.Query{})
	if errors.Is(err, report.ErrUnsupported) || Unsupported(err) {
		return nil, nil
	}
	return shared.Rows, err
}

// shareCounts returns how many other tenants may read each topic, as far as the cluster tells.
func (a *Admin) shareCounts(ctx context.Context) map[string]int64 {
	counts, _ := report.ShareCounts.Get(ctx, a.Client(), report.Query{})
	return lists.Index(counts.Rows, func(c report.ShareCount) (string, int64) { return c.Topic, int64(c.Readers) })
}

// ownersNames maps the readers' stored names for shared topics to those of their owners. The operator gets a tenant's offsets under the
// owner's name, but its assignments and its lag under the reader's. It is empty for other clients, and without the right to list shares.
func (a *Admin) ownersNames(ctx context.Context, groups []Group) map[string]string {
	if !slices.ContainsFunc(groups, func(g Group) bool { return tenant.PrefixOf(g.Name) != "" }) {
		return nil
	}
	shares, _ := report.Shares.Get(ctx, a.Client(), report.Query{})
	prefixes := a.KnownPrefixes(ctx)
	names := map[string]string{}
	for _, s := range shares.Rows {
		reader, owner := prefixes[s.Reader], prefixes[s.Owner]
		if reader != "" && (owner != "" || s.Owner == "") {
			names[reader.Add(s.As)] = owner.Add(s.Topic)
		}
	}
	return names
}
