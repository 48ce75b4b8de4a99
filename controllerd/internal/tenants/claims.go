package tenants

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// confined returns the keys of metadata.FormerClaims for a tenant, which may be nil. Only a principal has a colon.
func confined(t *tenant.Tenant) []string {
	if t == nil {
		return nil
	}
	return slices.Concat(t.Principals, t.Listeners)
}

// changeClaims returns what metadata.ChooseTenant must know of a change. Before is nil for a new tenant, and after for a deleted one.
func (at *Rules) changeClaims(before, after *tenant.Tenant) (records []metarecord.Record) {
	former := metadata.FormerClaims(at.Image)
	claimed := map[string]bool{}
	for _, claim := range confined(after) {
		claimed[claim] = true
		if former[claim] != "" {
			records = append(records, metadata.FormerClaimRecord(claim, nil))
		}
	}
	if before == nil {
		return records
	}
	isEnded := func(claim string) bool { return !claimed[claim] }
	for _, claim := range confined(before) {
		if isEnded(claim) {
			records = append(records, metadata.FormerClaimRecord(claim, &before.Name))
		}
	}
	if len(before.Principals) > 0 && after != nil && len(after.Principals) == 0 {
		records = append(records, metadata.HadPrincipalsRecord(after.Prefix, true))
	}
	return records
}

// releaseClaims decides on tenant.Release. The tenant may have been deleted.
func (at *Rules) releaseClaims(name string, lists map[string]string) (records []metarecord.Record, _ error) {
	named, err := tenant.Parse(name, lists)
	isOther := func(key string) bool { return key != "principals" && key != "listeners" }
	switch {
	case len(lists) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(lists)), isOther):
		return nil, errcode.InvalidConfig.Errorf("expected principals or listeners to release, such as principals=User:alice")
	case err != nil:
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	former := metadata.FormerClaims(at.Image)
	for _, claim := range confined(named) {
		switch last := former[claim]; {
		case last == name:
			records = append(records, metadata.FormerClaimRecord(claim, nil))
		case last != "":
			return nil, errcode.InvalidConfig.Errorf("%s last belonged to tenant %s; name that tenant", claim, last)
		case slices.Contains(confined(at.Image.Tenants().Named(name)), claim):
			return nil, errcode.InvalidConfig.Errorf("%s still belongs to tenant %s; first remove it with 'chancery tenants alter'", claim, name)
		default:
			return nil, errcode.ResourceNotFound.Errorf("%s was not taken from tenant %s, or has been released already", claim, name)
		}
	}
	return records, nil
}

// openTenant decides on tenant.Open.
func openTenant(t *tenant.Tenant) ([]metarecord.Record, error) {
	if len(t.Principals) > 0 {
		return nil, errcode.InvalidConfig.Errorf("tenant %s admits only its principals; first remove them with 'chancery tenants alter %[1]s principals='", t.Name)
	}
	return []metarecord.Record{metadata.HadPrincipalsRecord(t.Prefix, false)}, nil
}
