package otlp

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// transport reaches the collector, through the environment's proxy if there is one, with the certificates that are on disk now.
// Only the sending goroutine uses it.
type transport struct {
	*http.Transport
	logger *slog.Logger
	// keys and trust are the stores of the client's certificate and of the CAs; roots are those that Transport was built with.
	keys, trust *tlsconfig.Store
	roots       *x509.CertPool
	// certificateFile and keyFile come from the environment, and count only if keys has no certificate.
	certificateFile, keyFile string
}

func newTransport(node *configdef.Node, env environment) (*transport, error) {
	settings := tlsconfig.Settings{KeystoreLocation: configdef.OTLPSSLKeystoreLocation.Of(node), TruststoreLocation: configdef.OTLPSSLTruststoreLocation.Of(node)}
	store, err := tlsconfig.Open(settings)
	if err != nil {
		return nil, err
	}
	store.LogSkipped(env.logger)
	t := &transport{logger: env.logger, keys: store, trust: store}
	if name, file := env.lookup("CERTIFICATE"); file != "" && settings.TruststoreLocation == "" {
		if trust, err := tlsconfig.Open(tlsconfig.Settings{TruststoreLocation: file}); err != nil {
			env.ignore(name, err.Error())
		} else {
			trust.LogSkipped(env.logger)
			t.trust = trust
		}
	}
	_, t.certificateFile = env.lookup("CLIENT_CERTIFICATE")
	_, t.keyFile = env.lookup("CLIENT_KEY")
	t.build()
	return t, nil
}

func (t *transport) build() {
	// Not http.ProxyFromEnvironment, which a controller in this process may have disabled.
	proxyFor := httpproxy.FromEnvironment().ProxyFunc()
	t.roots = t.trust.Roots()
	t.Transport = &http.Transport{
		Proxy:               func(r *http.Request) (*url.URL, error) { return proxyFor(r.URL) },
		TLSHandshakeTimeout: defaultTimeout,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: t.roots, GetClientCertificate: t.clientCertificate},
	}
}

// RoundTrip starts over with new connections when the CAs have changed, because a tls.Config cannot be altered.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.trust.Reload(t.logger)
	if t.trust.Roots() != t.roots {
		t.CloseIdleConnections()
		t.build()
	}
	return t.Transport.RoundTrip(r)
}

func (t *transport) clientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	t.keys.Reload(t.logger)
	if c := t.keys.Certificate(); c != nil {
		return c, nil
	}
	if t.certificateFile == "" && t.keyFile == "" {
		return &tls.Certificate{}, nil
	}
	c, err := config.ReadKeyPair(t.certificateFile, t.keyFile)
	if err != nil {
		return nil, fmt.Errorf("%[1]sCLIENT_CERTIFICATE and %[1]sCLIENT_KEY: %[2]w", variablePrefix, err)
	}
	return &c, nil
}
