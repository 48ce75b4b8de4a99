// Package tlsconfig loads keys and certificates from PEM, JKS, JCEKS and PKCS12 stores, and reloads them when the files change.
//
// It owns the store formats and Kafka's ssl.keystore.* and ssl.truststore.* settings. It must never open a connection or decide
// what a peer may do.
package tlsconfig

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	// PollInterval is how often files are checked for changes.
	PollInterval = 2 * time.Second
)

// Settings say where the key and the trusted certificates are. Either store may be left out.
type Settings struct {
	KeystoreLocation, KeystorePassword string
	// KeyPassword protects the key itself; empty means KeystorePassword.
	KeyPassword string
	// Key and CertificateChain are PEM text, in place of KeystoreLocation.
	Key, CertificateChain string

	TruststoreLocation, TruststorePassword string
	// TrustedCertificates is PEM text, in place of TruststoreLocation.
	TrustedCertificates string
}

// SettingsOf reads the settings by Kafka's names. The store types are not needed: a file's first bytes identify its format.
func SettingsOf(get func(key string) string) Settings {
	return Settings{
		KeystoreLocation:    get(string(configdef.SSLKeystoreLocation)),
		KeystorePassword:    get(string(configdef.SSLKeystorePassword)),
		KeyPassword:         get(string(configdef.SSLKeyPassword)),
		Key:                 get(string(configdef.SSLKeystoreKey)),
		CertificateChain:    get(string(configdef.SSLKeystoreCertificateChain)),
		TruststoreLocation:  get(string(configdef.SSLTruststoreLocation)),
		TruststorePassword:  get(string(configdef.SSLTruststorePassword)),
		TrustedCertificates: get(string(configdef.SSLTruststoreCertificates)),
	}
}

// keys is a key store that has loaded; immutable.
type keys struct {
	file         []byte
	certificates []tls.Certificate
	skipped      []error
	isRenewal    bool
}

// trust is a trust store that has loaded; immutable.
type trust struct {
	file    []byte
	roots   *x509.CertPool
	skipped []error
}

// Store holds the last keys and certificates that loaded without error. It is safe for concurrent use.
type Store struct {
	// AcceptRenewal, if set before the first Reload, can refuse a new certificate.
	AcceptRenewal func(old, next *x509.Certificate) error

	settings Settings
	keys     atomic.Pointer[keys]
	trust    atomic.Pointer[trust]

	mu  sync.Mutex
	err error
}

// Open loads the stores.
func Open(settings Settings) (*Store, error) {
	if (settings.Key == "") != (settings.CertificateChain == "") {
		return nil, errors.New("ssl.keystore.key and ssl.keystore.certificate.chain must be set together")
	}
	s := &Store{settings: settings}
	s.keys.Store(new(keys))
	s.trust.Store(new(trust))
	if err := s.loadKeys(); err != nil {
		return nil, err
	}
	if err := s.loadTrust(); err != nil {
		return nil, err
	}
	return s, nil
}

// Certificates returns the current keys, one of each algorithm, with their chains and with Leaf set.
func (s *Store) Certificates() []tls.Certificate { return s.keys.Load().certificates }

// Certificate returns the first of Certificates; nil without a key store.
func (s *Store) Certificate() *tls.Certificate {
	if all := s.Certificates(); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// CertificateFor is a server's tls.Config.GetCertificate. Like Java, it takes the key whose algorithm the client prefers.
func (s *Store) CertificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if all := s.Certificates(); len(all) > 1 {
		narrowed := *hello
		narrowed.ServerName = ""
		for _, scheme := range hello.SignatureSchemes {
			narrowed.SignatureSchemes = []tls.SignatureScheme{scheme}
			for i := range all {
				if narrowed.SupportsCertificate(&all[i]) == nil {
					return &all[i], nil
				}
			}
		}
	}
	return s.Certificate(), nil
}

// Validity describes the one of the current keys' certificates that expires first. There must be a key store.
func (s *Store) Validity() report.Validity {
	current := s.keys.Load()
	first := slices.MinFunc(current.certificates, func(a, b tls.Certificate) int { return a.Leaf.NotAfter.Compare(b.Leaf.NotAfter) }).Leaf
	return report.Validity{CertificateExpiry: first.NotAfter, CertificateStart: first.NotBefore, CertificateRenewed: current.isRenewal}
}

// Expiry returns the end of Validity.
func (s *Store) Expiry() time.Time { return s.Validity().CertificateExpiry }

// Roots returns the current trusted certificates; nil without a trust store.
func (s *Store) Roots() *x509.CertPool { return s.trust.Load().roots }

// Settings returns the settings in use.
func (s *Store) Settings() Settings { return s.settings }

// LogSkipped warns of each entry of the stores that is not in use.
func (s *Store) LogSkipped(logger *slog.Logger) {
	s.settings.keystore().warn(logger, s.keys.Load().skipped)
	s.settings.truststore().warn(logger, s.trust.Load().skipped)
}

