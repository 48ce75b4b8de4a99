package connect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"chancery.example/chancery.git/services/lib/tlsconfig"
)

func (p Properties) tls() (*tls.Config, error) {
	s := tlsconfig.SettingsOf(func(key string) string { return p.Get(key) })
	for name, pem := range map[string]*string{"ssl.ca": &s.TrustedCertificates, "ssl.certificate": &s.CertificateChain, "ssl.key": &s.Key} {
		*pem = cmp.Or(*pem, p.Get(name+".pem"))
		if path := p.Get(name + ".location"); path != "" && path != "probe" { // librdkafka's word for the system's certificates
			data, err := os.ReadFile(path)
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
