package metadata

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// A tenant's claim on a principal or a listener also confines it. When the claim ends, the confinement stays until another claim
// replaces it or the operator lifts it, so that taking something away gives nobody more. Nothing here expires, since that would lift it.

const (
	// FormerClaims is the resource of type ResourcePast that has, by principal or by a listener's name, the name of the tenant that last had it.
	FormerClaims = "former-claims"
	// HadPrincipalsKey is set in PastOf a tenant whose last principal was removed, or that was given tenant.ClosedKey.
	HadPrincipalsKey = "had-principals"
)

// HadPrincipals reports whether a tenant admits only its own users and its principals, even if it has none.
func HadPrincipals(image Reader, t *tenant.Tenant) bool {
	return image.Config(ResourcePast, PastOf(t.Prefix))[HadPrincipalsKey] != ""
}

// ChooseTenant is tenant.Set.Choose, except that it refuses the clients whom only the end of a claim would admit.
func ChooseTenant(image Reader, listener, serverName, user string) (*tenant.Tenant, error) {
	t, err := image.Tenants().Choose(listener, serverName, user)
	if err != nil || t != nil && (tenant.PrefixOfPrincipal(user) != "" || slices.Contains(t.Principals, user)) {
		return t, err
	}
	former := image.Config(ResourcePast, FormerClaims)
	if name := former[user]; name != "" {
		return nil, fmt.Errorf("%q was in the principals of tenant %s; add it to a tenant's, or let it in with 'chancery tenants release'", user, name)
	}
	if t == nil {
		return nil, nil
	}
	if HadPrincipals(image, t) {
		return nil, fmt.Errorf("%q is not in the principals of tenant %s, whose last one was removed; add it, or admit all with 'chancery tenants open'",
			user, t.Name)
	}
	if name := former[strings.ToUpper(listener)]; name != "" && image.Tenants().Addressed(listener, "") == nil {
		return nil, fmt.Errorf("listener %s led only to tenant %s; let its anonymous clients into others with 'chancery tenants release'", listener, name)
	}
	return t, nil
}
