package metadata

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A tenant's claim on a principal or a listener also confines it. When the claim ends, the confinement stays until another claim
// replaces it or the operator lifts it, so that taking something away gives nobody more. Nothing here expires, since that would lift it.

const formerClaims = "former-claims"

// FormerClaims returns the name of the tenant that last had each principal or listener. The map must not be changed.
func FormerClaims(image Reader) map[string]string { return image.Config(ResourcePast, formerClaims) }

// FormerClaimRecord sets one of FormerClaims, or removes it for nil.
func FormerClaimRecord(claim string, tenantName *string) metarecord.Record {
	return ResourcePast.record(formerClaims, claim, tenantName)
}

// ChooseTenant is tenant.Set.Choose, except that it refuses the clients whom only the end of a claim would admit.
func ChooseTenant(image Reader, listener, serverName, user string) (*tenant.Tenant, error) {
	t, err := image.Tenants().Choose(listener, serverName, user)
	if err != nil || t != nil && (tenant.PrefixOfPrincipal(user) != "" || slices.Contains(t.Principals, user)) {
		return t, err
	}
	former := FormerClaims(image)
	if name := former[user]; name != "" {
		return nil, fmt.Errorf("%q was in the principals of tenant %s; add it to a tenant's, or let it in with 'chancery tenants release'", user, name)
	}
	if t == nil {
		return nil, nil
	}
	if HadPrincipals(image, t.Prefix) {
		return nil, fmt.Errorf("%q is not in the principals of tenant %s, whose last one was removed; add it, or admit all with 'chancery tenants open'",
			user, t.Name)
	}
	if name := former[strings.ToUpper(listener)]; name != "" && image.Tenants().Addressed(listener, "") == nil {
		return nil, fmt.Errorf("listener %s led only to tenant %s; let its anonymous clients into others with 'chancery tenants release'", listener, name)
	}
	return t, nil
}
