package testkit

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// The account that Logins has for PLAIN and both SCRAM mechanisms.
const (
	User     = "alice"
	Password = "alice-secret"
)

// Logins is the setup of a single-process cluster that offers every way to authenticate, with sessions of three seconds.
type Logins struct {
	Properties map[string]string
	CA         *pki.Authority
	// Server is the cluster's certificate; Client maps to User.
	Server, Client pki.Identity
	// The addresses of the listeners: Open is PLAINTEXT, MutualTLS is SSL, the other two are SASL_SSL.
	Open, MutualTLS, SASL, Controller string
}

// NewLogins writes the certificates, keys and users.
func NewLogins(t testing.TB) *Logins {
	ca := pki.New(t)
	dir := t.TempDir()
	l := &Logins{
		CA: ca, Server: ca.Issue("server"), Client: ca.Issue(User),
		Open: FreeAddress(t), MutualTLS: FreeAddress(t), SASL: FreeAddress(t), Controller: FreeAddress(t),
	}
	jwks := filepath.Join(dir, "jwks.json")
	users := filepath.Join(dir, "users")
	pki.Write(t, jwks, ca.JWKS())
	pki.Write(t, users, fmt.Appendf(nil, "SCRAM-SHA-256=[name=%s,password=%s]\nSCRAM-SHA-512=[name=%[1]s,password=%[2]s]", User, Password))
	l.Properties = map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,SSL://%s,SASL://%s,CONTROLLER://%s", l.Open, l.MutualTLS, l.SASL, l.Controller),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL:SASL_SSL,CONTROLLER:SASL_SSL",
		"controller.listener.names":      "CONTROLLER",
		"ssl.keystore.location":          l.Server.File,
		"ssl.truststore.location":        ca.File,
		"ssl.client.auth":                "required",
		"ssl.principal.mapping.rules":    "RULE:^CN=(.*?),.*$/$1/",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		"scram.bootstrap.users.file":     users,
		"delegation.token.secret.key":    "test-key",
		"connections.max.reauth.ms":      "3000",

		"listener.name.sasl.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.sasl.plain.sasl.jaas.config":  fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%q;", User, Password),

		"listener.name.sasl.oauthbearer.sasl.oauthbearer.jwks.endpoint.url": "file://" + jwks,
		"listener.name.sasl.oauthbearer.sasl.oauthbearer.expected.audience": pki.Audience,
		"listener.name.sasl.oauthbearer.sasl.oauthbearer.expected.issuer":   pki.Issuer,
	}
	return l
}

// TLS returns a client configuration that offers the Client certificate.
func (l *Logins) TLS() *tls.Config {
	return &tls.Config{RootCAs: l.CA.Pool, Certificates: []tls.Certificate{l.Client.TLS}}
}

// AwaitCertificate waits until the listener at an address presents a certificate.
func (l *Logins) AwaitCertificate(t testing.TB, address string, want pki.Identity) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%s to present certificate %x", address, want.TLS.Leaf.SerialNumber), func() error {
		c, err := tls.Dial("tcp", address, l.TLS())
		Must(t, err)
		defer c.Close()
		if got := c.ConnectionState().PeerCertificates[0]; !got.Equal(want.TLS.Leaf) {
			return fmt.Errorf("it presents %x", got.SerialNumber)
		}
		return nil
	})
}
