package syncer

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// linkView is what the parts of a link's worker have in common: the link as this cluster's metadata last showed it, and the connections
// to both clusters. It belongs to the goroutine that runs the rounds.
type linkView struct {
	settings
	snapshot
	home   home
	remote remote
	open   func(*mirror.Link) (connection, error)
	logger *slog.Logger
	status *status
	// first is the link as it was at the worker's start.
	first *mirror.Link
	// changed is called whenever refresh has replaced the snapshot.
	changed func(earlier snapshot)
	// expected are the tenants that a dry run would create.
	expected map[tenant.Prefix]bool
	// outage is when the source last failed to answer. It is zero once the source has listed a topic again.
	outage time.Time
}

// snapshot is what one image says of a link.
type snapshot struct {
	image   *metadata.Image
	link    *mirror.Link
	mirrors plan.Mirrors
	tenants plan.Tenants
}

// refresh brings the snapshot up to date, and reports whether the link still exists.
func (v *linkView) refresh() bool {
	image := v.home.Metadata.Image()
	link := image.Mirrors().Link(v.first.Name)
	if v.home.dry {
		link = v.first
	}
	if link == nil {
		return false
	}
	if image == v.image {
		return true
	}
	earlier := v.snapshot
	v.snapshot = snapshot{image: image, link: link, mirrors: plan.MirrorsOf(image, link), tenants: plan.TenantsOf(image, link)}
	v.changed(earlier)
	return true
}

// copies reports whether the topics and groups of a tenant follow.
func (v *linkView) copies(p tenant.Prefix) bool { return v.tenants[p].TakesRecords() || v.expected[p] }

// hasCopies reports whether any offsets can follow.
func (v *linkView) hasCopies() bool {
	return len(v.mirrors.Running()) > 0 || slices.ContainsFunc(slices.Collect(maps.Keys(v.tenants)), v.copies)
}

// intact returns the running mirrors whose topics the source still has.
func (v *linkView) intact(topics sourceTopics) plan.Mirrors {
	return v.mirrors.Where(func(m plan.Mirror) bool {
		t, listed := topics[v.link.Prefix.Cut(m.Local.Name)]
		return listed && m.IsMirror() && m.Matches(t)
	})
}

// noTopic is a name that no topic can have.
const noTopic = "."

// contact reads the source's topics, all of them for nil. It fails unless the cluster is the link's source.
func (v *linkView) contact(ctx context.Context, names []string) (sourceTopics, error) {
	var topics sourceTopics
	var clusterID string
	err := v.remote.connect(v.open, v.link)
	if err == nil {
		topics, clusterID, err = describeTopics(ctx, v.remote, v.link, names, v.home.dry)
	}
	v.status.setContact(err)
	if err != nil {
		v.outage = time.Now()
	} else if topics.hasAny() {
		v.outage = time.Time{}
	}
	if err != nil || v.link.SourceClusterID != "" || v.home.dry {
		return topics, err
	}
	link := *v.link
	link.SourceClusterID = clusterID
	if err := v.home.changeAll(ctx, mirror.Change{Action: mirror.Identify, LinkName: link.Name, Link: &link}); err != nil {
		return nil, err
	}
	if !v.refresh() || v.link.SourceClusterID != clusterID {
		return nil, source.ErrOtherCluster
	}
	return topics, nil
}
