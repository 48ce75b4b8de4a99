package tenants

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/controllerd/internal/shares"
	"chancery.example/chancery.git/controllerd/internal/users"
	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A cluster link can keep a standby copy of a tenant of another cluster, its source. The tenant here then follows the source: this file
// compares its settings, users, ACLs and shared topics with the source's, and returns the records that make them equal.
//
// All those records are one batch, so no grant is ever here without the revocations that came before it. What cannot follow, such as a
// setting that this release does not know, is left out and named in LeftOut, and never holds back the rest.

// Following is the decision on one copy of a tenant from the source: the records to store, and what was left out.
type Following struct {
	Records []metarecord.Record
	// Ledger replaces the tenant's stored ledger, which is in old. A ledger says which values the link has copied, and which are overrides:
	// values that the operator has set in this cluster, and that the link leaves alone.
	Ledger tenantcopy.Ledger
	mirror.TenantOutcome

	at *Rules
	// local is empty for a new tenant.
	local, source *mirror.TenantCopy
	old           tenantcopy.Ledger
	// configs are the changes to the tenant's own configs, which Follow passes to storeTenant at the end.
	configs map[string]string
	// members has the tenant's lists of principals, by config key, as they are after the changes so far.
	members map[string][]string
}

// Follow decides how to make the tenant here equal to the source's. local is the tenant as this cluster has it, or nil if it has yet to be
// created. isReversed means that the clusters have changed roles: the source has earlier copied the tenant from this cluster.
func (at *Rules) Follow(local, source *mirror.TenantCopy, isReversed bool) (*Following, error) {
	f := &Following{
		Ledger: tenantcopy.Ledger{}, at: at, local: local, source: source, old: tenantcopy.LedgerOf(at.Image, source.Prefix),
		configs: map[string]string{}, members: map[string][]string{},
	}
	f.LeftOut = map[string]string{}
	f.Awaits = map[string]string{}
	if local == nil {
		if err := at.checkNewCopy(source); err != nil {
			return nil, err
		}
		f.local = &mirror.TenantCopy{}
		f.configs[tenant.PrefixKey] = string(source.Prefix)
		f.configs[tenant.ClusterIDKey] = source.ClusterID
	}
	f.followSettings(isReversed)
	f.followUsers()
	f.followACLs()
	f.followShares()
	f.nameWhatStays()
	if len(f.configs) == 0 {
		return f, nil
	}
	records, err := at.storeTenant(source.Name, f.configs)
	f.Records = append(records, f.Records...)
	return f, err
}

// nameWhatStays adds to LeftOut what the source has said cannot be copied, unless the operator has given it to the tenant here.
func (f *Following) nameWhatStays() {
	configs := metadata.TenantConfigs(f.at.Image, f.source.Name)
	for name, why := range f.source.Stays {
		isPassword := strings.HasPrefix(name, tenantcopy.PasswordOf)
		if configs[name] != "" || isPassword && f.local.Stays[name] != "" {
			continue
		}
		f.LeftOut[name] = why
		f.LacksPassword = f.LacksPassword || isPassword
	}
}

// checkNewCopy refuses to create a tenant whose name or prefix is in use in this cluster. A copy has the same name and prefix as at its
// source.
func (at *Rules) checkNewCopy(c *mirror.TenantCopy) error {
	if err := tenant.CheckName(c.Name); err != nil {
		return errcode.InvalidConfig.Errorf("%v", err)
	}
	switch {
	case c.ClusterID == "":
		return errcode.InvalidRequest.Errorf("the copy of tenant %s has no cluster id", c.Name)
	case at.Image.Tenants().Named(c.Name) != nil:
		return errcode.DuplicateResource.Errorf("another tenant has the name %s here; delete it, or give it a link of its own", c.Name)
	case at.Image.TenantUsage(c.Prefix) != tenant.Amounts{}:
		return errcode.DuplicateResource.Errorf("this cluster has topics, users, ACLs or quotas with its prefix %s; delete them", c.Prefix)
	case at.Image.PastTime(metadata.Purges, string(c.Prefix)) != "":
		return errcode.PolicyViolation.Errorf("it was purged from this cluster, so its prefix %s cannot be used here again", c.Prefix)
	}
	return nil
}

// followUsers copies the tenant's SCRAM users. They have no overrides, because only one of the two clusters may decide who logs in.
func (f *Following) followUsers() {
	rules := users.Rules{Image: f.at.Image, Now: f.at.Now, Logger: f.at.Logger}
	var wanted []mirror.User
	for _, u := range f.source.Users {
		if tenant.PrefixOf(u.Name) != f.source.Prefix {
			f.LeftOut["user "+u.Name] = "it is not the tenant's"
			continue
		}
		wanted = append(wanted, u)
		f.Ledger.SetRevocation(u.Name, u.Revoked)
	}
	isRevoked := func(u mirror.User) bool { return u.Revoked != "" && u.Revoked != f.old.Revocation(u.Name) }
	f.Records = append(f.Records, rules.Follow(f.local.Users, wanted, isRevoked)...)
}

