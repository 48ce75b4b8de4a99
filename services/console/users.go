package console

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// user is a name with its SCRAM credentials.
type user struct {
	Name        string
	Credentials []kafkaadmin.Credential
	// Super means that no ACL applies to the user. Only the list of users sets it.
	Super bool
}

func users(r *request) (*page, error) {
	credentials, err := r.admin.Credentials(r.Context())
	if err != nil {
		return nil, err
	}
	byUser := lists.Group(credentials, func(c kafkaadmin.Credential) string { return c.User })
	superUsers := r.admin.SuperUsers(r.Context())
	all := lists.Map(slices.Collect(maps.Keys(byUser)), func(name string) user {
		return user{name, byUser[name], slices.Contains(superUsers, principal.User(name))}
	})
	rows := matching(r, all, func(u user) string { return u.Name })
	slices.SortStableFunc(rows, byShownName(r, func(u user) string { return u.Name }))
	return &page{Template: "users", Title: "Users", Data: fields{"Count": len(all), "Table": paginate(r, rows, nil), "MayEdit": r.clusterRights().Alter}}, nil
}

// namedUser returns the user in the URL, who must exist.
func (r *request) namedUser() (u user, err error) {
	u.Name = r.URL.Query().Get("name")
	if u.Name == "" {
		return u, badInput("The address names no user. Choose one from the list of users.")
	}
	u.Credentials, err = r.admin.Credentials(r.Context(), u.Name)
	return u, err
}

func createUser(r *request) (*page, error) {
	return r.submit(&page{Template: "password", Title: "New user"}, func() (*page, error) {
		name, err := r.postedName(tenantname.User, "name")
		if err != nil {
			return nil, err
		}
		if name == "" {
			return nil, badInput("Name the user.")
		}
		if err := kafkaadmin.CheckNewUser(name); err != nil {
			return nil, badInput("%v.", err)
		}
		switch existing, err := r.admin.Credentials(r.Context(), name); {
		case len(existing) > 0:
			return nil, refuse(http.StatusConflict, "User %.300s exists already. Change the password from the list of users.", r.shown(name))
		case err != nil && !errors.Is(err, kerr.ResourceNotFound):
			return nil, err
		}
		credentials := lists.Map(kafkaadmin.ScramMechanisms(), func(mechanism string) kafkaadmin.Credential {
			return kafkaadmin.Credential{User: name, Mechanism: mechanism, Iterations: kafkaadmin.DefaultIterations}
		})
		return r.done(r.setPassword(credentials), "/users", "Created user %s.", r.shown(name))
	})
}

// changePassword keeps the user's iterations. It also keeps the mechanisms, unless it is a revocation, which sets both.
func changePassword(r *request) (*page, error) {
	u, err := r.namedUser()
	if err != nil {
		return nil, err
	}
	if err := r.precheck(r.mayAlterCluster); err != nil {
		return nil, err
	}
	// The user may also have a PLAIN password in a gateway's file. That one keeps working, so the page warns of it, as the commands do.
	remains := r.admin.FilePassword(r.Context(), u.Name)
	form := &page{Template: "password", Title: "Change the password of " + clip(r.shown(u.Name), 300), Data: fields{"Exists": true}, Warning: r.warning(remains)}
	return r.submit(form, func() (*page, error) {
		if r.PostForm.Has("close-connections") {
			return r.revokePassword(u, remains)
		}
		return r.doneBut(remains, r.setPassword(u.Credentials), "/users", "Changed the password of %s.", r.shown(u.Name))
	})
}

func (r *request) revokePassword(u user, remains error) (*page, error) {
	password, err := r.postedPassword()
	if err != nil {
		return nil, err
	}
	if err := r.admin.RevokePassword(r.Context(), u.Name, password, u.Credentials[0].Iterations); err != nil {
		return nil, err
	}
	return r.doneBut(remains, nil, "/users", "Changed the password of %s, and closed its connections. %s", r.shown(u.Name), r.admin.Remains(r.Context(), u.Name))
}

func (r *request) postedPassword() (string, error) {
	password := r.PostFormValue("password")
	if err := kafkaadmin.CheckPassword(password); err != nil {
		return "", badInput("%v.", err)
	}
	if password != r.PostFormValue("again") {
		return "", badInput("The passwords differ.")
	}
	return password, nil
}

func (r *request) setPassword(credentials []kafkaadmin.Credential) error {
	password, err := r.postedPassword()
	if err != nil {
		return err
	}
	return eachCredential(credentials, func(c kafkaadmin.Credential) error { return r.admin.SetCredential(r.Context(), c, password) })
}

// eachCredential changes a user's credentials one by one, because Kafka takes only one of a user in a request. Its error says how far
// it got.
func eachCredential(credentials []kafkaadmin.Credential, change func(kafkaadmin.Credential) error) error {
	for i, c := range credentials {
		if err := change(c); err != nil && i > 0 {
			return refuse(statusOf(err), "%s was changed, but %s was not. %s", credentials[i-1].Mechanism, c.Mechanism, explain(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// isOnlySuperUser reports whether a user is the only super user of the signed-in user's tenant. It is false for the operator, who can
// name another.
func (r *request) isOnlySuperUser(name string) bool {
	if r.tenant == "" {
		return false
	}
	t := r.console.deps.TenantOf(tenant.PrefixOfPrincipal(r.principal))
	return t != nil && slices.Equal(t.SuperUsers, []string{principal.User(name)})
}

func deleteUser(r *request) (*page, error) {
	u, err := r.namedUser()
	if err != nil {
		return nil, err
	}
	if err := r.precheck(r.mayAlterCluster); err != nil {
		return nil, err
	}
	if r.isOnlySuperUser(u.Name) && r.mayAlterCluster() == nil {
		return nil, refuse(http.StatusConflict, "Nothing was changed: %.300s is the only super user of tenant %s, and only the operator could let "+
			"anybody manage it again. Ask the operator to name another super user first.", u.Name, r.tenant)
	}
	remains := r.admin.FilePassword(r.Context(), u.Name)
	consequence := "This deletes the user's SCRAM passwords, and ends the connections, console sessions and tokens that depend on them. Its ACLs and quotas stay."
	if principal.User(u.Name) == tenant.PrefixOfPrincipal(r.principal).CutFromPrincipal(r.principal) {
		consequence = "You are signed in as this user, and will be locked out. " + consequence
	}
	p, err := r.confirm(confirmation{"Delete user", u.Name, consequence, "delete", "/users"}, func() (*page, error) {
		if err := eachCredential(u.Credentials, func(c kafkaadmin.Credential) error { return r.admin.DeleteCredential(r.Context(), c) }); err != nil {
			return nil, err
		}
		return r.done(nil, "/users", "Deleted user %s. %s", r.shown(u.Name), r.admin.Remains(r.Context(), u.Name))
	})
	if err == nil {
		p.Warning = r.warning(remains)
	}
	return p, err
}
