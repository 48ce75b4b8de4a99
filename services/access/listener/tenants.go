package listener

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file decides which tenant a client belongs to. A client can address a tenant by the listener or by the TLS server name, and its
// principal can be one of a tenant's. A tenant's SCRAM users are stored with the tenant's prefix, which the client does not send.

// reserveForTenants marks the listeners on which every client must belong to a tenant. It is a static setting, so that a listener
// does not open up to the whole cluster when its tenant is deleted.
func (s *Server) reserveForTenants(names []string) error {
	for _, name := range names {
		l := s.listeners[strings.ToUpper(name)]
		if l == nil {
			return fmt.Errorf("tenant.listener.names: %q is not a client listener in listeners", name)
		}
		l.forTenants = true
	}
	return nil
}

// ForTenants reports whether the listener is in tenant.listener.names.
func (c *Conn) ForTenants() bool { return c.listener.forTenants }

// mechanisms returns the listener's mechanisms. On a listener for tenants, SCRAM also looks among their users.
func (c *Conn) mechanisms() []sasl.Mechanism {
	if !c.listener.forTenants {
		return c.listener.mechanisms
	}
	addressed := c.server.deps.Image().Tenants().Addressed(c.Listener, c.ServerName())
	own := slices.Clone(c.listener.mechanisms)
	for i := range own {
		if m, ok := scram.Named(own[i].Name); ok {
			own[i].Begin = beginScram(c.tenantAccounts(m, c.listener.scramAccounts[own[i].Name], addressed))
		}
	}
	return own
}

// tenantAccounts finds a user of the tenant that the address selects, if any. A name such as @acme/alice means alice of the tenant
// acme, unless somebody really has that name.
func (c *Conn) tenantAccounts(m scram.Mechanism, find sasl.Accounts, addressed *tenant.Tenant) sasl.Accounts {
	return func(name string, token bool) (*scram.Credential, sasl.Identity, error) {
		if token {
			return find(name, true)
		}
		stored := name
		if addressed != nil && !slices.Contains(addressed.Principals, principal.User(name)) {
			stored = addressed.Prefix.Add(name)
		}
		credential, id, err := find(stored, false)
		tenantName, user, qualified := tenant.SplitLoginName(name)
		if err == nil || !qualified || errors.Is(err, sasl.ErrUnavailable) {
			return credential, id, err
		}
		image := c.server.deps.Image()
		t := image.Tenants().Named(tenantName)
		if t != nil && image.ScramCredential(t.Prefix.Add(user), int8(m)) != nil {
			return find(t.Prefix.Add(user), false)
		}
		// A decoy is a made-up credential, with which a login fails only at its end. Without one, the challenge for @acme/admin would
		// show that acme exists. If sasl.scram.decoy.secret is not set, the cluster's id stands in for it: all gateways have the same,
		// and a listener for tenants never tells it.
		if credential == nil {
			credential = m.Decoy(image.ClusterID(), stored)
		}
		return credential, id, err
	}
}

// chooseTenant puts an authenticated client into its tenant, if it has one, and gives its principal the tenant's prefix. After an error
// the connection must be closed.
func (c *Conn) chooseTenant() error {
	if err := c.checkServerName(); err != nil {
		return err
	}
	image := c.server.deps.Image()
	serverName := c.ServerName()
	t, err := metadata.ChooseTenant(image, c.Listener, serverName, c.Principal)
	switch {
	case err != nil:
		return err
	case t == nil && c.listener.forTenants:
		return fmt.Errorf("no tenant has this listener, the server name %q or the principal %q", serverName, c.Principal)
	case t == nil:
		return nil
	case !c.listener.forTenants:
		return fmt.Errorf("the client belongs to tenant %s, but the listener is not in tenant.listener.names", t.Name)
	case c.Tenant != "" && c.Tenant != t.Prefix:
		return errors.New("the client has moved to another tenant")
	}
	c.Tenant = t.Prefix
	if tenant.PrefixOfPrincipal(c.Principal) == "" {
		c.Principal = t.Prefix.AddToPrincipal(c.Principal)
	}
	if image.Tenants().Addressed("", serverName) == t {
		c.TenantHost = serverName
	}
	return nil
}
