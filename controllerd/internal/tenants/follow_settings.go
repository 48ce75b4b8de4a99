package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// This file copies the settings of a tenant from the source of a cluster link: its configs, principals, topic policies, quotas, and the
// configs of its groups and client metrics. Following, in follow.go, collects the result.
//
// The operator may override a setting by giving it another value in this cluster, and that value stays. To tell an override from a value
// that is merely out of date, the tenant's ledger records which values the link has copied.

var errNotTenants = errors.New("it is not the tenant's")

// reason returns an error's text for the operator. Unlike a client, the operator also gets the text of an error that has no Kafka code.
func reason(err error) string {
	if errcode.Of(err) == errcode.UnknownServerError {
		return err.Error()
	}
	return errcode.Text(err)
}

func byName(settings []mirror.Setting) map[mirror.SettingName]mirror.Setting {
	all := make(map[mirror.SettingName]mirror.Setting, len(settings))
	for _, s := range settings {
		all[s.SettingName] = s
	}
	return all
}

// followSettings decides on each setting that either cluster has, and enters the outcome in the new ledger. isReversed means that the
// source has earlier copied the tenant from this cluster. The overrides that it got then were meant for the source alone, and do not come
// back.
func (f *Following) followSettings(isReversed bool) {
	here := byName(f.local.Settings)
	there := byName(f.source.Settings)
	if t := f.at.Image.Tenants().Get(f.source.Prefix); t != nil {
		f.members = tenantcopy.Members(t)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(here)), maps.Keys(there))
	slices.SortFunc(names, tenantcopy.CompareNames)
	lacksPrincipal := false
	for _, name := range slices.Compact(names) {
		local, isHere := here[name]
		wanted, isThere := there[name]
		switch {
		case isHere && f.overrides(local, wanted):
			f.Ledger.SetOverride(name, local.Value)
			if isThere && wanted.Value != local.Value && name.Kind != mirror.Past {
				f.LeftOut[f.describe(name)] = fmt.Sprintf("it is set to %.200s here, and to %.200s at the source", local.Value, wanted.Value)
			}
		// The value here stays, because it is equal, or because the source's value is an override that does not come back.
		case isHere && isThere && (local.Value == wanted.Value || wanted.Override && isReversed):
			f.Ledger.SetFollowed(name, local.Value)
		case !isThere:
			_ = f.set(name, nil) // What is here was accepted, and so can be removed.
		case wanted.Override && isReversed: // Only the source has the setting, as an override.
		default:
			if err := f.set(name, &wanted.Value); err == nil {
				f.Ledger.SetFollowed(name, wanted.Value)
			} else {
				f.LeftOut[f.describe(name)] = reason(err)
				lacksPrincipal = lacksPrincipal || name.Kind == mirror.TenantMember && name.Key == tenantcopy.PrincipalsKey
				if isHere {
					f.Ledger.SetFollowed(name, local.Value)
				}
			}
		}
	}
	if lacksPrincipal {
		f.Pending = true
		f.closeWithoutPrincipals()
	}
}

// overrides reports whether a local setting stays: it is marked as an override, or it differs from both the source's value and the value
// that the link last copied. The exception is a full suspension at the source. That revokes access, so a milder suspension here must not
// undo it.
func (f *Following) overrides(local, wanted mirror.Setting) bool {
	if local.Kind == mirror.TenantConfig && local.Key == tenant.SuspendedKey && wanted.Value == string(tenant.Suspended) {
		return local.Override && local.Value == wanted.Value
	}
	return local.Override || local.Value != wanted.Value && !f.old.HasFollowed(local.SettingName, local.Value)
}

// describe returns a setting's name as the operator reads it in LeftOut.
func (f *Following) describe(name mirror.SettingName) string {
	switch name.Kind {
	case mirror.TenantConfig:
		return name.Key
	case mirror.TenantMember:
		return name.Of + " in " + name.Key
	case mirror.Quota:
		entity, _ := quotaEntity(name) // The name is then only shorter.
		text := "quota " + name.Key
		for _, part := range entity.Parts() {
			if part.Name != nil {
				text += " of " + part.Type + " " + *part.Name
			}
		}
		return text
	default:
		return strings.Join(slices.DeleteFunc([]string{string(name.Kind), name.Of, name.Key}, func(s string) bool { return s == "" }), " ")
	}
}