// followACLs gives the tenant exactly the source's ACLs. If a DENY is invalid here, all ALLOWs go too, since they would grant what it
// forbids.
func (f *Following) followACLs() {
	wanted := map[acl.Binding]bool{}
	var added []acl.Binding
	lacksDenial := false
	for _, key := range f.source.ACLs {
		b, isACL := mirror.ParseACLKey(key)
		switch err := b.Validate(f.at.Image.FeatureLevel(feature.MetadataVersion)); {
		case isACL && tenant.PrefixOfPrincipal(b.Principal) != f.source.Prefix:
			f.LeftOut["ACL "+b.String()] = "it is not the tenant's"
		case !isACL || err != nil:
			f.LeftOut["ACL "+b.String()] = reason(cmp.Or(err, errUnknownSetting))
			lacksDenial = lacksDenial || b.Permission != acl.Allow
		case !wanted[b]:
			wanted[b] = true
			if !f.at.Image.ACLIndex().Contains(b) {
				added = append(added, b)
			}
		}
	}
	if lacksDenial { // In doubt, a link grants less.
		f.LeftOut["ACLs"] = "no ALLOW follows while a DENY cannot"
		added = slices.DeleteFunc(added, func(b acl.Binding) bool { return b.Permission == acl.Allow })
		maps.DeleteFunc(wanted, func(b acl.Binding, _ bool) bool { return b.Permission == acl.Allow })
	}
	// The difference is the number of wanted ACLs that exist here. If the tenant has more, some must go, which takes a scan of all ACLs.
	if len(wanted)-len(added) < len(f.local.ACLs) {
		f.removeACLs(wanted)
	}
	for _, b := range added {
		f.Records = append(f.Records, b.Record(f.at.NewID()))
	}
}

func (f *Following) removeACLs(wanted map[acl.Binding]bool) {
	var gone []*metarecord.AccessControlEntryRecord
	for r := range f.at.Image.ACLs() {
		if tenant.PrefixOfPrincipal(r.Principal) == f.source.Prefix && !wanted[acl.FromRecord(r)] {
			gone = append(gone, r)
		}
	}
	slices.SortFunc(gone, func(a, b *metarecord.AccessControlEntryRecord) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, r := range gone {
		f.Records = append(f.Records, &metarecord.RemoveAccessControlEntryRecord{ID: r.ID})
	}
}

// followShares lets the tenant read the same topics of others as at the source. A share whose topic is not here yet is left out for the
// time being.
func (f *Following) followShares() {
	records, leftOut := shares.Follow(f.at.Image, f.source, f.local.Shares)
	f.Records = append(f.Records, records...)
	for as, obstacle := range leftOut {
		name := "shared topic " + as
		f.LeftOut[name] = obstacle.Reason
		if obstacle.AwaitedTopic != "" {
			f.Awaits[name] = obstacle.AwaitedTopic
		}
		f.Pending = true
	}
}

// Adopt returns the first ledger of a tenant that another cluster has taken over, and that this cluster is about to copy back. The other
// cluster got its settings from here, so they count as copied, and the link may change them. Only a setting that is marked as an override
// stays one.
func (at *Rules) Adopt(local *mirror.TenantCopy) tenantcopy.Ledger {
	ledger := tenantcopy.Ledger{}
	for _, s := range local.Settings {
		if s.Override {
			ledger.SetOverride(s.SettingName, s.Value)
		} else {
			ledger.SetFollowed(s.SettingName, s.Value)
		}
	}
	return ledger
}

// SuspendDeleted keeps the clients out of a tenant that its source has deleted. It returns the ledger with which the suspension ends
// if the source has the tenant again, as after a restore.
func (at *Rules) SuspendDeleted(t *tenant.Tenant) ([]metarecord.Record, tenantcopy.Ledger, error) {
	ledger := maps.Clone(tenantcopy.LedgerOf(at.Image, t.Prefix))
	if t.Suspension == "" {
		ledger.SetFollowed(mirror.SettingName{Kind: mirror.TenantConfig, Key: tenant.SuspendedKey}, string(tenant.Suspended))
	}
	records, err := at.storeTenant(t.Name, map[string]string{tenant.SuspendedKey: string(tenant.Suspended)})
	return records, ledger, err
}

// checkEndable is called before a tenant is deleted. It refuses while the tenant is being promoted or tried, or if a link would copy it again within
// seconds. If the copying has ended but the link still selects the tenant, it returns the record that keeps the link from bringing the
// tenant back.
func (at *Rules) checkEndable(t *tenant.Tenant) ([]metarecord.Record, error) {
	state := at.Image.Mirrors().Tenant(t.Prefix)
	if state == nil {
		return nil, nil
	}
	link := at.Image.Mirrors().Link(state.Link)
	switch selected := link != nil && link.Tenants.Selects(t.Name); {
	case state.Is(mirror.Promoting):
		return nil, errcode.PolicyViolation.Errorf("tenant %s is being promoted; first run 'chancery mirrors resume --tenant %[1]s'", t.Name)
	case state.Trial != "":
		return nil, errcode.PolicyViolation.Errorf("tenant %s is in a trial; first run 'chancery mirrors discard --tenant %[1]s'", t.Name)
	case selected && state.IsCopied() && !state.SourceDeleted:
		return nil, errcode.PolicyViolation.Errorf("link %s would copy tenant %s again; first exclude it with 'chancery links alter --exclude-tenants'",
			link.Name, t.Name)
	case selected && state.HasEnded():
		return []metarecord.Record{metadata.LedgerOf(at.Image, link.Name).DeletedTenantRecord(t.Name, t.Prefix)}, nil
	}
	return nil, nil
}

// closeWithoutPrincipals closes a tenant whose principals were all left out, so that it admits only its own users. A tenant without
// principals would otherwise admit everybody on a listener of its own. The closing is an override, so that the next copy does not undo it.
func (f *Following) closeWithoutPrincipals() {
	closed := metadata.HadPrincipals(f.at.Image, f.source.Prefix)
	if len(f.members[tenantcopy.PrincipalsKey]) == 0 && !closed {
		f.Records = append(f.Records, metadata.HadPrincipalsRecord(f.source.Prefix, true))
		setting := metadata.HadPrincipalsSetting()
		f.Ledger.SetOverride(setting.SettingName, setting.Value)
	}
}
