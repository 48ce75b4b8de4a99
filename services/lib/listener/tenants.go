package listener

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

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

func (c *Conn) serverName() string {
	if c.tls == nil {
		return c.localServerName
	}
	return c.tls.ConnectionState().ServerName
}

// mechanisms returns the listener's mechanisms. If the address already selects a tenant, SCRAM looks among that tenant's users.
func (c *Conn) mechanisms() []sasl.Mechanism {
	if !c.listener.forTenants {
		return c.listener.mechanisms
	}
	t := c.server.deps.Image().Tenants().Addressed(c.Listener, c.serverName())
	own := slices.Clone(c.listener.mechanisms)
	for i := range own {
		if find := c.listener.scramAccounts[own[i].Name]; find != nil && t != nil {
			own[i].Begin = beginScram(func(name string, token bool) (*scram.Credential, sasl.Identity, error) {
				if !token && !slices.Contains(t.Principals, principal.User(name)) {
					name = t.Prefix.Add(name)
				}
				return find(name, token)
			})
		}
	}
	return own
}

// chooseTenant puts an authenticated client into its tenant, if it has one. After an error the connection must be closed.
func (c *Conn) chooseTenant() error {
	tenants, serverName := c.server.deps.Image().Tenants(), c.serverName()
	t, err := tenants.Choose(c.Listener, serverName, c.Principal)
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
	if tenants.Addressed("", serverName) == t {
		c.TenantHost = serverName
	}
	return nil
}
