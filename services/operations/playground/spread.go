package playground

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
)

const spreadTimeout = 10 * time.Second

// spreadClients has a gateway close its connections one by one, so that their clients learn of the other gateways.
func spreadClients(ctx context.Context, dir string, gateway Process) error {
	scheme := "http"
	transport := &http.Transport{DisableKeepAlives: true}
	if _, err := ReadSecrets(dir); err == nil {
		scheme = "https"
		transport.TLSClientConfig, err = adminTLS(dir)
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+"://"+gateway.Addresses[addressAdmin]+"/connections/spread", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	return nil
}

// adminTLS has the certificate that the gateways of a secure playground want for a change at their admin ports.
func adminTLS(dir string) (*tls.Config, error) {
	pki := Certificates(dir)
	admin, err := tls.LoadX509KeyPair(pki.Role(mtls.Admin), pki.Role(mtls.Admin))
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(pki.CA())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{Certificates: []tls.Certificate{admin}, RootCAs: roots, ServerName: mtls.Gateway.DNSName()}, nil
}