// set writes a setting, or removes it for nil. The source may have a later release, so each value is checked by itself.
func (f *Following) set(name mirror.SettingName, value *string) error {
	switch p := f.source.Prefix; name.Kind {
	case mirror.TenantConfig:
		return f.setConfig(name.Key, value)
	case mirror.TenantMember:
		return f.setMember(name.Key, name.Of, value != nil)
	case mirror.Policy:
		if value != nil {
			if _, err := topicpolicy.Decode(*value); err != nil {
				return err
			}
		}
		f.Records = append(f.Records, metadata.PolicyRecord(p, name.Key, value))
	case mirror.Quota:
		return f.setQuota(name, value)
	case mirror.GroupConfig:
		return f.setResource(metadata.ResourceGroup, configdef.GroupResource, name, value)
	case mirror.Subscription:
		return f.setResource(metadata.ResourceClientMetrics, configdef.ClientMetricsResource, name, value)
	case mirror.Past:
		record, isKnown := metadata.CopiedPastRecord(p, name.Key, value)
		if !isKnown {
			return errUnknownSetting
		}
		f.Records = append(f.Records, record)
	default:
		return errUnknownSetting
	}
	return nil
}

var errUnknownSetting = errors.New("this release does not know it; upgrade this cluster")

func (f *Following) setConfig(key string, value *string) error {
	if value == nil {
		f.configs[key] = ""
		return nil
	}
	one := map[string]string{key: *value}
	if !tenantcopy.Follows(key) {
		return errUnknownSetting
	}
	if _, err := tenant.Parse(f.source.Name, one); err != nil {
		return err
	}
	if err := CheckTieringDefault(metadata.Configs(f.at.Image, f.at.Node), nil, one); err != nil {
		return err
	}
	f.configs[key] = *value
	return nil
}

// setMember adds one principal to the list that key names, or removes it. Lists follow member by member, so that one override does not
// freeze a list.
func (f *Following) setMember(key, member string, isListed bool) error {
	others := slices.DeleteFunc(slices.Clone(f.members[key]), func(m string) bool { return m == member })
	if isListed {
		if err := f.checkMember(key, member); err != nil {
			return err
		}
		others = append(others, member)
	}
	f.members[key] = others
	f.configs[key] = strings.Join(others, ";")
	return nil
}

// checkMember refuses a principal that this cluster knows. The tenant would take that user away from the operator, and the user
// would enter the tenant.
func (f *Following) checkMember(key, member string) error {
	listed, err := tenant.Parse(f.source.Name, map[string]string{key: member})
	switch {
	case err != nil:
		return err
	case !slices.Equal(tenantcopy.Members(listed)[key], []string{member}):
		return errUnknownSetting
	case key != tenantcopy.PrincipalsKey:
		return nil
	}
	if other, _ := f.at.Image.Tenants().Choose("", "", member); other != nil {
		return fmt.Errorf("it belongs to tenant %s here", other.Name)
	}
	if f.at.isOwnUser(member) {
		return errors.New("this cluster has a user of that name; if it is the same one, add it to the tenant's principals here")
	}
	return nil
}

// isOwnUser reports whether a principal has a password, a right or a quota outside all tenants.
func (at *Rules) isOwnUser(user string) bool {
	_, name, _ := strings.Cut(user, ":")
	if at.Image.HasScramUser(name) || clustersettings.IsSuperUser(at.Image, user) {
		return true
	}
	for r := range at.Image.ACLs() {
		if r.Principal == user {
			return true
		}
	}
	for entity := range at.Image.ClientQuotas() {
		if entity.User.Name == name {
			return true
		}
	}
	return false
}

func quotaEntity(name mirror.SettingName) (entity metadata.QuotaEntity, err error) {
	var parts []metarecord.QuotaEntity
	if err := json.Unmarshal([]byte(name.Of), &parts); err != nil {
		return entity, err
	}
	return metadata.QuotaEntityOf(parts)
}

func (f *Following) setQuota(name mirror.SettingName, value *string) error {
	entity, err := quotaEntity(name)
	if err != nil {
		return err
	}
	record := &metarecord.ClientQuotaRecord{Entity: entity.Parts(), Key: name.Key, Remove: value == nil}
	if value != nil {
		record.Value, err = strconv.ParseFloat(*value, 64)
		if err != nil {
			return err
		}
		if metadata.QuotaCharge(entity).Tenant != f.source.Prefix || entity.IP.Set {
			return errNotTenants
		}
		if err := clientquota.Check(entity, name.Key, record.Value); err != nil {
			return err
		}
	}
	f.Records = append(f.Records, record)
	return nil
}

func (f *Following) setResource(resource metadata.ResourceType, kind configdef.Resource, name mirror.SettingName, value *string) error {
	if tenant.PrefixOf(name.Of) != f.source.Prefix {
		return errNotTenants
	}
	if value != nil && configdef.Lookup(kind, name.Key) == nil {
		return errUnknownSetting
	}
	f.Records = append(f.Records, &metarecord.ConfigRecord{ResourceType: int8(resource), ResourceName: name.Of, Name: name.Key, Value: value})
	return nil
}
