package sasl

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/principal"
)

// Plain returns a PLAIN exchange (RFC 4616) over passwords by user name.
func Plain(passwords map[string]string) Exchange {
	const invalid = "Authentication failed: Invalid username or password"
	return func(message []byte, _ time.Time) ([]byte, *Identity, error) {
		parts := strings.SplitN(string(message), "\x00", 4)
		if len(parts) != 3 {
			return nil, nil, refuse(fmt.Sprintf("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts)))
		}
		authorizationID := parts[0]
		user := parts[1]
		password := parts[2]
		expected, known := passwords[user]
		// Comparing digests hides the length of the password as well.
		got := sha256.Sum256([]byte(password))
		want := sha256.Sum256([]byte(expected))
		switch {
		case user == "":
			return nil, nil, refuse("Authentication failed: username not specified")
		case password == "":
			return nil, nil, refuse("Authentication failed: password not specified")
		case !known:
			return nil, nil, refusal{fmt.Errorf("unknown user %.100q", user), invalid}
		case subtle.ConstantTimeCompare(got[:], want[:]) != 1:
			return nil, nil, refusal{fmt.Errorf("wrong password for %.100q", user), invalid}
		case authorizationID != "" && authorizationID != user:
			return nil, nil, refuse(otherAuthorizationID)
		}
		return nil, &Identity{Principal: principal.User(user)}, nil
	}
}