// Err returns why the last reload failed; nil if it succeeded.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Reload reads the files again. Of a broken one the previous contents stay in use, and Err reports why. The other one still
// applies: a bad renewal must not keep a removed CA trusted.
func (s *Store) Reload(logger *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	oldKeys := s.keys.Load()
	oldTrust := s.trust.Load()
	err := errors.Join(s.loadKeys(), s.loadTrust())
	if s.keys.Load() != oldKeys || s.trust.Load() != oldTrust {
		logger.Info("reloaded TLS stores", "keystore", s.settings.KeystoreLocation, "truststore", s.settings.TruststoreLocation)
		s.LogSkipped(logger)
	}
	if err != nil && (s.err == nil || s.err.Error() != err.Error()) {
		logger.Error("cannot reload TLS stores; keeping the previous certificates", "error", err)
	}
	s.err = err
}

// Watch calls Reload every PollInterval until ctx is done.
func (s *Store) Watch(ctx context.Context, logger *slog.Logger) {
	for lifecycle.Sleep(ctx, PollInterval) == nil {
		s.Reload(logger)
	}
}

// loadKeys and loadTrust compare bytes, not times: Kubernetes updates secrets by swapping a symlink.
func (s *Store) loadKeys() error {
	from := s.settings.keystore()
	old := s.keys.Load()
	file, err := from.read()
	if err != nil || bytes.Equal(file, old.file) {
		return from.wrap(err)
	}
	next := &keys{file: file, isRenewal: old.file != nil}
	next.certificates, next.skipped, err = decodeKeystore(file, s.settings.KeystorePassword, s.settings.KeyPassword)
	if err != nil {
		return from.wrap(err)
	}
	if old.file != nil {
		if err := s.checkRenewal(old.certificates[0].Leaf, next.certificates[0].Leaf); err != nil {
			return from.wrap(err)
		}
	}
	s.keys.Store(next)
	return nil
}

// checkRenewal keeps a certificate that peers accept from being replaced with one that they would refuse.
func (s *Store) checkRenewal(old, next *x509.Certificate) error {
	if isCurrent(old) && !isCurrent(next) {
		return fmt.Errorf("the new certificate is valid only from %s to %s", next.NotBefore.Format(time.RFC3339), next.NotAfter.Format(time.RFC3339))
	}
	if s.AcceptRenewal != nil {
		return s.AcceptRenewal(old, next)
	}
	return nil
}

func isCurrent(c *x509.Certificate) bool {
	now := time.Now()
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

func (s *Store) loadTrust() error {
	from := s.settings.truststore()
	file, err := from.read()
	if err != nil || bytes.Equal(file, s.trust.Load().file) {
		return from.wrap(err)
	}
	trusted, skipped, err := decodeTruststore(file, s.settings.TruststorePassword)
	if err != nil {
		return from.wrap(err)
	}
	roots := x509.NewCertPool()
	for _, c := range trusted {
		roots.AddCert(c)
		if time.Now().After(c.NotAfter) {
			skipped = append(skipped, fmt.Errorf("certificate %q expired on %s", c.Subject, c.NotAfter.Format(time.DateOnly)))
		}
	}
	s.trust.Store(&trust{file: file, roots: roots, skipped: skipped})
	return nil
}

// source is a store given as a file or as text, with the names of the two settings.
type source struct{ pathKey, path, textKey, text string }

func (s Settings) keystore() source {
	return source{string(configdef.SSLKeystoreLocation), s.KeystoreLocation, string(configdef.SSLKeystoreKey), s.Key + s.CertificateChain}
}

func (s Settings) truststore() source {
	return source{string(configdef.SSLTruststoreLocation), s.TruststoreLocation, string(configdef.SSLTruststoreCertificates), s.TrustedCertificates}
}

func (s source) wrap(err error) error {
	switch {
	case err == nil:
		return nil
	case s.path == "":
		return fmt.Errorf("%s: %w", s.textKey, err)
	}
	return fmt.Errorf("%s %s: %w", s.pathKey, s.path, err)
}

func (s source) warn(logger *slog.Logger, skipped []error) {
	for _, reason := range skipped {
		logger.Warn("ignoring an entry of a TLS store", "store", cmp.Or(s.path, s.textKey), "reason", reason)
	}
}

func (s source) read() ([]byte, error) {
	if s.path == "" {
		return []byte(s.text), nil
	}
	if s.text != "" {
		return nil, fmt.Errorf("%s is set too; expected only one of them", s.textKey)
	}
	// Opening a FIFO would block.
	if info, err := os.Stat(s.path); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	data, err := config.ReadFile(s.path)
	if err == nil && len(data) == 0 {
		err = errors.New("the file is empty")
	}
	return data, err
}
