package syncer

import (
	"context"
	"fmt"
	"maps"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// followDeletions lets the deletions of tenants' topics follow, and returns the names of the mirrors that have ended by that. It comes before
// followTopics, which then mirrors the topics that have taken those names. places are those of this round.
//
// After an error it is not known what the source has deleted, so no mirror may be stopped for want of its word.
func (f *topicFollower) followDeletions(ctx context.Context, topics sourceTopics, places []plan.Place) (map[string]bool, error) {
	if !f.link.CopiesTenants() || f.home.dry {
		return nil, nil
	}
	d := plan.Deletions{Topics: topics, Listed: lists.Index(places, func(p plan.Place) (tenant.Prefix, bool) { return p.Prefix, p.Follows })}
	if !f.home.Clock.InDoubt() {
		d.Now = f.home.Clock.Now()
	}
	missing := d.Missing(f.mirrors)
	ids := map[tenant.Prefix][]string{}
	for name, m := range missing {
		p := f.link.TenantOf(name)
		ids[p] = append(ids[p], m.SourceID)
	}
	isDeleted, err := source.DeletedTopics(ctx, f.remote, f.link, ids)
	if err != nil {
		return nil, fmt.Errorf("asking the source for deleted topics: %w", err)
	}
	confirmed := missing.Where(func(m plan.Mirror) bool { return isDeleted[m.SourceID] })
	// A controller of release 1.1 refuses these changes. stopLost then stops the mirrors, as that release does.
	_, err = f.home.change(ctx, d.Changes(confirmed, plan.DeletedCopiesOf(f.image, f.link)))
	f.refresh()
	kept := reasons{}
	for name, m := range plan.DeletedCopiesOf(f.image, f.link) {
		until := time.UnixMilli(m.DeletedMs).Add(mirror.DeletedCopyTime)
		kept[name] = "its tenant has deleted it at the source, and its copy stays until " + until.UTC().Format(time.RFC3339)
	}
	f.status.skip(report.SkippedDeleted, kept)
	return lists.Index(confirmed.Names(), func(name string) (string, bool) { return name, true }), err
}

// dropDeletedCopies takes the deleted copies of a source that is itself a standby out of its topics, since they count as deleted.
func (s sourceTopics) dropDeletedCopies(places []plan.Place) {
	isDeleted := map[string]bool{}
	for _, p := range places {
		for _, id := range p.DeletedTopics {
			isDeleted[id] = true
		}
	}
	maps.DeleteFunc(s, func(_ string, t plan.SourceTopic) bool { return isDeleted[t.ID] })
}
