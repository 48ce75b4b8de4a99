// Package scram derives and verifies SCRAM credentials (RFC 5802) as Kafka stores them. Like Kafka it uses plain UTF-8, without
// SASLprep. It must never keep a password; the exchange on a connection is in package sasl.
package scram

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"hash"

	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Mechanism is a SCRAM variant, with Kafka's number.
type Mechanism int8

// The mechanisms.
const (
	SHA256 Mechanism = 1
	SHA512 Mechanism = 2
)

// The accepted range of iterations.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// Credential is what the server knows of a password.
type Credential = metarecord.UserScramCredentialRecord

// Named returns the mechanism with a SASL name.
func Named(name string) (Mechanism, bool) {
	switch name {
	case "SCRAM-SHA-256":
		return SHA256, true
	case "SCRAM-SHA-512":
		return SHA512, true
	}
	return 0, false
}

// Known reports whether m is one of the mechanisms.
func (m Mechanism) Known() bool { return m == SHA256 || m == SHA512 }

// Other returns the mechanism that m is not.
func (m Mechanism) Other() Mechanism {
	if m == SHA256 {
		return SHA512
	}
	return SHA256
}

func (m Mechanism) newHash() hash.Hash {
	if m == SHA512 {
		return sha512.New()
	}
	return sha256.New()
}

func (m Mechanism) mac(key []byte, text string) []byte {
	h := hmac.New(m.newHash, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func (m Mechanism) digest(b []byte) []byte {
	h := m.newHash()
	h.Write(b)
	return h.Sum(nil)
}

// SaltPassword returns what AlterUserScramCredentials carries in place of a password.
func (m Mechanism) SaltPassword(password string, salt []byte, iterations int32) ([]byte, error) {
	return pbkdf2.Key(m.newHash, password, salt, int(iterations), m.newHash().Size())
}

// FromPassword derives a credential from a password, which takes milliseconds.
func (m Mechanism) FromPassword(name, password string, salt []byte, iterations int32) (*Credential, error) {
	salted, err := m.SaltPassword(password, salt, iterations)
	if err != nil {
		return nil, err
	}
	return m.FromSaltedPassword(name, salted, salt, iterations), nil
}

// FromSaltedPassword derives a credential from what AlterUserScramCredentials carries.
func (m Mechanism) FromSaltedPassword(name string, salted, salt []byte, iterations int32) *Credential {
	return &Credential{
		// The salt is copied so that it does not keep the request, and with it the salted password, in memory.
		Name: name, Mechanism: int8(m), Salt: append([]byte{}, salt...), Iterations: iterations,
		StoredKey: m.digest(m.mac(salted, "Client Key")), ServerKey: m.mac(salted, "Server Key"),
	}
}

// Verify checks a client's proof over the messages of an exchange and returns the server's signature.
func Verify(c *Credential, messages string, proof []byte) (signature []byte, ok bool) {
	m := Mechanism(c.Mechanism)
	clientKey := m.mac(c.StoredKey, messages)
	if len(proof) != len(clientKey) {
		return nil, false
	}
	subtle.XORBytes(clientKey, clientKey, proof)
	if !hmac.Equal(m.digest(clientKey), c.StoredKey) {
		return nil, false
	}
	return m.mac(c.ServerKey, messages), true
}

// Decoy returns a credential that no password matches. Its salt is the same for each login of a name, and has the shape of the
// salts that Kafka's admin client generates, so a client cannot tell that the user does not exist.
func (m Mechanism) Decoy(secret, name string) *Credential {
	return &Credential{Name: name, Mechanism: int8(m), Salt: m.Salt(secret, name), Iterations: MinIterations}
}

// Salt derives a salt from a secret. With a random secret it is one for a real user, which looks like that of a decoy.
func (m Mechanism) Salt(secret, name string) []byte {
	const digits, saltLength = "0123456789abcdefghijklmnopqrstuvwxyz", 25
	salt := m.mac([]byte(secret), name)[:saltLength]
	for i, b := range salt {
		salt[i] = digits[int(b)%len(digits)]
	}
	return salt
}
