package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func entityParts() []string { return []string{"user", "client-id", "ip"} }

// editQuotaPath names a quota in an address, since quotas have no ids.
func editQuotaPath(q kafkaadmin.Quota) string {
	entity, _ := json.Marshal(q.Entity) // It has only strings.
	return "/quotas/edit?" + url.Values{"entity": {string(entity)}, "of": {q.Key}}.Encode()
}

func (r *request) findQuota(entity kafkaadmin.QuotaEntity, key string) (_ kafkaadmin.Quota, found bool, _ error) {
	all, err := r.admin.Quotas(r.Context(), entity)
	q, found := lists.Find(all, func(q kafkaadmin.Quota) bool { return q.Key == key && len(q.Entity) == len(entity) })
	return q, found, err
}

// editQuota changes the quota in the address, or adds one if there is none.
func editQuota(r *request) (*page, error) {
	query := r.URL.Query()
	if !query.Has("entity") {
		return r.submit(&page{Template: "edit-quota", Title: "Set a quota"}, func() (*page, error) { return r.saveQuota(nil) })
	}
	var entity kafkaadmin.QuotaEntity
	if err := json.Unmarshal([]byte(query.Get("entity")), &entity); err != nil || len(entity) == 0 {
		return nil, badInput("The address specifies no quota. Choose one from the list.")
	}
	opened, found, err := r.findQuota(entity, query.Get("of"))
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, refuse(http.StatusNotFound, "There is no such quota; it may have been changed or removed.")
	}
	current, err := r.quotaFields(opened)
	if err != nil {
		return nil, err
	}
	return r.edit(&page{Template: "edit-quota", Title: "Edit a quota", Data: fields{"Exists": true}}, current, "/quotas", func() (*page, error) {
		if r.PostForm.Has("remove") {
			return r.done(r.removeQuota(opened), "/quotas", "Removed %s for %s.", opened.Key, opened.Entity)
		}
		return r.saveQuota(&opened)
	})
}

func (r *request) quotaFields(q kafkaadmin.Quota) (url.Values, error) {
	form := url.Values{"key": {q.Key}, "value": {units.Readable(q.Key, strconv.FormatFloat(q.Value, 'f', -1, 64))}}
	for _, part := range entityParts() {
		name, isSet := q.Entity[part]
		form.Set(part, "")
		if isSet && name == nil {
			form.Set(part, kafkaadmin.DefaultEntity)
		}
		if name == nil {
			continue
		}
		stored := *name
		if stored == string(tenant.PrefixOf(stored)) { // That is the tenant's default.
			stored += acl.Wildcard
		}
		kind := tenantname.Other
		if part == tenantname.UserPart {
			kind = tenantname.User
		}
		written, err := r.editable(kind, stored)
		if err != nil {
			return nil, err
		}
		form.Set(part, written)
	}
	return form, nil
}

func (r *request) postedEntity() (kafkaadmin.QuotaEntity, error) {
	entity := kafkaadmin.QuotaEntity{}
	for _, part := range entityParts() {
		name := r.PostFormValue(part)
		if owner := tenantname.TenantIn(name); owner != "" && name == tenant.LoginName(owner, kafkaadmin.DefaultEntity) {
			name = tenant.LoginName(owner, acl.Wildcard) // That is the tenant's default.
		}
		if name == kafkaadmin.DefaultEntity {
			entity[part] = nil
		} else if name != "" {
			entity[part] = &name
		}
	}
	if len(entity) == 0 {
		return nil, badInput("Name a user, a client id or an address, or %s for each of them.", kafkaadmin.DefaultEntity)
	}
	entity, err := entity.Resolved(r.resolve)
	return entity, asBadInput(err)
}

func (r *request) removeQuota(q kafkaadmin.Quota) error {
	return r.admin.AlterQuotas(r.Context(), q.Entity, map[string]*float64{q.Key: nil}, false)
}

// saveQuota sets the posted quota in the place of the opened one, which may be nil. It sets first, so that a failure lifts no limit.
func (r *request) saveQuota(opened *kafkaadmin.Quota) (*page, error) {
	entity, err := r.postedEntity()
	if err != nil {
		return nil, err
	}
	key := r.PostFormValue("key")
	text := strings.TrimSpace(r.PostFormValue("value"))
	value, err := kafkaadmin.ParseQuota(key, text)
	if err != nil {
		return nil, badInput("The limit %v.", err)
	}
	isEdited := opened == nil || opened.Value != value
	if err := checkHasUnit(key, text); err != nil && isEdited {
		return nil, err
	}
	objection := r.admin.CheckQuota(r.Context(), entity).InForm()
	if objection.Refusal != nil {
		return nil, badInput("%v.", objection.Refusal)
	}
	// stays means that only the value was edited. Otherwise the form names another quota, which it must not overwrite.
	stays := opened != nil && opened.Key == key && opened.Entity.String() == entity.String()
	if !stays {
		// A failure to look must not stop a user who may set quotas but not list them.
		if other, exists, _ := r.findQuota(entity, key); exists {
			hint := ""
			if objection.Warning != nil {
				hint = " " + explain(objection.Warning)
			}
			return nil, refuse(http.StatusConflict, "Nothing was changed: %s has a %s of %s already. Edit that quota in the list.%s",
				entity.Show(r.tenants), key, formatLimit(key, other.Value), hint)
		}
	}
	err = r.admin.AlterQuotas(r.Context(), entity, map[string]*float64{key: &value}, false)
	if err != nil || stays || opened == nil {
		return r.doneBut(objection.Warning, err, "/quotas", "Set %s to %s for %s.", key, text, entity)
	}
	if err := r.removeQuota(*opened); err != nil {
		return nil, refuse(statusOf(err), "The new quota was set, but the old one may remain. %s", explain(err))
	}
	return r.doneBut(objection.Warning, nil, "/quotas", "Set %s to %s for %s, in the place of %s for %s.", key, text, entity, opened.Key, opened.Entity)
}
