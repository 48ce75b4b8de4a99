package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/hmac"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// PKCS12 (RFC 7292) is read here because Go's libraries hide the attributes that decide what Java trusts, and read only one key.

const (
	oidData          = "1.2.840.113549.1.7.1"
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidPBMAC1        = "1.2.840.113549.1.5.14"

	oidKeyBag          = "1.2.840.113549.1.12.10.1.1"
	oidEncryptedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertificateBag  = "1.2.840.113549.1.12.10.1.3"

	oidFriendlyName  = "1.2.840.113549.1.9.20"
	oidLocalKeyID    = "1.2.840.113549.1.9.21"
	oidTrustedByJava = "2.16.840.1.113894.746875.1.1"
)

// typed is a value with the identifier of its type: a ContentInfo or a CertBag.
type typed struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"explicit,tag:0"`
}

func (t typed) octets() (out []byte, err error) {
	_, err = asn1.Unmarshal(t.Value.Bytes, &out)
	return out, err
}

type macData struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Value     []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// bag is a SafeBag: one key or certificate, with its attributes. A file has several safes, each a list of bags that may be encrypted.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"explicit,tag:0"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values []asn1.RawValue `asn1:"set"`
	} `asn1:"optional,set"`
}

// attribute returns the zero value if the bag has no such attribute.
func (b bag) attribute(oid string) asn1.RawValue {
	for _, a := range b.Attributes {
		if a.Type.String() == oid && len(a.Values) > 0 {
			return a.Values[0]
		}
	}
	return asn1.RawValue{}
}

func (b bag) alias() (name string) {
	_, _ = asn1.Unmarshal(b.attribute(oidFriendlyName).FullBytes, &name) // It is optional.
	return strings.ToLower(name)
}

func decodePKCS12(data []byte, password string) (*entries, error) {
	var file struct {
		Version int
		Content typed
		MAC     macData `asn1:"optional"`
	}
	if err := unmarshalBER(data, &file); err != nil {
		return nil, errors.New("not a complete PKCS12 file; convert a single DER certificate with `openssl x509 -inform DER`")
	}
	content, err := file.Content.octets()
	if err != nil {
		return nil, fmt.Errorf("expected a PKCS12 file that a password protects: %w", err)
	}
	// Like Java, check the integrity only if there are both a MAC and a password.
	if file.MAC.Digest.Value != nil && password != "" {
		if err := file.MAC.verify(content, password); err != nil {
			return nil, err
		}
	}
	var safes []typed
	if err := unmarshalBER(content, &safes); err != nil {
		return nil, fmt.Errorf("damaged PKCS12 file: %w", err)
	}
	var bags []bag
	for _, safe := range safes {
		more, err := openSafe(safe, password)
		if err != nil {
			return nil, fmt.Errorf("cannot read the PKCS12 file's contents: %w; expected the store's password", err)
		}
		bags = append(bags, more...)
	}
	return entriesOf(bags, password)
}

func (m macData) verify(content []byte, password string) (err error) {
	algorithm := m.Digest.Algorithm
	var key []byte
	if algorithm.Algorithm.String() == oidPBMAC1 {
		var p struct{ KDF, MAC pkix.AlgorithmIdentifier }
		if _, err := asn1.Unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
			return fmt.Errorf("PBMAC1: %w", err)
		}
		key, err = deriveKey(p.KDF, password, 0)
		if err != nil {
			return err
		}
		algorithm = p.MAC
	}
	newHash, err := hashOf(algorithm)
	err = cmp.Or(err, checkIterations(m.Iterations))
	if err != nil {
		return err
	}
	if key == nil {
		key = derivePKCS12(newHash, utf16BE(password+"\x00"), m.Salt, m.Iterations, forMAC, newHash().Size())
	}
	mac := hmac.New(newHash, key)
	mac.Write(content)
	if !hmac.Equal(mac.Sum(nil), m.Digest.Value) {
		return errors.New("wrong password or damaged PKCS12 file")
	}
	return nil
}

func openSafe(safe typed, password string) (bags []bag, err error) {
	var plain []byte
	switch safe.Type.String() {
	case oidData:
		plain, err = safe.octets()
	case oidEncryptedData:
		plain, err = decryptSafe(safe.Value.Bytes, password)
	default:
		err = fmt.Errorf("content of the type %s is not supported", safe.Type)
	}
	if err == nil {
		err = unmarshalBER(plain, &bags)
	}
	return bags, err
}

func decryptSafe(der []byte, password string) ([]byte, error) {
	var safe struct {
		Version int
		Content struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      asn1.RawValue
		}
	}
	if _, err := asn1.Unmarshal(der, &safe); err != nil {
		return nil, err
	}
	// The data is an octet string under another tag, and may come in pieces.
	octets, err := asn1.Marshal(asn1.RawValue{Tag: asn1.TagOctetString, IsCompound: safe.Content.Data.IsCompound, Bytes: safe.Content.Data.Bytes})
	if err != nil {
		return nil, err
	}
	var data []byte
	if err := unmarshalBER(octets, &data); err != nil {
		return nil, err
	}
	return decrypt(safe.Content.Algorithm, data, password)
}

// entriesOf follows Java: it trusts the certificates that keytool has marked, and each key's own. The issuers of a key are in the
// file only to be served with it.
func entriesOf(bags []bag, storePassword string) (*entries, error) {
	e := new(entries)
	var keys []bag
	var unmarked []certificateBag
	for i, b := range bags {
		name := fmt.Sprintf("entry %q", cmp.Or(b.alias(), strconv.Itoa(i+1)))
		switch b.Type.String() {
		case oidKeyBag, oidEncryptedKeyBag:
			keys = append(keys, b)
		case oidCertificateBag:
			var value typed
			_, err := asn1.Unmarshal(b.Value.Bytes, &value)
			der, octetsErr := value.octets()
			c, addErr := e.addCertificate(name, der)
			err = cmp.Or(err, octetsErr, addErr)
			if err != nil {
				return nil, fmt.Errorf("damaged PKCS12 file: %w", err)
			}
			if b.attribute(oidTrustedByJava).FullBytes != nil {
				e.trust(c)
			} else if c != nil {
				unmarked = append(unmarked, certificateBag{b, c})
			}
		default:
			e.skipped = append(e.skipped, fmt.Errorf("%s: neither a private key nor a certificate", name))
		}
	}
	for i, b := range keys {
		own := certificateOf(b, unmarked)
		if b.Type.String() == oidEncryptedKeyBag { // Java does not see other keys.
			e.trust(own)
		}
		e.keys = append(e.keys, keyEntry{
			alias: cmp.Or(b.alias(), strconv.Itoa(i+1)), chain: e.chainOf(own),
			open: func(password string) (crypto.PrivateKey, error) {
				if b.Type.String() == oidKeyBag {
					return parseKey(b.Value.Bytes)
				}
				key, err := decryptKey(b.Value.Bytes, password)
				if err != nil && password != storePassword { // keytool ignores -keypass for PKCS12.
					return decryptKey(b.Value.Bytes, storePassword)
				}
				return key, err
			},
		})
	}
	return e, nil
}

type certificateBag struct {
	bag
	certificate *x509.Certificate
}

// certificateOf returns the certificate that has the key's id and alias, or else its id, or else its alias; nil if there is none.
func certificateOf(key bag, candidates []certificateBag) (best *x509.Certificate) {
	id := key.attribute(oidLocalKeyID).Bytes
	alias := key.alias()
	bestScore := 0
	for _, c := range candidates {
		score := 0
		if len(id) > 0 && bytes.Equal(id, c.attribute(oidLocalKeyID).Bytes) {
			score += 2
		}
		if alias != "" && alias == c.alias() {
			score++
		}
		if score > bestScore {
			best = c.certificate
			bestScore = score
		}
	}
	return best
}
