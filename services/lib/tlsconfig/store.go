// Package tlsconfig loads keys and certificates from PEM, JKS and PKCS12 stores, and reloads them when the files change.
//
// It owns the store formats and Kafka's ssl.keystore.* and ssl.truststore.* settings. It must never open a connection or decide
// what a peer may do.
package tlsconfig

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// PollInterval is how often files are checked for changes.
	PollInterval = 2 * time.Second
	// maxStoreBytes limits a store file.
	maxStoreBytes = 16 << 20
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
		KeystoreLocation:    get("ssl.keystore.location"),
		KeystorePassword:    get("ssl.keystore.password"),
		KeyPassword:         get("ssl.key.password"),
		Key:                 get("ssl.keystore.key"),
		CertificateChain:    get("ssl.keystore.certificate.chain"),
		TruststoreLocation:  get("ssl.truststore.location"),
		TruststorePassword:  get("ssl.truststore.password"),
		TrustedCertificates: get("ssl.truststore.certificates"),
	}
}

// contents is one successful load; immutable.
type contents struct {
	settings             Settings
	keystore, truststore []byte
	certificate          *tls.Certificate
	roots                *x509.CertPool
}

// Store holds the last key and certificates that loaded without error. It is safe for concurrent use.
type Store struct {
	current atomic.Pointer[contents]

	mu  sync.Mutex
	err error
}

// Open loads the stores.
func Open(settings Settings) (*Store, error) {
	c, err := load(settings, nil)
	if err != nil {
		return nil, err
	}
	s := new(Store)
	s.current.Store(c)
	return s, nil
}

// Certificate returns the current key and chain, with Leaf set; nil without a key store.
func (s *Store) Certificate() *tls.Certificate { return s.current.Load().certificate }

// Roots returns the current trusted certificates; nil without a trust store.
func (s *Store) Roots() *x509.CertPool { return s.current.Load().roots }

// Settings returns the settings in use.
func (s *Store) Settings() Settings { return s.current.Load().settings }

// Err returns why the last reload failed; nil if it succeeded.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Reload reads the files again. If they are broken, the previous contents stay in use and Err reports why.
func (s *Store) Reload(logger *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.current.Load()
	c, err := load(old.settings, old)
	switch {
	case err == nil && c != old:
		s.current.Store(c)
		logger.Info("reloaded TLS stores", "keystore", c.settings.KeystoreLocation, "truststore", c.settings.TruststoreLocation)
	case err != nil && (s.err == nil || s.err.Error() != err.Error()):
		logger.Error("cannot reload TLS stores; keeping the previous certificates", "error", err)
	}
	s.err = err
}

// Watch calls Reload every PollInterval until ctx is done.
func (s *Store) Watch(ctx context.Context, logger *slog.Logger) {
	ticker := time.NewTicker(PollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.Reload(logger)
		case <-ctx.Done():
			return
		}
	}
}

// load returns old if the files are unchanged. It compares bytes, not times: Kubernetes updates secrets by swapping a symlink.
func load(s Settings, old *contents) (*contents, error) {
	if (s.Key == "") != (s.CertificateChain == "") {
		return nil, errors.New("ssl.keystore.key and ssl.keystore.certificate.chain must be set together")
	}
	keystore := source{"ssl.keystore.location", s.KeystoreLocation, "ssl.keystore.key", s.Key + s.CertificateChain}
	truststore := source{"ssl.truststore.location", s.TruststoreLocation, "ssl.truststore.certificates", s.TrustedCertificates}
	c := &contents{settings: s}
	var err error
	if c.keystore, err = keystore.read(); err != nil {
		return nil, keystore.wrap(err)
	}
	if c.truststore, err = truststore.read(); err != nil {
		return nil, truststore.wrap(err)
	}
	if old != nil && bytes.Equal(c.keystore, old.keystore) && bytes.Equal(c.truststore, old.truststore) {
		return old, nil
	}
	if len(c.keystore) > 0 {
		if c.certificate, err = decodeKeystore(c.keystore, s.KeystorePassword, s.KeyPassword); err != nil {
			return nil, keystore.wrap(err)
		}
	}
	if len(c.truststore) > 0 {
		if c.roots, err = decodeTruststore(c.truststore, s.TruststorePassword); err != nil {
			return nil, truststore.wrap(err)
		}
	}
	return c, nil
}

// source is a store given as a file or as text, with the names of the two settings.
type source struct{ pathKey, path, textKey, text string }

func (s source) wrap(err error) error {
	if s.path == "" {
		return fmt.Errorf("%s: %w", s.textKey, err)
	}
	return fmt.Errorf("%s %s: %w", s.pathKey, s.path, err)
}

func (s source) read() ([]byte, error) {
	if s.path == "" {
		return []byte(s.text), nil
	}
	if s.text != "" {
		return nil, fmt.Errorf("%s is set too; want only one of them", s.textKey)
	}
	// Opening a FIFO would block.
	if info, err := os.Stat(s.path); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	f, err := os.Open(s.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxStoreBytes+1))
	if err == nil && (len(data) == 0 || len(data) > maxStoreBytes) {
		err = fmt.Errorf("the file is empty or larger than %d bytes", maxStoreBytes)
	}
	return data, err
}
