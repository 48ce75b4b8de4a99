package tlsconfig

import (
	"bytes"
	"crypto"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

func decryptPKCS8(der []byte, password string) (key crypto.PrivateKey, err error) {
	if password == "" {
		return nil, errors.New("the key is encrypted; set ssl.key.password")
	}
	var legacy tripleDESKey
	if _, err = asn1.Unmarshal(der, &legacy); err == nil && legacy.Algorithm.ID.String() == tripleDESAlgorithm {
		key, err = legacy.decrypt(password)
	} else {
		key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	}
	if err != nil {
		return nil, fmt.Errorf("%w; check ssl.key.password, or convert the key with `openssl pkcs8 -topk8 -v2 aes256`", err)
	}
	return key, nil
}

const (
	tripleDESAlgorithm = "1.2.840.113549.1.12.1.3"
	maxIterations      = 5_000_000
)

// tripleDESKey is a key encrypted with PBE-SHA1-3DES, as is common for Java servers. The pkcs8 library knows only PBES2.
type tripleDESKey struct {
	Algorithm struct {
		ID         asn1.ObjectIdentifier
		Parameters struct {
			Salt       []byte
			Iterations int
		}
	}
	Data []byte
}

func (k *tripleDESKey) decrypt(password string) (crypto.PrivateKey, error) {
	const forKey, forIV = 1, 2
	if n := k.Algorithm.Parameters.Iterations; n < 1 || n > maxIterations || len(k.Data)%des.BlockSize != 0 {
		return nil, errors.New("invalid encryption parameters")
	}
	block, err := des.NewTripleDESCipher(k.derive(password, forKey, 3*des.BlockSize))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(k.Data))
	cipher.NewCBCDecrypter(block, k.derive(password, forIV, des.BlockSize)).CryptBlocks(plain, k.Data)
	var unpadded asn1.RawValue
	if _, err := asn1.Unmarshal(plain, &unpadded); err != nil {
		return nil, errors.New("incorrect password")
	}
	return x509.ParsePKCS8PrivateKey(unpadded.FullBytes)
}

// derive is the key derivation of RFC 7292, appendix B.2.
func (k *tripleDESKey) derive(password string, purpose byte, size int) []byte {
	const v = sha1.BlockSize
	wholeBlocks := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	var bmp, out []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		bmp = append(bmp, byte(unit>>8), byte(unit))
	}
	input := slices.Concat(wholeBlocks([]byte{purpose}), wholeBlocks(k.Algorithm.Parameters.Salt), wholeBlocks(bmp))
	for len(out) < size {
		sum := sha1.Sum(input)
		for range k.Algorithm.Parameters.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		for block := range slices.Chunk(input[v:], v) {
			for i, carry := v-1, 1; i >= 0; i, carry = i-1, carry>>8 {
				carry += int(block[i]) + int(sum[i%len(sum)])
				block[i] = byte(carry)
			}
		}
	}
	return out[:size]
}
