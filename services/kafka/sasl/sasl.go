// Package sasl is the server side of Kafka's SASL protocol: the session of a connection, with re-authentication (KIP-368), and
// the PLAIN, SCRAM and OAUTHBEARER mechanisms.
//
// It is pure: frames and the time go in, frames come out. It must never tell a client more about a failure than Kafka does, nor
// put a secret into an error; errors are for the server's log.
package sasl

import (
	"errors"
	"time"

	"chancery.example/chancery.git/services/kafka/principal"
)

// ErrUnavailable means that the server lacks what it needs to judge a login. The client should try again.
var ErrUnavailable = errors.New("credentials cannot be checked yet")

// Identity is who a client has proved to be.
type Identity struct {
	Principal string
	// Groups come only from an OAuth token.
	Groups principal.Groups
	// Token means that the proof was a delegation token.
	Token bool
	// Account is the stored name of a SCRAM user, or the id of a token. Revocation identifies that user's last one before this login.
	Account, Revocation string
	// Expires is when the credential stops being valid; zero for never.
	Expires time.Time
}

// Exchange is one login by one mechanism. It is called with each message of the client until it returns an identity or an error.
type Exchange func(message []byte, now time.Time) (challenge []byte, id *Identity, err error)

// Mechanism is an enabled mechanism.
type Mechanism struct {
	Name string
	// MaxSession is connections.max.reauth.ms; zero or less for no limit.
	MaxSession time.Duration
	Begin      func() Exchange
}

// Admitting returns the mechanism with a further check of a client that has proved who it is. Only such a client is told the reason.
func (m Mechanism) Admitting(check func(principal string) error) Mechanism {
	begin := m.Begin
	m.Begin = func() Exchange {
		exchange := begin()
		return func(message []byte, now time.Time) ([]byte, *Identity, error) {
			challenge, id, err := exchange(message, now)
			if err != nil || id == nil {
				return challenge, id, err
			}
			if err := check(id.Principal); err != nil {
				return nil, nil, refusal{err, "Authentication failed: " + err.Error()}
			}
			return challenge, id, nil
		}
	}
	return m
}

// refusal is a failure for which Kafka has a text of its own. The client sees only the text.
type refusal struct {
	error
	text string
}

// refuse returns a refusal whose cause is no secret.
func refuse(text string) error { return refusal{errors.New(text), text} }

// deferred is a failure that is first sent as a challenge, and ends the login at the client's next message (RFC 7628).
type deferred struct{ refusal }

const otherAuthorizationID = "Authentication failed: Client requested an authorization id that is different from username"
