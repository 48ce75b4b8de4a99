package console

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// mayChangeTenants reports whether the user is an operator with the rights to change tenants.
func (r *request) mayChangeTenants() bool {
	if r.tenant != "" {
		return false
	}
	rights := r.clusterRights()
	return rights.Alter && rights.AlterConfigs
}

// ofTenant looks up the tenant in the path, for a form that changes it.
func ofTenant(handle func(*request, report.Tenant) (*page, error)) func(*request) (*page, error) {
	return func(r *request) (*page, error) {
		if !r.mayChangeTenants() {
			return nil, refuse(http.StatusForbidden, "Only the operator can change a tenant, with Alter and AlterConfigs permission on the cluster.")
		}
		t, err := r.findTenant(r.PathValue("tenant"))
		if err != nil {
			return nil, err
		}
		if err := r.pin("tenant "+t.Name, t.Configs[tenant.PrefixKey]); err != nil {
			return nil, err
		}
		return handle(r, t)
	}
}

func (r *request) changeTenant(name string, action tenant.Action, configs url.Values) error {
	if err := tenant.CheckName(name); err != nil {
		return badInput("%v.", err)
	}
	change, err := tenant.Request(name, action, configs)
	if err == nil {
		_, err = r.admin.ChangeTenant(r.Context(), change)
	}
	return err
}

// limitField is one limit in the form. Was is the Value with which the form was first shown.
type limitField struct {
	report.Usage
	Value, Was, Placeholder string
}

// editLimits is the form for a tenant's limits and pools. It sends only the fields that the user has edited, and so keeps what somebody else has
// changed meanwhile.
func editLimits(r *request, t report.Tenant) (*page, error) {
	usage, err := report.TenantUsage.Get(r.Context(), r.kafka, report.UsageQuery{TenantName: t.Name})
	if err != nil {
		return nil, err
	}
	fieldOf := func(u report.Usage) limitField {
		l, _ := tenant.LimitOf(u.Key) // The report is this gateway's.
		current := units.Readable(u.Key, t.Configs[u.Key])
		f := limitField{Usage: u, Value: current, Was: current, Placeholder: tenant.Unlimited}
		if n := l.Definition().Default; n > 0 {
			f.Placeholder = units.Readable(u.Key, strconv.FormatInt(n, 10))
		}
		if r.PostForm.Has(u.Key) {
			f.Value = strings.TrimSpace(r.PostFormValue(u.Key))
			f.Was = r.PostFormValue("was." + u.Key)
		}
		return f
	}
	main, other := splitLimits(usage.Rows)
	pools := r.poolFields(t)
	data := fields{"Name": t.Name, "Pools": pools, "Limits": lists.Map(main, fieldOf), "OtherLimits": lists.Map(other, fieldOf)}
	return r.submit(&page{Template: "tenant-limits", Title: "Limits of " + t.Name, Data: data}, func() (*page, error) {
		changes := url.Values{}
		for _, f := range lists.Map(usage.Rows, fieldOf) {
			if f.Value == f.Was {
				continue
			}
			if err := checkHasUnit(f.Key, f.Value); err != nil {
				return nil, err
			}
			value, err := kafkaadmin.PlainTenantValue(f.Key, f.Value)
			if err != nil {
				return nil, badInput("Invalid limit %v.", err)
			}
			changes.Set(f.Key, value)
		}
		for _, f := range pools {
			if f.Value != f.Was {
				changes.Set(f.Key, f.Value)
			}
		}
		if len(changes) == 0 {
			return r.unchanged(tenantPath(t.Name))
		}
		err := r.changeTenant(t.Name, tenant.Alter, changes)
		return r.done(err, tenantPath(t.Name), "Changed %s for tenant %s.", describeChanges(changes), t.Name)
	})
}

// describeChanges names each value as it was read, such as "max.local.bytes to 100GiB".
func describeChanges(changes url.Values) string {
	return strings.Join(lists.Map(slices.Sorted(maps.Keys(changes)), func(key string) string {
		return key + " to " + cmp.Or(units.Readable(key, changes.Get(key)), "its default")
	}), ", ")
}

