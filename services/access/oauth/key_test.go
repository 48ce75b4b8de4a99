package oauth

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/pki"
)

func TestKeysAsProvidersWriteThem(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]struct{ members, logged string }{
		"padded":       {members: fmt.Sprintf(`"n":%q`, base64.URLEncoding.EncodeToString(private.N.Bytes()))},
		"plain-base64": {members: fmt.Sprintf(`"n":%q`, base64.StdEncoding.EncodeToString(append([]byte{0}, private.N.Bytes()...)))},
		"odd-extras":   {members: `"x5t":"ab=","x5t#S256":"?","x5c":[],"x5u":":"`},
		"other-alg":    {members: `"alg":"RSA"`},
		"encryption":   {`"use":"enc"`, "rule out verifying"},
		"wrapping":     {`"key_ops":["wrapKey"]`, "rule out verifying"},
		"symmetric":    {`"kty":"oct"`, "expected RSA"},
		"short":        {`"n":"AQAB"`, "n has 17 bits"},
		"garbled":      {`"n":"?"`, "illegal base64"},
		"off-curve":    {`"kty":"EC","crv":"P-256","x":"AQ","y":"AQ"`, "not on curve"},
	}
	var keys []string
	for id, c := range cases {
		keys = append(keys, fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q,%s,"kid":%q}`, base64.RawURLEncoding.EncodeToString(private.N.Bytes()), c.members, id))
	}
	path := filepath.Join(t.TempDir(), "jwks.json")
	pki.Write(t, path, []byte(`{"keys":[`+strings.Join(keys, ",")+"]}"))
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		v, err := New(configdef.NewNode(map[string]string{
			"sasl.oauthbearer.jwks.endpoint.url": "file:" + path, "sasl.oauthbearer.allow.unverified.audience": "true", "sasl.oauthbearer.expected.issuer": "i",
		}), tlsconfig.Settings{})
		if err != nil {
			t.Fatal(err)
		}
		go v.Run(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
		now := <-time.After(time.Minute)
		for id, c := range cases {
			signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: private, KeyID: id}}, nil)
			token, _ := jwt.Signed(signer).Claims(map[string]any{"sub": "alice", "iss": "i", "iat": now.Unix(), "exp": now.Unix() + 60}).Serialize()
			if _, err := v.Validate(token, now); (err == nil) != (c.logged == "") {
				t.Errorf("key %s: got %v, want valid=%v", id, err, c.logged == "")
			}
		}
	})
	for id, c := range cases {
		_, after, _ := strings.Cut(log.String(), "kid="+id)
		if line, _, _ := strings.Cut(after, "\n"); !strings.Contains(line, c.logged) || strings.Contains(after, "kid="+id) {
			t.Errorf("key %s: got the log\n%swant it once, with %q", id, &log, c.logged)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add([]byte(`{"kty":"EC","crv":"P-256","x":"AQ","y":"AQ","n":"AQAB","e":"AQAB"}`))
	f.Fuzz(func(_ *testing.T, text []byte) { _, _ = parseKey(text) })
}
