package syncer

import (
	"context"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// sourceRevocations is what a tenant's copy with some digest says of the revocations of its users. It has no keys.
type sourceRevocations struct {
	digest string
	users  []plan.Revocation
}

// compareRevocations finds, for each tenant that could be reversed, the users that a reversal would let in again.
func (f *tenantFollower) compareRevocations(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant, places []plan.Place) error {
	image := f.home.Metadata.Image()
	if f.home.dry || image.PastCount(metadata.RevokedUsers) == 0 {
		return nil
	}
	digests := lists.Index(rows, func(row mirror.SourceTenant) (tenant.Prefix, string) { return row.Prefix, row.Digest })
	earlier := f.revocations
	f.revocations = map[tenant.Prefix]sourceRevocations{}
	var changed []tenant.Prefix
	for _, p := range places {
		if p.Reversible && earlier[p.Prefix].digest == digests[p.Prefix] {
			f.revocations[p.Prefix] = earlier[p.Prefix]
		} else if p.Reversible {
			changed = append(changed, p.Prefix)
		}
	}
	err := f.readCopies(ctx, link, changed, func(some []mirror.SourceTenant) error {
		for _, row := range lists.Filter(some, func(row mirror.SourceTenant) bool { return !row.Deleted }) {
			f.revocations[row.Prefix] = sourceRevocations{row.Digest, lists.Map(row.Copy.Users, func(u mirror.User) plan.Revocation {
				return plan.Revocation{User: u.Name, Own: u.Revoked, Copied: u.CopiedRevocation}
			})}
		}
		return nil
	})
	for i, p := range places {
		places[i].OnlyRevokedHere = plan.OnlyRevokedHere(image, f.revocations[p.Prefix].users)
	}
	return err
}
