// Package certs is a minimal certificate authority for one cluster.
//
// It owns the files of one directory. It must never replace an existing CA: every process of a cluster trusts it.
package certs

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
)

const (
	// DefaultValidity is how long certificates last unless Options says otherwise.
	DefaultValidity = 365 * 24 * time.Hour
	caValidity      = 10 * DefaultValidity
	// clockSkew backdates certificates for machines whose clocks are behind.
	clockSkew = time.Hour
)

var (
	localHosts  = []string{"localhost", "127.0.0.1", "::1"}
	validClient = regexp.MustCompile(`^[\w.@-]{1,64}$`)
	validHost   = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*$`)
)

// Dir is a directory of PEM files. Each key store holds a PKCS8 key and its certificate.
type Dir string

func (d Dir) file(name string) string { return filepath.Join(string(d), name+".pem") }

// CA is the path of the trust store.
func (d Dir) CA() string { return d.file("ca") }

// Role is the path of a role's key store.
func (d Dir) Role(r mtls.Role) string { return d.file(string(r)) }

// Listener is the path of the key store for Kafka listeners. It has no role.
func (d Dir) Listener() string { return d.file("listener") }

// Client is the path of a Kafka client's key store, with the subject CN=name.
func (d Dir) Client(name string) string { return d.file("client-" + name) }

// Options say what to issue beside the roles' certificates.
type Options struct {
	// Hosts are the names and addresses that Kafka clients and HTTPS clients dial, beside localhost. Nil keeps those of the
	// directory's certificate for listeners.
	Hosts []string
	// Clients are the names of Kafka clients.
	Clients  []string
	Validity time.Duration
}

// Validate reports the first option that cannot be used.
func (o Options) Validate() error {
	for _, h := range o.Hosts {
		if net.ParseIP(h) == nil && (!validHost.MatchString(h) || strings.HasSuffix(strings.ToLower(h), mtls.Domain)) {
			return fmt.Errorf("host %q: expected an IP address or a DNS name outside %s, which names roles", h, mtls.Domain)
		}
	}
	for _, c := range o.Clients {
		if !validClient.MatchString(c) {
			return fmt.Errorf("client %q: expected up to 64 letters, digits and . _ - @", c)
		}
	}
	return nil
}

// Issue creates the CA unless it exists, and writes new key stores. Running it again renews them.
func (d Dir) Issue(o Options) error {
	if err := o.Validate(); err != nil {
		return err
	}
	ca, err := d.authority()
	if err != nil {
		return err
	}
	if o.Hosts == nil {
		o.Hosts, err = d.hosts()
		if err != nil {
			return err
		}
	}
	leaves := map[string]*x509.Certificate{d.Listener(): ForListener(o.Hosts)}
	for _, r := range mtls.Roles() {
		leaves[d.Role(r)] = ForRole(r, o.Hosts)
	}
	for _, name := range o.Clients {
		leaves[d.Client(name)] = leaf(name, nil)
	}
	for path, template := range leaves {
		keystore, err := Sign(template, cmp.Or(o.Validity, DefaultValidity), &ca)
		if err != nil {
			return err
		}
		if err := vfs.WriteSecret(path, keystore); err != nil {
			return err
		}
	}
	return nil
}

// hosts returns the names in the certificate for listeners, beside localhost. A new directory has none.
func (d Dir) hosts() ([]string, error) {
	if missing(d.Listener()) {
		return nil, nil
	}
	pair, err := config.ReadKeyPair(d.Listener(), d.Listener())
	if err != nil {
		return nil, fmt.Errorf("read the host names of %s: %w; give them with --host", d.Listener(), err)
	}
	return slices.DeleteFunc(Names(pair.Leaf), func(name string) bool { return slices.Contains(localHosts, name) }), nil
}

// Names returns a certificate's DNS names and IP addresses.
func Names(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// ForListener returns the template of a certificate for Kafka listeners.
func ForListener(hosts []string) *x509.Certificate {
	return leaf("listener"+mtls.Domain, slices.Concat(localHosts, hosts))
}

// ForRole returns the template of a role's certificate. Only services are dialed, so only they get host names.
func ForRole(r mtls.Role, hosts []string) *x509.Certificate {
	names := []string{r.DNSName()}
	if slices.Contains(mtls.Services(), r) {
		names = slices.Concat(names, localHosts, hosts)
	}
	return leaf(r.DNSName(), names)
}

// NewAuthority returns the key store of a new CA.
func NewAuthority() ([]byte, error) {
	return Sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "Chancery CA"}, KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}, caValidity, nil)
}

// TrustStore returns a CA's certificate without its key.
func TrustStore(ca *tls.Certificate) []byte { return encode("CERTIFICATE", ca.Leaf.Raw) }

func (d Dir) authority() (tls.Certificate, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return tls.Certificate{}, err
	}
	keystore := d.file("ca-key")
	if missing(keystore) && missing(d.CA()) {
		created, err := NewAuthority()
		if err != nil {
			return tls.Certificate{}, err
		}
		if err := vfs.WriteSecret(keystore, created); err != nil {
			return tls.Certificate{}, err
		}
	}
	ca, err := config.ReadKeyPair(keystore, keystore)
	if err != nil {
		return ca, fmt.Errorf("load the CA's key from %s: %w; use an empty directory for a new CA", keystore, err)
	}
	if missing(d.CA()) {
		err = os.WriteFile(d.CA(), TrustStore(&ca), 0o644)
	}
	return ca, err
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func leaf(name string, hosts []string) *x509.Certificate {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(hosts) > 0 {
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	return c
}

// Sign returns a key store with a new key; without a CA the certificate is self-signed.
func Sign(template *x509.Certificate, validity time.Duration, ca *tls.Certificate) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-clockSkew)
	template.NotAfter = time.Now().Add(validity)
	certificate, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", template.Subject.CommonName, err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(encode("PRIVATE KEY", pkcs8), encode("CERTIFICATE", certificate)...), nil
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
