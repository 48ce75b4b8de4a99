package listener

import "fmt"

// sentName returns the name that the client has asked for with TLS, if any.
func (c *Conn) sentName() string {
	if c.tls == nil {
		return c.localServerName
	}
	return c.tls.ConnectionState().ServerName
}

// splitName splits the TLS server name into the storage node that its prefix names (broker.host.prefixes) and the host after it.
// named is false if there is no such prefix. A name that is registered as a tenant's server name is never split, even if it seems to have one.
func (c *Conn) splitName() (node int32, host string, named bool) {
	name := c.sentName()
	node, host, named = c.server.config.HostPrefixes[c.Listener].Cut(name)
	if !named || c.server.deps.Image().Tenants().Addressed("", name) != nil {
		return 0, name, false
	}
	return node, host, true
}

// ServerName returns the name that the client has asked for with TLS, if any, without the prefix that names a storage node.
func (c *Conn) ServerName() string {
	_, host, _ := c.splitName()
	return host
}

// NamedNode returns the storage node that the client's server name stands for, if any.
func (c *Conn) NamedNode() (int32, bool) {
	node, _, named := c.splitName()
	return node, named
}

// checkServerName refuses a server name with two meanings: as a whole it belongs to one tenant, and without a broker's prefix it belongs
// to another. A guess could put records into the wrong tenant.
func (c *Conn) checkServerName() error {
	name := c.sentName()
	tenants := c.server.deps.Image().Tenants()
	_, host, named := c.server.config.HostPrefixes[c.Listener].Cut(name)
	if !named {
		return nil
	}
	if whole, rest := tenants.Addressed("", name), tenants.Addressed("", host); whole != nil && rest != nil && whole != rest {
		return fmt.Errorf("%q is a server name of tenant %s, and names a broker of tenant %s; change it or broker.host.prefixes", name, whole.Name, rest.Name)
	}
	return nil
}
