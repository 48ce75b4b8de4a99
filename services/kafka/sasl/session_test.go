package sasl

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/scram"
)

// The example exchange of RFC 7677.
const (
	serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	clientFirst = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
	serverFirst = "r=rOprNGfwEbeRWgbNEkqO" + serverNonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
	signedFinal = "c=biws,r=rOprNGfwEbeRWgbNEkqO" + serverNonce
	clientFinal = signedFinal + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
	serverFinal = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
)

var (
	start  = time.Unix(1_700_000_000, 0)
	pencil = sync.OnceValues(func() (*scram.Credential, error) {
		salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
		return scram.SHA256.FromPassword("user", "pencil", salt, 4096)
	})
)

func newSession() *Session {
	accounts := func(name string, token bool) (*scram.Credential, Identity, error) {
		if name != "user" && name != "a,b=ü" || token {
			return nil, Identity{}, errors.New("unknown")
		}
		c, err := pencil()
		return c, Identity{Principal: "User:" + name}, err
	}
	// A bearer token here is its own lifetime.
	validate := func(token string, now time.Time) (Identity, error) {
		left, err := time.ParseDuration(token)
		return Identity{Principal: "User:carol", Expires: now.Add(left)}, err
	}
	return NewSession([]Mechanism{
		{"PLAIN", 3 * time.Second, func() Exchange { return Plain(map[string]string{"alice": "a", "bob": "b"}) }},
		{"SCRAM-SHA-256", 0, func() Exchange { return Scram(accounts, serverNonce) }},
		{"OAUTHBEARER", time.Minute, func() Exchange { return OAuthBearer(validate) }},
	}, func(frame []byte) ([]byte, error) {
		return []byte{0, 0, 0, 1, 0, frame[3]}, nil // The error code is the request's version.
	})
}

func frameOf(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:]
}
func handshake(version int16, mechanism string) kmsg.Request {
	return &kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism}
}
func auth(token string) kmsg.Request {
	return &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(token)}
}
func bearer(token string) kmsg.Request {
	return auth("n,,\x01auth=Bearer " + token + "\x01x=y\x01\x01")
}

// send drives a session as a listener does, and describes the outcome.
func send(s *Session, message any, now time.Time) (outcome string) {
	req, framed := message.(kmsg.Request)
	if id, done := s.Identity(); done {
		if again, err := s.Admit(req.Key(), now); err != nil {
			return "expired"
		} else if !again {
			return "served as " + id.Principal
		}
	}
	frame := fmt.Append(nil, message)
	if framed {
		frame = frameOf(req)
	}
	reply, err := s.Receive(frame, now)
	var resp = kmsg.SASLAuthenticateResponse{Version: 1}
	switch {
	case reply == nil:
		outcome = "nothing"
	case !framed:
		outcome = "raw:" + string(reply)
	case req.Key() == resp.Key() && reply[5] == 0 && resp.ReadFrom(reply[4:]) == nil:
		outcome = fmt.Sprintf("%dms:%s", resp.SessionLifetimeMillis, resp.SASLAuthBytes)
	default:
		outcome = fmt.Sprint(reply[5])
	}
	if err != nil {
		outcome += ", closed"
	}
	return outcome
}

