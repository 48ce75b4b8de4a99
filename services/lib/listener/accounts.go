package listener

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"sync"

	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/lib/metadata"
)

var errNoMetadata = fmt.Errorf("%w: the users have not been loaded from the metadata log", sasl.ErrUnavailable)

// accounts finds SCRAM users and delegation tokens in the metadata image.
type accounts struct {
	image  func() metadata.Reader
	secret delegation.Secret

	mu sync.Mutex
	// derived holds the credentials of tokens. Deriving one takes milliseconds, so it happens once, at the token's first login.
	derived map[tokenKey]derivation
}

type tokenKey struct {
	id        string
	mechanism scram.Mechanism
}

type derivation func() (*scram.Credential, error)

func (a *accounts) finder(m scram.Mechanism, decoySecret string) sasl.Accounts {
	return func(name string, token bool) (c *scram.Credential, id sasl.Identity, err error) {
		if a.image().Offset() < 0 {
			return nil, id, errNoMetadata
		}
		if token {
			return a.token(m, name)
		}
		if c = a.image().ScramCredential(name, int8(m)); c != nil {
			return c, sasl.Identity{Principal: principal.User(name)}, nil
		}
		if decoySecret != "" {
			c = m.Decoy(decoySecret, name)
		}
		return c, id, fmt.Errorf("unknown user %.100q", name)
	}
}

func (a *accounts) token(m scram.Mechanism, id string) (*scram.Credential, sasl.Identity, error) {
	if a.secret == "" {
		return nil, sasl.Identity{}, errors.New("authentication with a delegation token, but delegation.token.secret.key is not set")
	}
	t := a.image().DelegationToken(id)
	if t == nil {
		return nil, sasl.Identity{}, fmt.Errorf("unknown delegation token %.100q", id)
	}
	key := tokenKey{t.TokenID, m}
	a.mu.Lock()
	derive, ok := a.derived[key]
	if !ok {
		derive = sync.OnceValues(func() (*scram.Credential, error) {
			return m.FromPassword(key.id, base64.StdEncoding.EncodeToString(a.secret.HMAC(key.id)), []byte(rand.Text()), scram.MinIterations)
		})
		a.derived[key] = derive
	}
	a.mu.Unlock()
	c, err := derive()
	return c, sasl.Identity{Principal: t.Owner, Token: true, Expires: delegation.Expiry(t)}, err
}

// prune drops the credentials of tokens that no longer exist.
func (a *accounts) prune() {
	a.mu.Lock()
	defer a.mu.Unlock()
	image := a.image()
	maps.DeleteFunc(a.derived, func(key tokenKey, _ derivation) bool { return image.DelegationToken(key.id) == nil })
}
