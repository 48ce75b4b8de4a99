package tlsconfig

import (
	"bytes"
	"crypto"
	"crypto/sha1" //nolint:gosec // The format prescribes it.
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// JKS and JCEKS have one layout. They differ in how keys are encrypted, and JCEKS can also hold symmetric keys.
const (
	jksMagic   = "\xfe\xed\xfe\xed"
	jceksMagic = "\xce\xce\xce\xce"

	jksPrivateKey, jksCertificate, jksSecretKey = 1, 2, 3
)

var errTruncatedJKS = errors.New("the JKS file is truncated or damaged")

func decodeJKS(data []byte, password string) (*entries, error) {
	if len(data) < sha1.Size {
		return nil, errTruncatedJKS
	}
	body := data[:len(data)-sha1.Size]
	digest := data[len(data)-sha1.Size:]
	// Like Java, skip the integrity check when there is no password.
	if password != "" && !bytes.Equal(digest, sum(sha1.New, utf16BE(password), []byte("Mighty Aphrodite"), body)) {
		return nil, errors.New("wrong password or damaged JKS file")
	}
	r := &jksReader{in: body}
	r.bytes(len(jksMagic))
	r.version = r.number(4)
	for n := r.number(4); n > 0 && r.err == nil; n-- {
		r.entry()
	}
	return &r.entries, r.err
}

// jksReader stops at the first error.
type jksReader struct {
	entries
	in      cryptobyte.String
	version int
	err     error
}

func (r *jksReader) bytes(n int) (out []byte) {
	if r.err == nil && !r.in.ReadBytes(&out, n) {
		r.err = errTruncatedJKS
	}
	return out
}

func (r *jksReader) number(size int) (n int) {
	for _, b := range r.bytes(size) {
		n = n<<8 | int(b)
	}
	return n
}

func (r *jksReader) entry() {
	kind := r.number(4)
	alias := string(r.bytes(r.number(2)))
	r.bytes(8) // the time of creation
	switch kind {
	case jksCertificate:
		r.trust(r.certificate(alias))
	case jksPrivateKey:
		encrypted := r.bytes(r.number(4))
		key := keyEntry{alias: alias, open: func(password string) (crypto.PrivateKey, error) { return decryptKey(encrypted, password) }}
		for i, n := 0, r.number(4); i < n && r.err == nil; i++ {
			c := r.certificate(alias)
			if i == 0 {
				r.trust(c) // Java trusts a key's own certificate, but not its issuers.
			}
			if c != nil {
				key.chain = append(key.chain, c)
			}
		}
		r.keys = append(r.keys, key)
	case jksSecretKey:
		r.skipSealedObject()
		r.skipped = append(r.skipped, fmt.Errorf("entry %q: a symmetric key is of no use for TLS", alias))
	default:
		r.err = errTruncatedJKS
	}
}

func (r *jksReader) certificate(alias string) (c *x509.Certificate) {
	if r.version > 1 {
		r.bytes(r.number(2)) // the type, X.509
	}
	if der := r.bytes(r.number(4)); r.err == nil {
		c, r.err = r.addCertificate(fmt.Sprintf("entry %q", alias), der)
	}
	return c
}

// skipSealedObject skips a serialized Java object, which has no length. It ends with two fields that name its cipher; the second
// may be a reference to the first.
func (r *jksReader) skipSealedObject() {
	const cipher, referenceBytes = "PBEWithMD5AndTripleDES", 5
	field := slices.Concat(binary.BigEndian.AppendUint16([]byte{'t'}, uint16(len(cipher))), []byte(cipher))
	_, rest, _ := bytes.Cut(r.in, field)
	r.in = rest
	if bytes.HasPrefix(rest, field) {
		r.bytes(len(field))
	} else {
		r.bytes(referenceBytes)
	}
}

// decryptJKSKey undoes JKS's own cipher: a salt, the key XORed with a chain of digests, and a checksum.
func decryptJKSKey(data []byte, password string) ([]byte, error) {
	if len(data) < 2*sha1.Size {
		return nil, errTruncatedJKS
	}
	secret := utf16BE(password)
	pad := data[:sha1.Size]
	end := len(data) - sha1.Size
	plain := slices.Clone(data[sha1.Size:end])
	for block := range slices.Chunk(plain, sha1.Size) {
		pad = sum(sha1.New, secret, pad)
		for i := range block {
			block[i] ^= pad[i]
		}
	}
	if !bytes.Equal(data[end:], sum(sha1.New, secret, plain)) {
		return nil, errWrongPassword
	}
	return plain, nil
}