func TestSession(t *testing.T) {
	type steps []struct {
		// send is a request, a raw token, or time that passes.
		send any
		want string
	}
	request := &kmsg.HeartbeatRequest{}
	versions := &kmsg.ApiVersionsRequest{}
	badVersions := &kmsg.ApiVersionsRequest{Version: 35}
	plain := handshake(1, "PLAIN")
	sha := handshake(1, "SCRAM-SHA-256")
	oauth := handshake(1, "OAUTHBEARER")
	alice := steps{{plain, "0"}, {auth("\x00alice\x00a"), "3000ms:"}}
	for name, script := range map[string]steps{
		"versions first":          slices.Concat(steps{{badVersions, "35"}, {versions, "0"}}, alice, steps{{request, "served as User:alice"}}),
		"versions twice":          {{versions, "0"}, {versions, "nothing, closed"}},
		"endless versions":        slices.Concat(slices.Repeat(steps{{badVersions, "35"}}, 8), steps{{badVersions, "nothing, closed"}}),
		"request first":           {{request, "nothing, closed"}},
		"no handshake":            {{auth("\x00alice\x00a"), "nothing, closed"}},
		"request after handshake": {{plain, "0"}, {request, "34, closed"}},
		"two handshakes":          {{plain, "0"}, {plain, "34, closed"}},
		"lower case":              {{handshake(1, "plain"), "33, closed"}},
		"raw":                     {{handshake(0, "PLAIN"), "0"}, {"bob\x00bob\x00b", "raw:"}, {request, "served as User:bob"}, {time.Minute, ""}, {request, "expired"}},
		"raw, wrong password":     {{handshake(0, "PLAIN"), "0"}, {"\x00bob\x00a", "nothing, closed"}},
		"another's name":          {{plain, "0"}, {auth("alice\x00bob\x00b"), "58, closed"}},
		"unknown, no password":    {{plain, "0"}, {auth("\x00eve\x00"), "58, closed"}},
		"renewal after expiry":    slices.Concat(alice, steps{{time.Hour, ""}}, alice, steps{{request, "served as User:alice"}}),
		"renewal too soon":        slices.Concat(alice, alice, steps{{plain, "served as User:alice"}}),
		"renewal as another":      slices.Concat(alice, steps{{plain, "0"}, {auth("\x00bob\x00b"), "58, closed"}}),
		"renewal by SCRAM":        slices.Concat(alice, steps{{sha, "0"}, {auth(clientFirst), "nothing, closed"}}),
		"request during renewal":  slices.Concat(alice, steps{{plain, "0"}, {request, "34, closed"}}),
		"SCRAM":                   {{sha, "0"}, {auth(clientFirst), "0ms:" + serverFirst}, {auth(clientFinal), "0ms:" + serverFinal}, {sha, "served as User:user"}},
		"SCRAM, empty proof":      {{sha, "0"}, {auth(clientFirst), "0ms:" + serverFirst}, {auth(signedFinal + ",p="), "58, closed"}},
		"SCRAM signs extensions":  {{sha, "0"}, {auth(clientFirst + ",a=b,tokenauth=false"), "0ms:" + serverFirst}, {auth(clientFinal), "58, closed"}},
		"SCRAM, user as token":    {{sha, "0"}, {auth(clientFirst + ",tokenauth=true"), "58, closed"}},
		"SCRAM, escaped name":     {{sha, "0"}, {auth("n,,n=a=2Cb=3Dü,r=rOprNGfwEbeRWgbNEkqO"), "0ms:" + serverFirst}},
		"SCRAM, malformed":        {{sha, "0"}, {auth("n,,"), "58, closed"}},
		"short token":             {{oauth, "0"}, {bearer("5s"), "5000ms:"}, {request, "served as User:carol"}},
		"long token":              {{oauth, "0"}, {bearer("5h"), "60000ms:"}},
		"expired token":           {{oauth, "0"}, {bearer("0s"), "58, closed"}},
		"no second token":         {{oauth, "0"}, {bearer("bad"), `0ms:{"status":"invalid_token"}`}, {bearer("5s"), "58, closed"}},
	} {
		s := newSession()
		now := start
		for i, step := range script {
			if d, ok := step.send.(time.Duration); ok {
				now = now.Add(d)
			} else if got := send(s, step.send, now); got != step.want {
				t.Errorf("%s, step %d: got %q, want %q", name, i, got, step.want)
				break
			}
		}
	}
}

func FuzzSession(f *testing.F) {
	f.Add(frameOf(handshake(0, "SCRAM-SHA-256")), []byte(clientFirst), []byte(clientFinal))
	f.Add(frameOf(handshake(1, "OAUTHBEARER")), frameOf(bearer("x")), frameOf(auth("\x01")))
	f.Add(frameOf(&kmsg.ApiVersionsRequest{}), frameOf(handshake(1, "PLAIN")), frameOf(&kmsg.MetadataRequest{Version: 12}))
	f.Fuzz(func(t *testing.T, a, b, c []byte) {
		s := newSession()
		for _, frame := range [][]byte{a, b, c} {
			_, err := s.Receive(frame, start)
			if _, done := s.Identity(); done && err != nil {
				t.Fatalf("got an identity together with %v, want only one of them", err)
			} else if done || err != nil {
				return
			}
		}
	})
}
