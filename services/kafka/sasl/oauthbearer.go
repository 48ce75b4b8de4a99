package sasl

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/principal"
)

// OAuthBearer returns an OAUTHBEARER exchange (RFC 7628). Extensions are accepted and ignored.
func OAuthBearer(validate func(token string, now time.Time) (Identity, error)) Exchange {
	return func(message []byte, now time.Time) ([]byte, *Identity, error) {
		authorizationID, pairs, ok := cutGS2Header(string(message))
		_, auth, _ := strings.Cut(pairs, "\x01auth=")
		auth, _, _ = strings.Cut(auth, "\x01")
		scheme, token, _ := strings.Cut(auth, " ")
		if !ok || !strings.HasSuffix(pairs, "\x01\x01") || !strings.EqualFold(scheme, "bearer") {
			return nil, nil, errors.New("malformed message; expected a bearer token")
		}
		id, err := validate(strings.TrimSpace(token), now)
		if errors.Is(err, ErrUnavailable) {
			return nil, nil, err
		}
		if err != nil {
			return nil, nil, deferred{refusal{err, `{"status":"invalid_token"}`}}
		}
		if subject := strings.TrimPrefix(id.Principal, principal.User("")); authorizationID != "" && authorizationID != subject {
			return nil, nil, refuse(fmt.Sprintf("Authentication failed: Client requested an authorization id (%.100s) that is different "+
				"from the token's principal name (%.100s)", authorizationID, subject))
		}
		return nil, &id, nil
	}
}
