package sasl

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/scram"
)

// Accounts finds the credential of a user or a delegation token, and who its holder is. If it returns a credential together with
// an error, that is a decoy: the exchange continues and fails at its last step, like a wrong password.
type Accounts func(name string, token bool) (*scram.Credential, Identity, error)

// Scram returns a SCRAM exchange (RFC 5802). The nonce must be random, printable and without commas.
func Scram(accounts Accounts, nonce string) Exchange {
	x := &scramExchange{accounts: accounts, serverNonce: nonce}
	return func(message []byte, _ time.Time) ([]byte, *Identity, error) {
		if x.transcript != "" {
			return x.final(string(message))
		}
		challenge, err := x.first(string(message))
		return challenge, nil, err
	}
}

type scramExchange struct {
	accounts                 Accounts
	clientNonce, serverNonce string
	name                     string
	token                    bool
	// transcript is the first two messages exactly as they were sent; the proof signs them.
	transcript string
}

func (x *scramExchange) first(message string) ([]byte, error) {
	authorizationID, bare, headerOK := cutGS2Header(message)
	user, rest, _ := strings.Cut(bare, ",")
	nonce, extensions, _ := strings.Cut(rest, ",")
	var nameOK, nonceOK bool
	x.name, nameOK = cutName(user, "n=")
	x.clientNonce, nonceOK = strings.CutPrefix(nonce, "r=")
	if !headerOK || !nameOK || !nonceOK || x.clientNonce == "" {
		return nil, errors.New("malformed client-first message")
	}
	if authorizationID != "" && authorizationID != x.name {
		return nil, refuse(otherAuthorizationID)
	}
	for extension := range strings.SplitSeq(extensions, ",") {
		if value, ok := strings.CutPrefix(extension, "tokenauth="); ok {
			x.token = strings.EqualFold(value, "true")
		}
	}
	c, _, err := x.accounts(x.name, x.token)
	if c == nil {
		return nil, err
	}
	if c.Iterations < scram.MinIterations {
		return nil, fmt.Errorf("the credential of %.100q has %d iterations, expected at least %d", x.name, c.Iterations, scram.MinIterations)
	}
	challenge := fmt.Sprintf("r=%s%s,s=%s,i=%d", x.clientNonce, x.serverNonce, base64.StdEncoding.EncodeToString(c.Salt), c.Iterations)
	x.transcript = bare + "," + challenge
	return []byte(challenge), nil
}

func (x *scramExchange) final(message string) ([]byte, *Identity, error) {
	signed, encoded, hasProof := strings.Cut(message, ",p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	fields := strings.SplitN(signed, ",", 3)
	if !hasProof || err != nil || len(fields) < 2 || !strings.HasPrefix(signed, "c=") {
		return nil, nil, errors.New("malformed client-final message")
	}
	// Older versions of librdkafka repeat their own nonce in front. That is harmless: the proof covers ours either way.
	if nonce := x.clientNonce + x.serverNonce; fields[1] != "r="+nonce && fields[1] != "r="+x.clientNonce+nonce {
		return nil, nil, errors.New("the client-final message has the wrong nonce")
	}
	// Look the account up again: it may have been deleted since the first message.
	c, id, err := x.accounts(x.name, x.token)
	if err != nil {
		return nil, nil, err
	}
	signature, ok := scram.Verify(c, x.transcript+","+signed, proof)
	if !ok {
		return nil, nil, fmt.Errorf("wrong password for %.100q", x.name)
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(signature)), &id, nil
}

// cutGS2Header removes the "n,[a=name]," with which SCRAM and OAUTHBEARER start. Channel binding is not supported.
func cutGS2Header(message string) (authorizationID, rest string, ok bool) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) != 3 || parts[0] != "n" {
		return "", "", false
	}
	authorizationID, ok = cutName(parts[1], "a=")
	return authorizationID, parts[2], ok || parts[1] == ""
}

var nameEscapes = strings.NewReplacer("=2C", ",", "=3D", "=")

func cutName(field, prefix string) (string, bool) {
	name, ok := strings.CutPrefix(field, prefix)
	escaped := strings.Count(name, "=") == strings.Count(name, "=2C")+strings.Count(name, "=3D")
	return nameEscapes.Replace(name), ok && escaped && name != ""
}
