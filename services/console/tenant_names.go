package console

import (
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// showTenants lets the operator's users read @acme/orders for a stored name.
func (r *request) showTenants() {
	if r.tenant != "" {
		return
	}
	r.tenants = tenantname.NewTenants(func() map[string]tenant.Prefix {
		client, err := r.newClient() // The page's own is closed by the time that the page is rendered.
		if err != nil {
			return nil
		}
		defer client.Close()
		d, _ := kafkaadmin.New(client).Directory(r.Context(), "") // A stored name is right too, and only harder to read.
		return d.Prefixes
	})
}

// resolve is the tenantname.Func for what the user has entered.
func (r *request) resolve(kind tenantname.Kind, written string) (string, error) {
	return r.admin.ResolveName(r.Context())(kind, written)
}

// asBadInput words the refusal of a name for a form.
func asBadInput(err error) error {
	if errcode.Of(err) == errcode.InvalidRequest {
		return badInput("%s", errcode.Text(err))
	}
	return err
}

// postedName resolves a field of a form.
func (r *request) postedName(kind tenantname.Kind, field string) (string, error) {
	name, err := r.resolve(kind, strings.TrimSpace(r.FormValue(field)))
	return name, asBadInput(err)
}

// editable returns what a form must have for a stored name, so that it means the same when it is posted.
func (r *request) editable(kind tenantname.Kind, stored string) (string, error) {
	if shown := r.shown(stored); tenant.PrefixOf(stored) != "" {
		if meant, err := r.resolve(kind, shown); err == nil && meant == stored {
			return shown, nil
		}
	}
	d, err := r.admin.DirectoryFor(r.Context(), stored)
	return d.Resolver().Escape(kind, stored), err
}

// shown returns a stored name as the user reads it.
func (r *request) shown(stored string) string { return tenantname.Name(stored).Show(r.tenants) }

// spellings returns a value in both spellings, so that a search finds either.
func (r *request) spellings(value tenantname.Shower) string {
	return value.Show(nil) + " " + value.Show(r.tenants)
}
