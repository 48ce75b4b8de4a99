// Package onboard creates a tenant together with its first super user, and writes the settings of that user's clients.
//
// It must never replace a password that may be in use, or let a new user into a tenant that is in use, unless it is told to.
package onboard

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ErrExists means that the tenant is complete or in use, and that Request.Update is not set.
var ErrExists = errors.New("exists already")

// Request describes a tenant and its first super user.
type Request struct {
	Tenant, User string
	// Password is generated if it is empty.
	Password string
	// Configs are the tenant's settings and limits, as for tenant.Request.
	Configs map[string][]string
	// Listener chooses among the listeners for tenants. It may be empty.
	Listener string
	// Update allows for a tenant that is complete or in use. It gets the settings, and the user gets the password.
	Update bool
	// KeepPassword limits Update to the settings if the user has ever had a password. The tenant may have replaced that, or deleted the user.
	KeepPassword bool
	// OnlyNew refuses every tenant that exists, also one that looks unfinished.
	OnlyNew bool
	// Roots are the CAs that the operator trusts, one of which may have signed the listener's certificate. It may be nil.
	Roots *x509.CertPool
}

// Plan is a request that has been checked against the cluster.
type Plan struct {
	// Client works once Execute has succeeded.
	Client Client
	// Warnings say what else the tenant's clients need.
	Warnings []string
	// KeepsPassword means that the user is left as it is, so Client does not work.
	KeepsPassword bool

	request Request
	action  tenant.Action
}

// cluster is what a plan depends on.
type cluster struct {
	tenants     []report.Tenant
	credentials []kafkaadmin.Credential
	listeners   report.Result[report.Listener]
}

