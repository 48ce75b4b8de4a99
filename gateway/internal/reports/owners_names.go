package reports

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Coordinators know a shared topic by its reader's name. Clients outside tenants ask and are answered by the owner's.

// clientsLag is the lag in the names that the client can look up.
func clientsLag(ctx context.Context, r request, q report.LagQuery) (report.Result[report.GroupLag], error) {
	if r.Tenant != "" {
		return lag(ctx, r, q), nil
	}
	image := r.from.Image()
	if !q.WholeTopics { // It would count a topic once for each of its names.
		q.Topics = withReadersNames(image, q.Topics)
	}
	out := gatherLag(ctx, r, q)
	for i := range out.Rows {
		g := &out.Rows[i]
		g.Topics = keep(g.Topics, func(t *report.TopicLag) bool { return useOwnersName(image, g.Group, &t.Topic) })
	}
	return r.revealLag(out, q), nil
}

func withReadersNames(image metadata.Reader, topics []string) []string {
	all := slices.Clone(topics)
	named := map[string]bool{}
	for _, name := range topics {
		named[name] = true
	}
	for _, reader := range image.Tenants().All() {
		for _, t := range image.SharedWith(reader.Prefix).All() {
			if named[image.Topic(t.ID).Name] {
				all = append(all, t.Name)
			}
		}
	}
	return all
}

// useOwnersName translates a topic of a group in place. It is false for offsets that the operator has committed under the owner's name
// before the topic was shared, which no consumer uses.
func useOwnersName(image metadata.Reader, group string, topic *string) bool {
	if t := image.TopicByName(*topic); t != nil {
		return image.SharedWith(tenant.PrefixOf(group)).Topic(t.ID) == nil
	}
	*topic = metadata.OwnersName(image, *topic)
	return true
}
