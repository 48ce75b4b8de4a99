package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
)

// entries is what a store contains, as Java's KeyStore sees it.
type entries struct {
	keys []keyEntry
	// certificates are all that the store has; trusted are those that count in a trust store.
	certificates, trusted []*x509.Certificate
	// skipped says what cannot be used, and why.
	skipped []error
}

// keyEntry is a private key. It is decrypted only for a key store.
type keyEntry struct {
	alias string
	// chain is empty if the store does not say which certificates belong to the key.
	chain []*x509.Certificate
	open  func(password string) (crypto.PrivateKey, error)
}

// addCertificate returns nil for a well-formed certificate that Go cannot use, such as one on a Brainpool curve. One of those in
// a bundle must not make the others unusable.
func (e *entries) addCertificate(name string, der []byte) (*x509.Certificate, error) {
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(der, &first); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", name, err)
	}
	c, err := x509.ParseCertificate(first.FullBytes)
	if err != nil {
		e.skipped = append(e.skipped, fmt.Errorf("%s%s: %w", name, subjectOf(first.FullBytes), err))
		return nil, nil
	}
	e.certificates = append(e.certificates, c)
	return c, nil
}

func (e *entries) trust(c *x509.Certificate) {
	if c != nil {
		e.trusted = append(e.trusted, c)
	}
}

// decode reads a store of any format.
func decode(data []byte, password string) (*entries, error) {
	switch {
	case bytes.HasPrefix(data, []byte(jksMagic)), bytes.HasPrefix(data, []byte(jceksMagic)):
		return decodeJKS(data, password)
	case bytes.Contains(data, []byte(pemBegin)):
		return decodePEM(data)
	case bytes.HasPrefix(data, []byte{tagSequence}):
		return decodePKCS12(data, password)
	}
	return nil, errors.New("unknown format; expected PEM, JKS, JCEKS or PKCS12")
}

// decodeKeystore returns one key of each algorithm, with its chain.
func decodeKeystore(data []byte, password, keyPassword string) (keys []tls.Certificate, skipped []error, err error) {
	e, err := decode(data, password)
	if err != nil {
		return nil, nil, err
	}
	if len(e.keys) == 0 {
		return nil, nil, errors.New("no private key found; expected an RSA, ECDSA or Ed25519 key with its certificate chain")
	}
	sortAsJava(e.keys)
	for _, entry := range e.keys {
		key, err := e.openKey(entry, cmp.Or(keyPassword, password))
		if err == nil && slices.ContainsFunc(keys, func(k tls.Certificate) bool { return k.Leaf.PublicKeyAlgorithm == key.Leaf.PublicKeyAlgorithm }) {
			err = fmt.Errorf("another %s key is served in its place", key.Leaf.PublicKeyAlgorithm)
		}
		if err != nil {
			e.skipped = append(e.skipped, fmt.Errorf("key %q: %w", entry.alias, err))
			continue
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, nil, errors.Join(e.skipped...)
	}
	return keys, e.skipped, nil
}

// sortAsJava puts keys into the order of a Java HashMap of their aliases, because Kafka serves the first that fits from such a map.
func sortAsJava(keys []keyEntry) {
	buckets := uint32(16)
	for len(keys) > int(buckets/4*3) {
		buckets *= 2
	}
	bucket := func(k keyEntry) uint32 {
		var hash uint32
		for _, unit := range utf16.Encode([]rune(strings.ToLower(k.alias))) {
			hash = 31*hash + uint32(unit)
		}
		return (hash ^ hash>>16) % buckets
	}
	slices.SortStableFunc(keys, func(a, b keyEntry) int { return cmp.Compare(bucket(a), bucket(b)) })
}

func (e *entries) openKey(entry keyEntry, password string) (tls.Certificate, error) {
	key, err := entry.open(password)
	if err != nil {
		return tls.Certificate{}, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, errors.New("it cannot sign; expected an RSA, ECDSA or Ed25519 key")
	}
	matches := func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(signer.Public())
	}
	chain := entry.chain
	if len(chain) == 0 || !matches(chain[0]) {
		at := slices.IndexFunc(e.certificates, matches)
		if at < 0 {
			return tls.Certificate{}, errors.New("no certificate matches the private key")
		}
		chain = e.chainOf(e.certificates[at])
	}
	out := tls.Certificate{PrivateKey: signer, Leaf: chain[0]}
	for _, c := range chain {
		out.Certificate = append(out.Certificate, c.Raw)
	}
	return out, nil
}

// decodeTruststore never decrypts a key.
func decodeTruststore(data []byte, password string) (trusted []*x509.Certificate, skipped []error, err error) {
	e, err := decode(data, password)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range e.certificates {
		if !slices.ContainsFunc(e.trusted, c.Equal) {
			e.skipped = append(e.skipped, fmt.Errorf("certificate %q is not marked as trusted; to trust it, add it with `keytool -importcert`", c.Subject))
		}
	}
	if len(e.trusted) == 0 {
		return nil, nil, errors.Join(append([]error{errors.New("no certificate found that can be trusted")}, e.skipped...)...)
	}
	return e.trusted, e.skipped, nil
}
