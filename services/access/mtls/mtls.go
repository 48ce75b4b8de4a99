// Package mtls is mutual TLS between the processes of a cluster. A certificate names a role, not a host: instances come and go,
// and register their own addresses.
//
// It owns roles, modes and handshakes. It must never decide what a role may do.
package mtls

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/extensions/report"
)

// Role is what a certificate's holder is. The zero value is a peer without a certificate.
type Role string

// The roles: one per service, and two for the admin port.
const (
	Controller  Role = "controllerd"
	Storage     Role = "storaged"
	Coordinator Role = "coordinatord"
	Tiering     Role = "tiering"
	Mirroring   Role = "mirroring"
	Gateway     Role = "gateway"
	Admin       Role = "admin"
	Monitor     Role = "monitor"
)

// Domain follows the role in a certificate's DNS name.
const Domain = ".chancery"

// Services returns the roles of the cluster's own processes.
func Services() []Role { return []Role{Controller, Storage, Coordinator, Tiering, Mirroring, Gateway} }

// Roles returns all roles.
func Roles() []Role { return append(Services(), Admin, Monitor) }

// DNSName is the subject alternative name that grants the role.
func (r Role) DNSName() string { return string(r) + Domain }

// roleOf returns the one role that a certificate names. Wildcards do not count.
func roleOf(c *x509.Certificate) (Role, error) {
	named := slices.DeleteFunc(Roles(), func(r Role) bool { return !slices.Contains(c.DNSNames, r.DNSName()) })
	if len(named) != 1 {
		return "", fmt.Errorf("certificate %q names %d roles; expected one DNS name such as %s", c.Subject, len(named), Storage.DNSName())
	}
	return named[0], nil
}

// Mode is a step of turning TLS on. Processes in adjacent modes work together, so each step is a rolling restart.
type Mode string

// The modes, in order.
const (
	// Allow accepts TLS and plaintext, and dials plaintext.
	Allow Mode = "allow"
	// Prefer accepts TLS and plaintext, and dials TLS.
	Prefer Mode = "prefer"
	// Require accepts and dials only TLS.
	Require Mode = "require"
)

// Config says where a process's certificates are.
type Config struct {
	// Keystore is a PEM file with the unencrypted key and its certificate chain; Truststore is a PEM file of CAs. The embedded
	// etcd reads the same files, and knows no other format.
	Keystore, Truststore string
	Mode                 Mode
	Logger               *slog.Logger
}

// Identity is a process's certificate and the CAs that it trusts; nil means no TLS. It is a lifecycle.Service that reloads both.
type Identity struct {
	Config
	role     Role
	store    *tlsconfig.Store
	stop     context.CancelFunc
	warnings ratelimit.Log
}

// Load reads the files, and checks that peers with the same trust store would accept the certificate.
func Load(c Config) (*Identity, error) {
	if _, err := config.ReadKeyPair(c.Keystore, c.Keystore); err != nil {
		return nil, fmt.Errorf("key store %q: %w; expected a PEM file with an unencrypted key and its certificate", c.Keystore, err)
	}
	if cas, err := config.ReadFile(c.Truststore); err != nil || !x509.NewCertPool().AppendCertsFromPEM(cas) {
		return nil, fmt.Errorf("trust store %q: %w; expected a PEM file with the cluster's CA", c.Truststore, cmp.Or(err, errors.New("no certificate")))
	}
	store, err := tlsconfig.Open(tlsconfig.Settings{KeystoreLocation: c.Keystore, TruststoreLocation: c.Truststore})
	if err != nil {
		return nil, err
	}
	id := &Identity{Config: c, store: store}
	chain, err := x509.ParseCertificates(bytes.Join(store.Certificate().Certificate, nil))
	if err == nil {
		id.role, err = id.verify(chain, x509.ExtKeyUsageClientAuth, Roles())
	}
	if err != nil {
		return nil, fmt.Errorf("key store %q: %w", c.Keystore, err)
	}
	store.AcceptRenewal = func(_, next *x509.Certificate) error {
		if role, _ := roleOf(next); role != id.role {
			return fmt.Errorf("the new certificate does not have the role %s", id.role)
		}
		return nil
	}
	return id, nil
}

// Role returns the role of the process's own certificate.
func (id *Identity) Role() Role { return id.role }

// Dials reports whether outgoing connections use TLS.
func (id *Identity) Dials() bool { return id != nil && id.Mode != Allow }

// Required reports whether plaintext peers are refused.
func (id *Identity) Required() bool { return id != nil && id.Mode == Require }

// Expiry returns when the current certificate expires.
func (id *Identity) Expiry() time.Time { return id.store.Expiry() }

// Validity describes the current certificate.
func (id *Identity) Validity() report.Validity { return id.store.Validity() }

// verify checks a chain against the current CAs and returns its role, which must be one of want.
func (id *Identity) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage, want []Role) (Role, error) {
	if len(chain) == 0 {
		return "", errors.New("no certificate")
	}
	options := x509.VerifyOptions{Roots: id.store.Roots(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return "", err
	}
	role, err := roleOf(chain[0])
	if err == nil && !slices.Contains(want, role) {
		return "", fmt.Errorf("certificate %q has the role %s; expected one of %v", chain[0].Subject, role, want)
	}
	return role, err
}

// ClientConfig returns the TLS settings for dialing a server with one of the given roles.
func (id *Identity) ClientConfig(servers ...Role) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return id.store.Certificate(), nil },
		// The built-in check wants a host name and a fixed set of CAs; VerifyConnection replaces it.
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection checks the chain and the role.
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := id.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth, servers)
			if err != nil {
				id.Warn("refused a server's certificate", "error", err)
			}
			return err
		},
	}
}

// Warn logs a refusal, at most one per second: strangers must not be able to fill the log.
func (id *Identity) Warn(msg string, args ...any) {
	if _, ok := id.warnings.Allow(time.Now(), time.Second, 1); ok {
		id.Logger.Warn(msg, args...)
	}
}

// Start begins to watch the files.
func (id *Identity) Start(ctx context.Context) error {
	ctx, id.stop = context.WithCancel(context.WithoutCancel(ctx))
	id.store.LogSkipped(id.Logger)
	go id.store.Watch(ctx, id.Logger)
	return nil
}

// Stop stops watching the files.
func (id *Identity) Stop(context.Context) error {
	id.stop()
	return nil
}

// Failed returns nil: a broken file leaves the previous certificate in use.
func (id *Identity) Failed() <-chan error { return nil }

// Ready reports a certificate that peers will refuse.
func (id *Identity) Ready() error {
	if time.Now().After(id.Expiry()) {
		return fmt.Errorf("the certificate in %s expired on %s", id.Keystore, id.Expiry().Format(time.RFC3339))
	}
	return nil
}

// Warning reports files that cannot be reloaded. The previous certificates still serve.
func (id *Identity) Warning() error {
	if err := id.store.Err(); err != nil {
		return fmt.Errorf("TLS between services keeps its previous certificates: %w", err)
	}
	return nil
}
