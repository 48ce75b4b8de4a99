package tenantcopy

import (
	"cmp"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// An answer has copies up to about answerBytes, and at least one. Each entry of a copy takes about entryBytes besides its names.
const answerBytes, entryBytes = 4 << 20, 256

// Answer returns the rows of report.TenantCopies.
func Answer(image metadata.Reader, q report.CopyQuery) []mirror.SourceTenant {
	version := mirror.Version{Restore: metadata.RestoreEpoch(image), Offset: image.Offset()}
	tenants := image.Tenants().All()
	rows := []mirror.SourceTenant{}
	if len(q.Tenants) > 0 {
		tenants = nil
		for _, p := range slices.Compact(slices.Sorted(slices.Values(q.Tenants))) {
			if t := image.Tenants().Get(p); t != nil {
				tenants = append(tenants, t)
			} else if metadata.OfDeletedTenant(image, string(p)) {
				rows = append(rows, mirror.SourceTenant{Prefix: p, Deleted: true, Version: version})
			}
		}
	}
	copies := Read(image, tenants)
	sizes := lists.Index(tenants, func(t *tenant.Tenant) (tenant.Prefix, int64) { return t.Prefix, sizeOf(image, copies[t.Prefix]) })
	if q.Whole {
		// Small tenants come first, so that a tenant that keeps rewriting megabytes cannot fill every answer.
		tenants = slices.SortedStableFunc(slices.Values(tenants), func(a, b *tenant.Tenant) int { return cmp.Compare(sizes[a.Prefix], sizes[b.Prefix]) })
	}
	var sent int64
	for _, t := range tenants {
		c := copies[t.Prefix]
		row := mirror.SourceTenant{
			Name: t.Name, Prefix: t.Prefix, ClusterID: t.ClusterID, Version: version, State: image.Mirrors().Tenant(t.Prefix),
			Topics: int(metadata.LimitedUsage(image, t.Prefix)[tenant.Topics]), Digest: c.Digest(),
			Reads: lists.Map(c.Shares, func(s mirror.Share) string { return s.Topic }), DeletedTopics: deletedTopics(image, t.Prefix, q.Missing[t.Prefix]),
		}
		if q.Whole && (sent == 0 || sent+sizes[t.Prefix] <= answerBytes) {
			sent += sizes[t.Prefix]
			row.Copy = c
		}
		if q.DryRun {
			c.Users = nil
			row.Digest = ""
		}
		rows = append(rows, row)
	}
	return rows
}

// deletedTopics returns those of some ids whose deletion is on record. That a topic is missing proves nothing, since the metadata may have
// been restored. A standby adds the ids of its deleted copies, so that the deletions reach the end of a chain of links.
func deletedTopics(image metadata.Reader, p tenant.Prefix, missing []string) []string {
	// A deletion from before this cluster took the tenant over was not the tenant's. A resync may have deleted a mirror to copy it again.
	var sinceMs int64
	if state := image.Mirrors().Tenant(p); state.HasEnded() {
		sinceMs = state.SinceMs
	}
	deleted := lists.Filter(missing, func(text string) bool {
		id, idErr := uuid.Parse(text)
		deletedMs, timeErr := strconv.ParseInt(image.PastTime(metadata.DeletedTopics, text), 10, 64)
		return idErr == nil && timeErr == nil && image.Topic(id) == nil && deletedMs >= sinceMs
	})
	if image.Mirrors().Tenant(p).IsCopied() {
		for t := range image.TopicsOf(p) {
			if image.Mirrors().Topic(t.ID).IsDeletedCopy() {
				deleted = append(deleted, t.ID.String())
			}
		}
	}
	return deleted
}

func sizeOf(image metadata.Reader, c *mirror.TenantCopy) int64 {
	entries := 1 + len(c.Settings) + len(c.ACLs) + 2*len(c.Users) + len(c.Shares)
	return image.TenantUsage(c.Prefix)[tenant.MetadataBytes] + int64(entries)*entryBytes
}