// userName has only what needs no escapes in super.users and in the clients' files.
var userName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@+-]{0,199}$`)

func (r Request) check() error {
	if err := tenant.CheckName(r.Tenant); err != nil {
		return err
	}
	if !userName.MatchString(r.User) {
		return fmt.Errorf("invalid user name %.100q: expected a name inside the tenant, such as admin, of letters, digits and ._@+-", r.User)
	}
	_, err := tenant.Request(r.Tenant, tenant.Create, r.Configs)
	return err
}

// Prepare checks a request, and changes nothing.
func Prepare(ctx context.Context, admin *kafkaadmin.Admin, r Request) (*Plan, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	listeners, err := report.TenantListeners.Get(ctx, admin.Client(), report.Query{})
	if err != nil {
		return nil, err
	}
	tenants, err := report.Tenants.Get(ctx, admin.Client(), report.TenantQuery{})
	if err != nil {
		return nil, err
	}
	credentials, err := admin.Credentials(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the users: %w", err)
	}
	if r.Password == "" {
		r.Password = rand.Text()
	}
	return cluster{tenants.Rows, credentials, listeners}.plan(r)
}

// plan decides whether the request creates the tenant or completes an existing one. It adds the user to the tenant's super users, and
// chooses the listener for the user's clients.
func (c cluster) plan(r Request) (*Plan, error) {
	p := &Plan{request: r, action: tenant.Create}
	login := tenant.LoginName(r.Tenant, r.User)
	if slices.ContainsFunc(c.credentials, func(c kafkaadmin.Credential) bool { return c.User == login }) {
		return nil, fmt.Errorf("a user outside all tenants logs in as %s; choose another name", login)
	}
	configs := map[string]string{}
	others := map[string]map[string]string{}
	for _, t := range c.tenants {
		if t.Name != r.Tenant {
			others[t.Name] = t.Configs
			continue
		}
		if err := c.checkUnfinished(t, r); err != nil && !r.Update {
			return nil, err
		}
		p.action = tenant.Alter
		p.KeepsPassword = r.KeepPassword && c.hasHadPassword(t, r.User)
		maps.Copy(configs, t.Configs)
	}
	for key, values := range r.Configs {
		configs[key] = values[0]
	}
	wanted, _ := tenant.Parse(r.Tenant, configs) // The controller reports what is invalid.

	superUsers := configs[tenant.SuperUsersKey]
	if !slices.Contains(wanted.SuperUsers, principal.User(r.User)) {
		if tenantname.TenantIn(r.User) != "" {
			return nil, fmt.Errorf("the user %q begins with a tenant's name; expected the name alone, such as admin", r.User)
		}
		superUsers = strings.TrimPrefix(superUsers+";"+principal.User(r.User), ";")
	}
	p.request.Configs = map[string][]string{}
	maps.Copy(p.request.Configs, r.Configs)
	p.request.Configs[tenant.SuperUsersKey] = []string{superUsers}

	listeners, err := chooseListener(c.listeners, wanted, new(tenant.Set).With(others), r.Listener)
	if err != nil {
		return nil, err
	}
	p.Client, p.Warnings = newClient(listeners, r)
	// On the tenant's own listener, gateways add the prefix themselves.
	isOwn := slices.Contains(wanted.Listeners, listeners[0].Name)
	if isOwn && !slices.Contains(wanted.Principals, principal.User(r.User)) {
		p.Client.Username = r.User
	}
	return p, nil
}

// checkUnfinished accepts what Execute leaves if it fails: a tenant without topics and other users, whose user lacks a password,
// and whose settings the request would not replace.
func (c cluster) checkUnfinished(t report.Tenant, r Request) error {
	user := r.User
	hasPassword, inUse := c.useOf(t, user)
	if hasPassword {
		return fmt.Errorf("tenant %s %w with the user %s, whose password cannot be shown again", t.Name, ErrExists, user)
	}
	if inUse {
		return fmt.Errorf("tenant %s %w, and has topics or users", t.Name, ErrExists)
	}
	if r.OnlyNew {
		return fmt.Errorf("tenant %s %w", t.Name, ErrExists)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Configs)) {
		if was := t.Configs[key]; was != "" && was != r.Configs[key][0] && key != tenant.SuperUsersKey {
			return fmt.Errorf("tenant %s %w with %s=%s", t.Name, ErrExists, key, was)
		}
	}
	return nil
}

// useOf reports whether a tenant's user has a password, and whether the tenant has topics or other users.
func (c cluster) useOf(t report.Tenant, user string) (hasPassword, inUse bool) {
	prefix := tenant.Prefix(t.Configs[tenant.PrefixKey])
	inUse = t.Topics > 0
	for _, credential := range c.credentials {
		if credential.User == prefix.Add(user) {
			hasPassword = true
		} else if prefix.Owns(credential.User) {
			inUse = true
		}
	}
	return hasPassword, inUse
}

// hasHadPassword takes a super user without a password for a deleted one, if its tenant is in use.
func (c cluster) hasHadPassword(t report.Tenant, user string) bool {
	hasPassword, inUse := c.useOf(t, user)
	stored, _ := tenant.Parse(t.Name, t.Configs) // The controller has accepted them.
	return hasPassword || inUse && slices.Contains(stored.SuperUsers, principal.User(user))
}

// Execute creates the tenant and then its user. After a failure, a new plan for the same request does what is left.
func (p *Plan) Execute(ctx context.Context, admin *kafkaadmin.Admin) error {
	r := p.request
	change, err := tenant.Request(r.Tenant, p.action, r.Configs)
	if err != nil {
		return err
	}
	tenants, err := admin.ChangeTenant(ctx, change)
	if err != nil || p.KeepsPassword {
		return err
	}
	i := slices.IndexFunc(tenants, func(t report.Tenant) bool { return t.Name == r.Tenant })
	if i < 0 {
		return fmt.Errorf("the gateway does not show tenant %s yet, so its user is missing; try again to complete it", r.Tenant)
	}
	stored := tenant.Prefix(tenants[i].Configs[tenant.PrefixKey]).Add(r.User)
	if err := admin.HandOverPassword(ctx, stored, r.Password); err != nil {
		return fmt.Errorf("tenant %s exists, but its user's password is not set; try again to complete it: %w", r.Tenant, err)
	}
	return nil
}

// Check lets the cluster judge the tenant's settings, and changes nothing.
func (p *Plan) Check(ctx context.Context, admin *kafkaadmin.Admin) error {
	change, err := tenant.Request(p.request.Tenant, p.action.DryRun(true), p.request.Configs)
	if err != nil {
		return err
	}
	_, err = admin.ChangeTenant(ctx, change)
	return err
}
