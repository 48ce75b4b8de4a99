package clientconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/cluster/config"
)

// TLS reads the stores and certificates that the ssl settings name, whatever the protocol is.
func (p Properties) TLS() (*tls.Config, error) {
	s := tlsconfig.SettingsOf(func(key string) string { return p.Get(key) })
	for name, pem := range map[string]*string{"ssl.ca": &s.TrustedCertificates, "ssl.certificate": &s.CertificateChain, "ssl.key": &s.Key} {
		*pem = cmp.Or(*pem, p.Get(name+".pem"))
		if path := p.Get(name + ".location"); path != "" && path != "probe" { // librdkafka's word for the system's certificates
			data, err := config.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("%s.location: %w", name, err)
			}
			*pem = string(data)
		}
	}
	store, err := tlsconfig.Open(s)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{RootCAs: store.Roots(), Certificates: store.Certificates(), MinVersion: tls.VersionTLS12}
	const identification = "ssl.endpoint.identification.algorithm"
	if _, set := p[identification]; strings.EqualFold(p.Get("enable.ssl.certificate.verification"), "false") {
		c.InsecureSkipVerify = true
	} else if set && strings.EqualFold(cmp.Or(p.Get(identification), "none"), "none") {
		// Go cannot skip only the host name, so the chain is verified here.
		c.InsecureSkipVerify = true
		c.VerifyConnection = func(state tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: store.Roots(), Intermediates: x509.NewCertPool()}
			for _, certificate := range state.PeerCertificates[1:] {
				options.Intermediates.AddCert(certificate)
			}
			_, err := state.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return c, nil
}

// Secure adds TLS to a connection to address, unless config is nil. It closes the connection if that fails.
func Secure(ctx context.Context, conn net.Conn, address string, config *tls.Config) (net.Conn, error) {
	if config == nil {
		return conn, nil
	}
	config = config.Clone()
	host, _, _ := net.SplitHostPort(address) // it has been dialled
	config.ServerName = cmp.Or(config.ServerName, host)
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
