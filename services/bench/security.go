package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/operations/playground"
)

// user is who the load is in a secure cluster.
const user = playground.PlainUser

// The quotas are far above any load, so that they are counted but never throttle.
const (
	quotaBytesPerSecond    = 100 << 30
	quotaRequestsPerSecond = 100_000_000
	quotaRequestPercentage = 1_000_000
)

// certificatesIn is where a cluster of any program has its certificates.
func certificatesIn(dir string) certs.Dir { return playground.Certificates(dir) }

// tlsConfig trusts a folder's authority, as a client and as a server. It presents the key store, if one is named.
func tlsConfig(pki certs.Dir, keyStore string) (*tls.Config, error) {
	ca, err := os.ReadFile(pki.CA())
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("no certificate in %s", pki.CA())
	}
	config := &tls.Config{RootCAs: pool, ClientCAs: pool, MinVersion: tls.VersionTLS13}
	if keyStore != "" {
		config.Certificates = make([]tls.Certificate, 1)
		config.Certificates[0], err = tls.LoadX509KeyPair(keyStore, keyStore)
	}
	return config, err
}

// logInWith has the target's clients use TLS and SCRAM.
func (to *target) logInWith(pki certs.Dir, password string) (err error) {
	to.login = scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	to.tls, err = tlsConfig(pki, "")
	return err
}

func setUserQuota(ctx context.Context, to target) error {
	results, err := to.admin().AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(user)}},
		Ops: []kadm.AlterClientQuotaOp{
			{Key: "producer_byte_rate", Value: quotaBytesPerSecond}, {Key: "consumer_byte_rate", Value: quotaBytesPerSecond},
			{Key: "request_percentage", Value: quotaRequestPercentage},
		},
	}})
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		return fmt.Errorf("set the user's quota: %w", err)
	}
	return nil
}
