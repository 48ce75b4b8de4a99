package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto/md5" //nolint:gosec // Old stores prescribe it.
	"crypto/pbkdf2"
	"crypto/sha1" //nolint:gosec // Old stores prescribe it.
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"

	"golang.org/x/crypto/scrypt"
)

const (
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oidScrypt = "1.3.6.1.4.1.11591.4.11"

	// Limits on what a file can make the process spend. The first is Java's.
	maxIterations  = 5_000_000
	maxScryptBytes = 256 << 20
	maxKeyBytes    = 64

	// What derivePKCS12 derives bytes for.
	forKey, forIV, forMAC = 1, 2, 3
)

// hashOf takes the identifier of a digest or of its HMAC. Without one, SHA-1 is the default.
func hashOf(algorithm pkix.AlgorithmIdentifier) (func() hash.Hash, error) {
	const digest, hmac = "2.16.840.1.101.3.4.2.", "1.2.840.113549.2."
	switch algorithm.Algorithm.String() {
	case "", "1.3.14.3.2.26", hmac + "7":
		return sha1.New, nil
	case digest + "4", hmac + "8":
		return sha256.New224, nil
	case digest + "1", hmac + "9":
		return sha256.New, nil
	case digest + "2", hmac + "10":
		return sha512.New384, nil
	case digest + "3", hmac + "11":
		return sha512.New, nil
	case digest + "5", hmac + "12":
		return sha512.New512_224, nil
	case digest + "6", hmac + "13":
		return sha512.New512_256, nil
	}
	return nil, fmt.Errorf("the digest %s is not supported; expected SHA-1 or SHA-2", algorithm.Algorithm)
}

func checkIterations(n int) error {
	if n < 1 || n > maxIterations {
		return fmt.Errorf("%d iterations; expected 1 to %d", n, maxIterations)
	}
	return nil
}

func sum(newHash func() hash.Hash, parts ...[]byte) []byte {
	h := newHash()
	for _, part := range parts {
		h.Write(part)
	}
	return h.Sum(nil)
}

func utf16BE(text string) (out []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		out = binary.BigEndian.AppendUint16(out, unit)
	}
	return out
}

// deriveKey is PBKDF2 or scrypt. A size of 0 means the one in the parameters.
func deriveKey(kdf pkix.AlgorithmIdentifier, password string, size int) ([]byte, error) {
	switch kdf.Algorithm.String() {
	case oidPBKDF2:
		var p struct {
			Salt       []byte
			Iterations int
			Size       int                      `asn1:"optional"`
			HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
		}
		_, err := asn1.Unmarshal(kdf.Parameters.FullBytes, &p)
		newHash, hashErr := hashOf(p.HMAC)
		err = cmp.Or(err, hashErr, checkIterations(p.Iterations))
		if err != nil {
			return nil, fmt.Errorf("PBKDF2: %w", err)
		}
		return pbkdf2.Key(newHash, password, p.Salt, p.Iterations, min(cmp.Or(size, p.Size), maxKeyBytes))
	case oidScrypt:
		var p struct {
			Salt    []byte
			N, R, P int
		}
		_, err := asn1.Unmarshal(kdf.Parameters.FullBytes, &p)
		if err != nil || min(p.N, p.R, p.P, size) < 1 || p.N > maxScryptBytes/128/p.R/p.P {
			return nil, fmt.Errorf("scrypt: expected valid parameters that need at most %d bytes", maxScryptBytes)
		}
		return scrypt.Key([]byte(password), p.Salt, p.N, p.R, p.P, size)
	}
	return nil, fmt.Errorf("the key derivation %s is not supported; expected PBKDF2", kdf.Algorithm)
}

// derivePKCS12 is the key derivation of RFC 7292, appendix B.2.
func derivePKCS12(newHash func() hash.Hash, password, salt []byte, iterations int, purpose byte, size int) (out []byte) {
	v := newHash().BlockSize()
	wholeBlocks := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	input := slices.Concat(wholeBlocks([]byte{purpose}), wholeBlocks(salt), wholeBlocks(password))
	for len(out) < size {
		digest := input
		for range iterations {
			digest = sum(newHash, digest)
		}
		out = append(out, digest...)
		// Each block of the salt and the password, as a big-endian number, is increased by the repeated digest plus 1.
		for block := range slices.Chunk(input[v:], v) {
			for i, carry := v-1, 1; i >= 0; i, carry = i-1, carry>>8 {
				carry += int(block[i]) + int(digest[i%len(digest)])
				block[i] = byte(carry & 0xff)
			}
		}
	}
	return out[:size]
}

// derivePBKDF1 is the key derivation of RFC 8018, section 5.1, with MD5.
func derivePBKDF1(password string, salt []byte, iterations int) []byte {
	digest := append([]byte(password), salt...)
	for range iterations {
		digest = sum(md5.New, digest)
	}
	return digest
}

// deriveJCEKS is the JDK's own key derivation for PBEWithMD5AndTripleDES: one digest from each half of the salt.
func deriveJCEKS(password string, salt []byte, iterations int) (out []byte) {
	halves := [][]byte{slices.Clone(salt[:len(salt)/2]), salt[len(salt)/2:]}
	if bytes.Equal(halves[0], halves[1]) {
		slices.Reverse(halves[0])
	}
	for _, digest := range halves {
		for range iterations {
			digest = sum(md5.New, digest, []byte(password))
		}
		out = append(out, digest...)
	}
	return out
}
