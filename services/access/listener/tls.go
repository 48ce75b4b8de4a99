package listener

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
)

// tlsServer is the TLS side of a listener.
type tlsServer struct {
	base  *tls.Config
	rules principal.Rules
	store atomic.Pointer[tlsconfig.Store]
	// hosts are the advertised names. A renewed certificate is refused if it lacks one that the old certificate has.
	hosts []string
	// rejected is why the dynamic settings are not in use; nil if they are.
	rejected atomic.Pointer[error]
}

// newTLSServer takes the listener's own view of the settings.
func newTLSServer(node *configdef.Node, e Endpoint, prefix metadata.HostPrefix) (t *tlsServer, err error) {
	// Without resumption every connection is checked against the current trust store. Small first records only help browsers.
	t = &tlsServer{base: &tls.Config{SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}}
	clientAuth := configdef.SSLClientAuth
	if e.Protocol == SASLSSL {
		clientAuth = configdef.ListenerKey(e.Name, "", clientAuth) // KIP-684
	}
	switch clientAuth.Of(node) {
	case "required":
		t.base.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		t.base.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if err := setVersions(t.base, configdef.SSLEnabledProtocols.Of(node)); err != nil {
		return nil, fmt.Errorf("ssl.enabled.protocols: %w", err)
	}
	if err := setCipherSuites(t.base, configdef.SSLCipherSuites.Of(node)); err != nil {
		return nil, fmt.Errorf("ssl.cipher.suites: %w", err)
	}
	t.rules, err = principal.ParseRules(configdef.SSLPrincipalMappingRules.Of(node))
	if err != nil {
		return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	if !configdef.SSLAllowSanChanges.Of(node) {
		t.hosts = []string{e.Advertised.Host}
		if prefix != "" {
			t.hosts = append(t.hosts, prefix.Add(1, e.Advertised.Host)) // A wildcard has all brokers, or none.
		}
	}
	store, err := t.open(tlsconfig.SettingsOf(node.Text))
	t.store.Store(store)
	return t, err
}

func (t *tlsServer) open(settings tlsconfig.Settings) (*tlsconfig.Store, error) {
	store, err := tlsconfig.Open(settings)
	switch {
	case err != nil:
		return nil, err
	case store.Certificate() == nil:
		return nil, errors.New("TLS needs a key: set ssl.keystore.location, or ssl.keystore.key and ssl.keystore.certificate.chain")
	case store.Roots() == nil && t.base.ClientAuth != tls.NoClientCert:
		// Falling back on the system's roots would let in anyone with a public certificate.
		return nil, errors.New("ssl.client.auth needs the clients' CA: set ssl.truststore.location or ssl.truststore.certificates")
	}
	store.AcceptRenewal = t.checkHosts
	return store, nil
}

func (t *tlsServer) checkHosts(old, next *x509.Certificate) error {
	for _, host := range t.hosts {
		if old.VerifyHostname(host) == nil && next.VerifyHostname(host) != nil {
			return fmt.Errorf("the new certificate lacks the advertised name %s; expected one with it, or a restart with another advertised name", host)
		}
	}
	return nil
}

// config returns the configuration for one handshake, with the current certificates.
func (t *tlsServer) config() *tls.Config {
	c := t.base.Clone()
	store := t.store.Load()
	c.GetCertificate = store.CertificateFor
	c.ClientCAs = store.Roots()
	return c
}

func (t *tlsServer) principalOf(c *x509.Certificate) (string, error) {
	name, err := principal.DistinguishedName(c.RawSubject)
	if err != nil {
		return "", err
	}
	p, ok := t.rules.Apply(name)
	if !ok {
		return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %q", name)
	}
	return p, nil
}

func setVersions(c *tls.Config, names []string) error {
	c.MinVersion = tls.VersionTLS12
	c.MaxVersion = tls.VersionTLS13
	for _, name := range names {
		// Old configurations still list the last two. Java accepts the names and disables the protocols, and so do we.
		if !slices.Contains([]string{"TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1"}, name) {
			return fmt.Errorf("unknown protocol %q; expected TLSv1.2 or TLSv1.3", name)
		}
	}
	if len(names) > 0 && !narrowVersions(c, slices.Contains(names, "TLSv1.2"), slices.Contains(names, "TLSv1.3")) {
		return errors.New("expected TLSv1.2, TLSv1.3 or both")
	}
	return nil
}

// narrowVersions turns versions off, and reports whether one is left.
func narrowVersions(c *tls.Config, keep12, keep13 bool) bool {
	if !keep12 {
		c.MinVersion = tls.VersionTLS13
	}
	if !keep13 {
		c.MaxVersion = tls.VersionTLS12
	}
	return c.MinVersion <= c.MaxVersion
}

// setCipherSuites restricts the suites. Go cannot choose among those of TLS 1.3: naming one enables all three.
func setCipherSuites(c *tls.Config, names []string) error {
	suites := tls.CipherSuites()
	tls13 := false
	var supported []string
	for _, s := range suites {
		supported = append(supported, s.Name)
	}
	for _, name := range names {
		switch i := slices.Index(supported, name); {
		case i < 0:
			return fmt.Errorf("%s is not supported; expected some of %v", name, supported)
		case slices.Contains(suites[i].SupportedVersions, tls.VersionTLS13):
			tls13 = true
		default:
			c.CipherSuites = append(c.CipherSuites, suites[i].ID)
		}
	}
	if len(names) > 0 && !narrowVersions(c, len(c.CipherSuites) > 0, tls13) {
		return errors.New("none of the suites belongs to a protocol in ssl.enabled.protocols")
	}
	return nil
}
