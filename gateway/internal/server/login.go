package server

import (
	"net"
	"slices"
)

// identify passes on to the handlers who the client is. No request may be running.
func (c *conn) identify() {
	c.info.Host = "/" + c.client.Address.String()
	c.info.Principal = c.client.Principal
	c.info.TokenRequests = c.client.TokenRequests
	c.info.Tenant = c.client.Tenant
	c.info.TenantHost = c.client.TenantHost
	c.info.Groups = c.client.Groups
	c.info.Encrypted = c.client.IsEncrypted()
	c.info.ServerName = c.client.ServerName()
	if peer, ok := c.client.Socket.RemoteAddr().(*net.TCPAddr); ok && peer.IP.Equal(c.client.Address.AsSlice()) {
		c.info.SourcePort = uint16(peer.Port)
	}
}

// APIVersions answers an ApiVersions request before the SASL login.
func (c *conn) APIVersions(request []byte) ([]byte, error) {
	c.identify()
	b := batch{conn: c, frame: frame{data: request}}
	if err := b.add(0, len(request), c.s.deps.Now()); err != nil {
		return nil, err
	}
	x := &b.exchanges[0]
	m, err := x.api.Handle(c.s.deps.Handlers, c.s.ctx, &x.req)
	if err != nil {
		return nil, err
	}
	defer m.Release()
	return slices.Clone(m.B[sizeLength:]), nil
}

// reauthenticate hands the connection to the listener for a new login, once all earlier requests are answered.
func (c *conn) reauthenticate(handshake []byte) error {
	c.awaitAnswers()
	if err := c.client.Reauthenticate(handshake, c.reader); err != nil {
		return err
	}
	// The principal cannot change.
	c.info.TokenRequests = c.client.TokenRequests
	c.info.Groups = c.client.Groups
	return nil
}
