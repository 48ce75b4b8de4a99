package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	minKeyLength = 32
	keyIDBytes   = 8
	keyHint      = "make one with: openssl rand -base64 32"
)

// ErrSealed is in the error for a backup that none of the keys has sealed.
var ErrSealed = errors.New("the metadata is encrypted")

// Keys seal backups with AES-256-GCM. The first one seals, and each opens what it has sealed.
type Keys []key

type key struct {
	// id begins what the key has sealed, which tells a wrong key from damage.
	id   []byte
	aead cipher.AEAD
}

// ReadKeys reads recovery.points.key.file, which has one key on each line.
func ReadKeys(path string) (keys Keys, _ error) {
	if path == "" {
		return nil, errors.New("recovery.points.key.file is not set: expected a file with a key; " + keyHint)
	}
	text, err := config.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("recovery.points.key.file: %w", err)
	}
	for _, secret := range strings.Fields(text) {
		if len(secret) < minKeyLength || strings.ContainsFunc(secret, func(r rune) bool { return r < '!' || r > '~' }) {
			return nil, fmt.Errorf("recovery.points.key.file: key %d in %s is not %d or more ASCII characters without spaces; %s",
				len(keys)+1, path, minKeyLength, keyHint)
		}
		if secret[0] == '#' || strings.Contains(strings.TrimRight(secret, "="), "=") { // Sealing with it would use a key that nobody has saved.
			return nil, fmt.Errorf("recovery.points.key.file: key %d in %s is a comment, or two keys in one line; expected only keys, one on each line",
				len(keys)+1, path)
		}
		derived, _ := hkdf.Key(sha256.New, []byte(secret), nil, "chancery recovery point", 32+keyIDBytes) // The lengths are valid.
		block, _ := aes.NewCipher(derived[:32])
		aead, _ := cipher.NewGCMWithRandomNonce(block)
		keys = append(keys, key{derived[32:], aead})
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("recovery.points.key.file: %s has no key; %s", path, keyHint)
	}
	return keys, nil
}

// IDs identify the keys, without revealing them.
func (keys Keys) IDs() (ids []string) {
	for _, k := range keys {
		ids = append(ids, hex.EncodeToString(k.id))
	}
	return ids
}

// SealingWith returns the keys from the one with an id on. Without an id it returns all.
func (keys Keys) SealingWith(id string) (Keys, error) {
	for i, own := range keys.IDs() {
		if id == "" || own == id {
			return keys[i:], nil
		}
	}
	return nil, fmt.Errorf("recovery.points.key.file lacks the cluster's key %s, and begins with the key %s; expected the same file on all controllers",
		id, keys.IDs()[0])
}

// Seal compresses and encrypts a backup.
func (keys Keys) Seal(m *Metadata) []byte {
	return keys[0].aead.Seal(slices.Clone(keys[0].id), nil, Compress(m), nil) // This AEAD draws its own nonce.
}

// Open returns the image of a sealed backup.
func (keys Keys) Open(sealed []byte) (*metadata.Image, error) {
	i := slices.IndexFunc(keys, func(k key) bool { return bytes.HasPrefix(sealed, k.id) })
	if i < 0 {
		return nil, fmt.Errorf("%w with the key %x, but recovery.points.key.file has only others, such as %x",
			ErrSealed, sealed[:min(len(sealed), keyIDBytes)], keys[0].id)
	}
	var m Metadata
	plain, err := keys[i].aead.Open(nil, nil, sealed[keyIDBytes:], nil)
	if err == nil {
		err = Decompress(plain, &m)
	}
	if err != nil {
		return nil, fmt.Errorf("the encrypted metadata is damaged: %w", err)
	}
	return m.Image()
}

// Compress returns a value as JSON in gzip, which has a checksum.
func Compress(value any) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // The level is valid, a buffer does not fail, and callers pass plain data.
	_ = errors.Join(json.NewEncoder(w).Encode(value), w.Close())
	return out.Bytes()
}

// Decompress verifies and decodes what Compress has returned.
func Decompress(data []byte, into any) error {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, maxFileBytes))
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Point is what a new cluster takes from a recovery point.
type Point struct {
	Restore recovery.Cluster
	Image   *metadata.Image
	// Purged are the tenants that must not come back.
	Purged []tenant.Prefix
	// PurgedTopics are the names of the point's topics that must not come back.
	PurgedTopics []string
}
