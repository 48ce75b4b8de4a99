package listener

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"sync"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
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

// finder returns the function by which a SCRAM login looks up a user or a token. With a decoy secret, an unknown user gets a made-up
// credential beside the error, so that the server's challenge does not show which users exist.
func (a *accounts) finder(m scram.Mechanism, decoySecret string) sasl.Accounts {
	return func(name string, token bool) (c *scram.Credential, id sasl.Identity, err error) {
		image := a.image()
		if image.Offset() < 0 {
			return nil, id, errNoMetadata
		}
		if token {
			return a.token(m, name)
		}
		c = image.ScramCredential(name, int8(m))
		if c != nil {
			return c, sasl.Identity{Principal: principal.User(name), Account: name, Revocation: metadata.LastRevocation(image, name)}, nil
		}
		if decoySecret != "" {
			c = m.Decoy(decoySecret, name)
		}
		return c, id, fmt.Errorf("unknown user %.100q", name)
	}
}

// token returns the SCRAM credential of a delegation token, whose password is the HMAC of its id. The client becomes the token's owner.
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
	return c, sasl.Identity{Principal: t.Owner, Token: true, Account: id, Expires: delegation.Expiry(t)}, err
}

// checkAccount says why a login with a SCRAM password or a token has ended. An ordinary change of the password does not end it.
func checkAccount(image metadata.Reader, id sasl.Identity) error {
	switch {
	case id.Account == "":
	case id.Token:
		if image.DelegationToken(id.Account) == nil {
			return fmt.Errorf("a delegation token of %.100q has ended", id.Principal)
		}
	case image.ScramCredential(id.Account, int8(scram.SHA256)) == nil && image.ScramCredential(id.Account, int8(scram.SHA512)) == nil:
		return fmt.Errorf("user %.100q was deleted", id.Account)
	default:
		if last := metadata.LastRevocation(image, id.Account); last != "" && last != id.Revocation {
			return fmt.Errorf("the password of user %.100q was revoked", id.Account)
		}
	}
	return nil
}

// prune drops the credentials of tokens that no longer exist.
func (a *accounts) prune() {
	a.mu.Lock()
	defer a.mu.Unlock()
	image := a.image()
	maps.DeleteFunc(a.derived, func(key tokenKey, _ derivation) bool { return image.DelegationToken(key.id) == nil })
}
