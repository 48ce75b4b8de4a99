package oauth

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// minRSABits is the least that crypto/rsa verifies with.
const minRSABits = 1024

// errOtherUse marks the keys for encryption that many providers publish beside their signing keys.
var errOtherUse = errors.New("its use or key_ops rule out verifying signatures")

// key is a JSON Web Key (RFC 7517) with only the members that verification needs. go-jose's own type refuses a key for flaws in
// the others, and for padding, which Kafka accepts and providers publish.
type key struct {
	ID         string   `json:"kid"`
	Type       string   `json:"kty"`
	Algorithm  string   `json:"alg"`
	Use        string   `json:"use"`
	Operations []string `json:"key_ops"`
	Curve      string   `json:"crv"`
	N, E, X, Y octets

	public crypto.PublicKey
}

// octets is base64 in either alphabet, with or without padding and line breaks.
type octets []byte

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *octets) UnmarshalText(text []byte) (err error) {
	*o, err = base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "").Replace(string(text)))
	return err
}

func (o octets) number() *big.Int { return new(big.Int).SetBytes(o) }

// parseKey returns the key's id even with an error.
func parseKey(text []byte) (k key, err error) {
	if err := json.Unmarshal(text, &k); err != nil {
		var named struct{ Kid string }
		_ = json.Unmarshal(text, &named) // Decoding may have stopped before the id.
		return key{ID: named.Kid}, err
	}
	if cmp.Or(k.Use, "sig") != "sig" || (len(k.Operations) > 0 && !slices.Contains(k.Operations, "verify")) {
		return k, errOtherUse
	}
	curve := map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}[k.Curve]
	switch {
	case k.Type == "RSA":
		k.public, err = rsaKey(k.N.number(), k.E.number())
	case k.Type == "EC" && curve != nil:
		k.public, err = ecdsaKey(curve, k.X.number(), k.Y.number())
	case k.Type == "OKP" && k.Curve == "Ed25519" && len(k.X) == ed25519.PublicKeySize:
		k.public = ed25519.PublicKey(k.X)
	default:
		err = fmt.Errorf("kty is %.20q and crv is %.20q; expected RSA, EC on P-256, P-384 or P-521, or OKP with a whole Ed25519 key", k.Type, k.Curve)
	}
	return k, err
}

func rsaKey(n, e *big.Int) (*rsa.PublicKey, error) {
	if n.BitLen() < minRSABits || e.BitLen() < 2 || e.BitLen() > 31 {
		return nil, fmt.Errorf("n has %d bits and e has %d; expected at least %d, and 2 to 31", n.BitLen(), e.BitLen(), minRSABits)
	}
	return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
}

// ecdsaKey takes numbers, because providers add and drop leading zeros.
func ecdsaKey(curve elliptic.Curve, x, y *big.Int) (*ecdsa.PublicKey, error) {
	const uncompressed = 4
	bits := curve.Params().BitSize
	if max(x.BitLen(), y.BitLen()) > bits {
		return nil, fmt.Errorf("x or y has more than %d bits", bits)
	}
	size := (bits + 7) / 8
	return ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{uncompressed}, x.FillBytes(make([]byte, size)), y.FillBytes(make([]byte, size))))
}

// candidates returns the keys that may have signed a token. As in Kafka, a key's alg only decides between several.
func candidates(keys []key, id, algorithm string) []key {
	keys = slices.DeleteFunc(slices.Clone(keys), func(k key) bool { return id != "" && k.ID != id })
	if len(keys) < 2 {
		return keys
	}
	return slices.DeleteFunc(keys, func(k key) bool { return cmp.Or(k.Algorithm, algorithm) != algorithm })
}