func suspendTenant(r *request, t report.Tenant) (*page, error) {
	if !r.posted() {
		r.Form.Set("suspension", t.Configs[tenant.SuspendedKey])
	}
	form := &page{Template: "suspend-tenant", Title: "Suspend " + t.Name, Data: fields{"Name": t.Name}}
	return r.submit(form, func() (*page, error) {
		suspension := tenant.Suspension(r.PostFormValue("suspension"))
		if suspension != tenant.Suspended && suspension != tenant.ReadOnly {
			return nil, badInput("Choose what the tenant's clients may still do.")
		}
		if string(suspension) == t.Configs[tenant.SuspendedKey] {
			return r.unchanged(tenantPath(t.Name))
		}
		if err := r.checkTyped(t.Name); err != nil {
			return nil, err
		}
		err := r.changeTenant(t.Name, tenant.Alter, url.Values{tenant.SuspendedKey: {string(suspension)}})
		return r.done(err, tenantPath(t.Name), "Suspended tenant %s.", t.Name)
	})
}

func resumeTenant(r *request, t report.Tenant) (*page, error) {
	if cmp.Or(t.Configs[tenant.SuspendedKey], tenant.NotSuspended) == tenant.NotSuspended {
		return r.unchanged(tenantPath(t.Name))
	}
	err := r.changeTenant(t.Name, tenant.Alter, url.Values{tenant.SuspendedKey: {tenant.NotSuspended}})
	return r.done(err, tenantPath(t.Name), "Resumed tenant %s.", t.Name)
}

// shareTopic is the form that lets another tenant, the reader, read a topic of the owner. The share is stored with the reader, so that
// is the tenant which is changed.
func shareTopic(r *request, owner report.Tenant) (*page, error) {
	all, err := report.Tenants.Get(r.Context(), r.kafka, report.TenantQuery{})
	if err != nil {
		return nil, err
	}
	topics, _ := r.admin.Topics(r.Context()) // They are only suggestions.
	prefix := tenant.Prefix(owner.Configs[tenant.PrefixKey])
	form := &page{Template: "share-topic", Title: "Share a topic of " + owner.Name, Data: fields{
		"Name":    owner.Name,
		"Topics":  lists.Pick(topics, func(t kafkaadmin.Topic) (string, bool) { return prefix.Cut(t.Name), prefix.Owns(t.Name) }),
		"Readers": lists.Pick(all.Rows, func(t report.Tenant) (string, bool) { return t.Name, t.Name != owner.Name }),
	}}
	return r.submit(form, func() (*page, error) {
		field := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
		ownersName := strings.TrimPrefix(field("topic"), tenant.LoginName(owner.Name, ""))
		s := report.Share{Owner: owner.Name, Topic: ownersName, Reader: field("reader"), As: field("as")}
		err := r.changeTenant(s.Reader, tenant.Share, tenant.ShareConfigs(s.Source(), s.As, r.PostForm.Has(tenant.AcceptCollisionsKey)))
		return r.done(err, tenantPath(owner.Name), "Shared %s with tenant %s.", s.Source(), s.Reader)
	})
}

func unshareTopic(r *request, reader report.Tenant) (*page, error) {
	topic := r.FormValue("topic")
	back := tenantPath(cmp.Or(r.FormValue("from"), reader.Name))
	share := url.Values{tenant.SharedTopicKey: {topic}}
	if err := r.precheck(func() error { return r.changeTenant(reader.Name, tenant.Unshare.DryRun(true), share) }); err != nil {
		return nil, err
	}
	consequence := "For tenant " + reader.Name + " the topic is then deleted, and its groups lose their offsets in it. The owner keeps the topic."
	stored, _ := r.resolve(tenantname.Topic, topic) // With an error the name is unchanged.
	return r.confirm(confirmation{"Stop sharing", stored, consequence, reader.Name, back}, func() (*page, error) {
		err := r.changeTenant(reader.Name, tenant.Unshare, share)
		return r.done(err, back, "Stopped sharing %s with tenant %s.", topic, reader.Name)
	})
}
