package listener

import (
	"crypto/tls"

	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
)

// The client of a suspended tenant is refused within its SASL login or its TLS handshake, if the listener has either. Clients report a
// failed login to their application, whereas they only reconnect if the connection is closed afterwards.

// checkSuspension fails if the user's tenant may not connect. All other reasons to refuse a user are left to chooseTenant.
func (c *Conn) checkSuspension(user string) error {
	t, _ := c.server.deps.Image().Tenants().Choose(c.Listener, c.ServerName(), user)
	return t.CheckConnect()
}

// loginMechanisms returns the mechanisms for a Kafka client.
func (c *Conn) loginMechanisms() []sasl.Mechanism {
	if !c.listener.forTenants {
		return c.mechanisms()
	}
	var all []sasl.Mechanism
	for _, m := range c.mechanisms() {
		all = append(all, m.Admitting(c.checkSuspension))
	}
	return all
}

// handshakeConfig returns the configuration for a Kafka client's TLS handshake. Without SASL, that is its whole login.
func (c *Conn) handshakeConfig() *tls.Config {
	config := c.listener.tls.config()
	if !c.listener.forTenants || c.listener.mechanisms != nil {
		return config
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		user := principal.Anonymous
		if len(state.PeerCertificates) > 0 {
			user, _ = c.listener.tls.principalOf(state.PeerCertificates[0]) // The login reports the error.
		}
		// The connection cannot tell its server name before the handshake has ended.
		standIn := Conn{Listener: c.Listener, server: c.server, listener: c.listener, localServerName: state.ServerName}
		return standIn.checkSuspension(user)
	}
	return config
}
