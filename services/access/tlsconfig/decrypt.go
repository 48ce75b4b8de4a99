package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"  //nolint:gosec // Old stores prescribe it.
	"crypto/rc4"  //nolint:gosec // Old stores prescribe it.
	"crypto/sha1" //nolint:gosec // Old stores prescribe it.
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
)

const (
	oidPBES2    = "1.2.840.113549.1.5.13"
	oidMD5DES   = "1.2.840.113549.1.5.3"
	oidJKSKey   = "1.3.6.1.4.1.42.2.17.1.1"
	oidJCEKSKey = "1.3.6.1.4.1.42.2.19.1"
)

var errWrongPassword = errors.New("wrong password")

// suite is a cipher with the size of its key.
type suite struct {
	keyBytes int
	decrypt  func(key, iv, data []byte) ([]byte, error)
}

var (
	pkcs12Suites = map[string]suite{
		"1.2.840.113549.1.12.1.1": {16, decryptRC4},
		"1.2.840.113549.1.12.1.2": {5, decryptRC4},
		"1.2.840.113549.1.12.1.3": {24, cbc(des.NewTripleDESCipher)},
		"1.2.840.113549.1.12.1.5": {16, cbc(newRC2)},
		"1.2.840.113549.1.12.1.6": {5, cbc(newRC2)},
	}
	pbes2Suites = map[string]suite{
		"2.16.840.1.101.3.4.1.2":  {16, cbc(aes.NewCipher)},
		"2.16.840.1.101.3.4.1.22": {24, cbc(aes.NewCipher)},
		"2.16.840.1.101.3.4.1.42": {32, cbc(aes.NewCipher)},
		"1.2.840.113549.3.7":      {24, cbc(des.NewTripleDESCipher)},
	}
)

// decryptKey reads an EncryptedPrivateKeyInfo of PKCS8, which is how all formats hold an encrypted key.
func decryptKey(der []byte, password string) (crypto.PrivateKey, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if err := unmarshalBER(der, &info); err != nil {
		return nil, fmt.Errorf("damaged encrypted key: %w", err)
	}
	plain, err := decrypt(info.Algorithm, info.Data, password)
	switch {
	case errors.Is(err, errWrongPassword) && password == "":
		return nil, errors.New("the key is encrypted; set ssl.key.password")
	case errors.Is(err, errWrongPassword):
		return nil, fmt.Errorf("%w; check ssl.key.password", err)
	case err != nil:
		return nil, fmt.Errorf("%w; convert the key with `openssl pkcs8 -topk8 -v2 aes256`", err)
	}
	return parseKey(plain)
}

func parseKey(pkcs8 []byte) (crypto.PrivateKey, error) {
	key, err := x509.ParsePKCS8PrivateKey(pkcs8)
	if err != nil {
		return nil, fmt.Errorf("%w; expected an RSA key, an ECDSA key on a NIST curve, or an Ed25519 key", err)
	}
	return key, nil
}

// decrypt undoes password-based encryption. The plaintext is always one ASN.1 value, so anything else means a wrong password.
func decrypt(algorithm pkix.AlgorithmIdentifier, data []byte, password string) (plain []byte, err error) {
	switch algorithm.Algorithm.String() {
	case oidJKSKey:
		return decryptJKSKey(data, password)
	case oidPBES2:
		return decryptPBES2(algorithm.Parameters.FullBytes, data, password)
	}
	s, known := pkcs12Suites[algorithm.Algorithm.String()]
	var p struct {
		Salt       []byte
		Iterations int
	}
	_, err = asn1.Unmarshal(algorithm.Parameters.FullBytes, &p)
	err = cmp.Or(err, checkIterations(p.Iterations))
	if err != nil {
		return nil, fmt.Errorf("parameters of the cipher %s: %w", algorithm.Algorithm, err)
	}
	switch oid := algorithm.Algorithm.String(); {
	case oid == oidMD5DES:
		secret := derivePBKDF1(password, p.Salt, p.Iterations)
		return cbc(des.NewCipher)(secret[:des.BlockSize], secret[des.BlockSize:], data)
	case oid == oidJCEKSKey:
		secret := deriveJCEKS(password, p.Salt, p.Iterations)
		return cbc(des.NewTripleDESCipher)(secret[:3*des.BlockSize], secret[3*des.BlockSize:], data)
	case !known:
		return nil, fmt.Errorf("the cipher %s is not supported", oid)
	}
	with := func(secret []byte) ([]byte, error) {
		return s.decrypt(derivePKCS12(sha1.New, secret, p.Salt, p.Iterations, forKey, s.keyBytes),
			derivePKCS12(sha1.New, secret, p.Salt, p.Iterations, forIV, des.BlockSize), data)
	}
	plain, err = with(utf16BE(password + "\x00"))
	if err != nil && password == "" {
		return with(nil) // Writers disagree on whether the empty password has a terminator.
	}
	return plain, err
}

func decryptPBES2(parameters, data []byte, password string) ([]byte, error) {
	var p struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(parameters, &p); err != nil {
		return nil, fmt.Errorf("PBES2: %w", err)
	}
	s, known := pbes2Suites[p.Cipher.Algorithm.String()]
	if !known {
		return nil, fmt.Errorf("the cipher %s is not supported", p.Cipher.Algorithm)
	}
	key, err := deriveKey(p.KDF, password, s.keyBytes)
	if err != nil {
		return nil, err
	}
	return s.decrypt(key, p.Cipher.Parameters.Bytes, data)
}

func cbc(newBlock func(key []byte) (cipher.Block, error)) func(key, iv, data []byte) ([]byte, error) {
	return func(key, iv, data []byte) ([]byte, error) {
		block, err := newBlock(key)
		if err != nil {
			return nil, err
		}
		if len(iv) != block.BlockSize() || len(data) == 0 || len(data)%len(iv) != 0 {
			return nil, errors.New("the encrypted data is damaged")
		}
		plain := make([]byte, len(data))
		cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
		last := plain[len(plain)-1:]
		plain, padded := bytes.CutSuffix(plain, bytes.Repeat(last, int(last[0])))
		if !padded {
			return nil, errWrongPassword
		}
		return checkPlaintext(plain)
	}
}

func decryptRC4(key, _, data []byte) ([]byte, error) {
	stream, err := rc4.NewCipher(key) //nolint:gosec // Old stores prescribe it.
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	stream.XORKeyStream(plain, data)
	return checkPlaintext(plain)
}

func checkPlaintext(plain []byte) ([]byte, error) {
	value, rest, err := readBER(plain, maxBERDepth)
	if err != nil || len(rest) > 0 || plain[0] != tagSequence {
		return nil, errWrongPassword
	}
	return value.FullBytes, nil
}
