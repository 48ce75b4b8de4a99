package syncer

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file leaves out what a link's patterns match although it may belong to others; see mirror.Link.OnlyOwn.

// sharedTopics returns those of some topics that the link leaves out because its tenant at the source only reads them. A mirror
// of one would take the name that the share needs here, and would get none of the owner's records after a failover.
func (f *topicFollower) sharedTopics(ctx context.Context, names []string) (reasons, error) {
	skipped := reasons{}
	if !f.link.OnlyOwn || len(names) == 0 {
		return skipped, nil
	}
	shared, _, err := askChancery(ctx, f.remote, report.SharedTopics, report.Query{})
	for _, name := range shared {
		if slices.Contains(names, name) && !f.link.Topics.Names(name) {
			skipped[name] = "it is only shared with the source's tenant; share its owner's mirror here, " +
				"or to copy it, give --topics for its name and again for each pattern that the link has"
		}
	}
	return skipped, err
}

// unclaimedGroups returns the groups whose configs a link into a tenant leaves out, because nothing shows that they are the tenant's. They have
// configs but no offsets, and the source has other applications' groups too. A group counts as the tenant's if the link spells its name out, if
// its configs follow already, or if the link logs in to a tenant at the source.
func (f *accessFollower) unclaimedGroups(ctx context.Context, configs map[string]map[string]string, groups *groupView, followed []plan.GroupConfig) ([]string, error) {
	if !f.link.OnlyOwn || f.link.Prefix == "" {
		return nil, nil
	}
	claimed := map[string]bool{}
	for g, positions := range groups.offsets {
		claimed[g.Name] = len(positions) > 0
	}
	for _, c := range followed {
		claimed[c.Group] = true
	}
	unclaimed := slices.DeleteFunc(sortedKeys(configs), func(name string) bool {
		return len(configs[name]) == 0 || claimed[name] || f.link.Groups.Names(name)
	})
	if len(unclaimed) == 0 {
		return nil, nil
	}
	directory, _, err := askChancery(ctx, f.remote, report.TenantDirectory, report.TenantQuery{})
	if err != nil {
		return nil, fmt.Errorf("ask whether the source is a tenant: %w", err)
	}
	if len(directory) > 0 && directory[0].Inside != "" {
		return nil, nil
	}
	return unclaimed, nil
}
