package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// entries is what a store file contains.
type entries struct {
	key          crypto.PrivateKey
	certificates []*x509.Certificate
}

func (e *entries) addCertificate(der []byte) error {
	c, err := x509.ParseCertificate(der)
	if err == nil {
		e.certificates = append(e.certificates, c)
	}
	return err
}

func decodeKeystore(data []byte, password, keyPassword string) (*tls.Certificate, error) {
	keyPassword = cmp.Or(keyPassword, password)
	e, err := decode(data, password, &keyPassword)
	if err != nil {
		return nil, err
	}
	signer, ok := e.key.(crypto.Signer)
	if !ok {
		return nil, errors.New("no private key found; want an RSA, ECDSA or Ed25519 key with its certificate chain")
	}
	at := slices.IndexFunc(e.certificates, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(signer.Public())
	})
	if at < 0 {
		return nil, errors.New("no certificate matches the private key")
	}
	out := &tls.Certificate{PrivateKey: signer, Leaf: e.certificates[at]}
	// PKCS12 files mix the chain with trusted certificates, in any order, so follow the issuers.
	for rest := e.certificates; at >= 0; {
		c := rest[at]
		out.Certificate = append(out.Certificate, c.Raw)
		rest = slices.DeleteFunc(rest, c.Equal)
		at = slices.IndexFunc(rest, func(issuer *x509.Certificate) bool { return bytes.Equal(issuer.RawSubject, c.RawIssuer) })
	}
	return out, nil
}

func decodeTruststore(data []byte, password string) (*x509.CertPool, error) {
	e, err := decode(data, password, nil)
	if err != nil {
		return nil, err
	}
	if len(e.certificates) == 0 {
		return nil, errors.New("no certificate found")
	}
	pool := x509.NewCertPool()
	for _, c := range e.certificates {
		pool.AddCert(c)
	}
	return pool, nil
}

// decode reads a store of any format. A nil keyPassword means that only the certificates are wanted.
func decode(data []byte, password string, keyPassword *string) (e entries, err error) {
	defer func() {
		// The libraries pass lengths from the file to ciphers that panic on wrong ones; a reload must survive that.
		if p := recover(); p != nil {
			err = fmt.Errorf("the store is corrupt: %v", p)
		}
	}()
	switch {
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return decodeJKS(data, password, keyPassword)
	case bytes.Contains(data, []byte(pemBegin)):
		return decodePEM(data, keyPassword)
	case bytes.HasPrefix(data, []byte{0x30}): // an ASN.1 sequence
		return decodePKCS12(data, password)
	}
	return e, errors.New("unknown format; want PEM, JKS or PKCS12")
}

const pemBegin = "-----BEGIN "

// pemBlock is more lenient than encoding/pem: PEM text in a properties file has lost its line breaks.
var pemBlock = regexp.MustCompile(pemBegin + `([A-Z0-9 ]+)-----([^-]*)-----END [A-Z0-9 ]+-----`)

func decodePEM(data []byte, keyPassword *string) (e entries, err error) {
	blocks := pemBlock.FindAllSubmatch(data, -1)
	if len(blocks) != bytes.Count(data, []byte(pemBegin)) {
		return e, errors.New("a PEM block is truncated or has headers; convert legacy encrypted keys with `openssl pkcs8 -topk8`")
	}
	for _, block := range blocks {
		kind := string(block[1])
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(block[2])), ""))
		switch {
		case err != nil:
		case kind == "CERTIFICATE":
			err = e.addCertificate(der)
		case keyPassword == nil || e.key != nil:
		case kind == "PRIVATE KEY":
			e.key, err = x509.ParsePKCS8PrivateKey(der)
		case kind == "RSA PRIVATE KEY":
			e.key, err = x509.ParsePKCS1PrivateKey(der)
		case kind == "EC PRIVATE KEY":
			e.key, err = x509.ParseECPrivateKey(der)
		case kind == "ENCRYPTED PRIVATE KEY":
			e.key, err = decryptPKCS8(der, *keyPassword)
		}
		if err != nil {
			return e, fmt.Errorf("PEM block %s: %w", kind, err)
		}
	}
	return e, nil
}

func decodePKCS12(data []byte, password string) (entries, error) {
	if trusted, err := pkcs12.DecodeTrustStore(data, password); err == nil {
		return entries{certificates: trusted}, nil
	}
	key, first, rest, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return entries{}, fmt.Errorf("%w; want the store's password, and one key or certificates imported by keytool", err)
	}
	return entries{key, append([]*x509.Certificate{first}, rest...)}, nil
}

func decodeJKS(data []byte, password string, keyPassword *string) (e entries, err error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	// Like Java, skip the integrity check when there is no password. The library has no error value for it.
	if err := store.Load(bytes.NewReader(data), []byte(password)); err != nil && (password != "" || err.Error() != "got invalid digest") {
		return e, fmt.Errorf("wrong password or corrupt JKS file: %w", err)
	}
	for _, alias := range store.Aliases() {
		if keyPassword != nil && store.IsPrivateKeyEntry(alias) {
			return jksKey(store, alias, *keyPassword)
		}
		// Java also trusts the first certificate of a key entry.
		chain, _ := store.GetPrivateKeyEntryCertificateChain(alias)
		if trusted, err := store.GetTrustedCertificateEntry(alias); err == nil {
			chain = []keystore.Certificate{trusted.Certificate}
		}
		if keyPassword != nil || len(chain) == 0 {
			continue
		}
		if err := e.addCertificate(chain[0].Content); err != nil {
			return e, fmt.Errorf("entry %q: %w", alias, err)
		}
	}
	return e, nil
}

func jksKey(store keystore.KeyStore, alias, password string) (e entries, err error) {
	entry, err := store.GetPrivateKeyEntry(alias, []byte(password))
	if err != nil {
		return e, fmt.Errorf("entry %q: %w; check ssl.key.password", alias, err)
	}
	e.key, err = x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	for _, c := range entry.CertificateChain {
		err = errors.Join(err, e.addCertificate(c.Content))
	}
	return e, err
}
