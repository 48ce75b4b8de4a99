// Package pki issues certificates and OAuth tokens for tests.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Authority is a certificate authority and an OAuth provider with one key.
type Authority struct {
	// File holds the authority's certificate as PEM; Pool holds it too.
	File string
	Pool *x509.CertPool

	t     testing.TB
	keyID string
	key   *ecdsa.PrivateKey
	root  *x509.Certificate
}

// New creates an authority.
func New(t testing.TB) *Authority {
	a := &Authority{t: t, File: filepath.Join(t.TempDir(), "ca.pem"), Pool: x509.NewCertPool(), keyID: rand.Text()}
	a.key = a.newKey()
	a.root = &x509.Certificate{Subject: pkix.Name{CommonName: "test CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	a.root = a.sign(a.root, a.key)
	a.Pool.AddCert(a.root)
	Write(t, a.File, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.root.Raw}))
	return a
}

func (a *Authority) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *Authority) newKey() *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.check(err)
	return key
}

func (a *Authority) sign(template *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(24 * time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, a.root, key.Public(), a.key)
	a.check(err)
	c, err := x509.ParseCertificate(der)
	a.check(err)
	return c
}

// Identity is a key with its certificate.
type Identity struct {
	TLS tls.Certificate
	// PEM is the key followed by the certificate; File holds it.
	PEM  []byte
	File string
}

// Issue creates an identity "CN=name,O=Test" that is valid for clients, and for servers on the loopback address or the hosts.
func (a *Authority) Issue(name string, hosts ...string) Identity {
	key := a.newKey()
	c := a.sign(&x509.Certificate{
		Subject:  pkix.Name{CommonName: name, Organization: []string{"Test"}},
		DNSNames: append([]string{"localhost"}, hosts...), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}, key)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	a.check(err)
	id := Identity{
		TLS:  tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: key, Leaf: c},
		PEM:  append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...),
		File: filepath.Join(a.t.TempDir(), "identity.pem"),
	}
	Write(a.t, id.File, id.PEM)
	return id
}

// JWKS returns the key set that verifies the authority's tokens.
func (a *Authority) JWKS() []byte {
	data, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: a.key.Public(), KeyID: a.keyID, Use: "sig"}}})
	a.check(err)
	return data
}

// The audience and the issuer of tokens.
const (
	Audience = "kafka"
	Issuer   = "test-issuer"
)

// Token returns a JWT that is valid for an hour. Overrides replace its claims; a nil value removes one.
func (a *Authority) Token(subject string, overrides map[string]any) string {
	claims := map[string]any{"sub": subject, "aud": Audience, "iss": Issuer, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	for name, value := range overrides {
		claims[name] = value
		if value == nil {
			delete(claims, name)
		}
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: a.key, KeyID: a.keyID}}, nil)
	a.check(err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	a.check(err)
	return token
}

// Write replaces a file atomically.
func Write(t testing.TB, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}
