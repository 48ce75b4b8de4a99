package oauth

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

func start(t testing.TB, url string, settings tlsconfig.Settings) *Validator {
	v, err := New(configdef.NewNode(map[string]string{
		"sasl.oauthbearer.jwks.endpoint.url": url, "sasl.oauthbearer.expected.audience": "client_id:app," + pki.Audience, "sasl.oauthbearer.expected.issuer": pki.Issuer,
	}), settings)
	if err != nil {
		t.Fatal(err)
	}
	go v.Run(t.Context(), slog.New(slog.DiscardHandler))
	return v
}

func fromFile(t testing.TB, provider *pki.Authority) (*Validator, string) {
	path := filepath.Join(t.TempDir(), "jwks.json")
	pki.Write(t, path, provider.JWKS())
	return start(t, "file://"+path, tlsconfig.Settings{}), path
}

func TestValidate(t *testing.T) {
	provider := pki.New(t)
	now := time.Now()
	v, _ := fromFile(t, provider)
	with := func(claim string, value any) string { return provider.Token("alice", map[string]any{claim: value}) }
	alice := strings.Split(with("x", 1), ".")
	admin := strings.Split(with("sub", "admin"), ".")
	for i, c := range [][2]string{
		{with("scope", "a b"), "alice"},
		{with("aud", []string{"x", pki.Audience}), "alice"},
		{with("nbf", now.Unix()+20), "alice"},
		{with("nbf", now.Unix()+40), "not valid before"},
		{with("exp", now.Unix()-1), "expired"},
		{with("exp", nil), "lacks"},
		{with("iat", nil), "lacks"},
		{with("aud", nil), "audience"},
		{provider.Token("alice", map[string]any{"aud": nil, "client_id": "app"}), "alice"},
		{provider.Token("alice", map[string]any{"aud": nil, "client_id": pki.Audience}), `audience is ["client_id:`},
		{provider.Token("alice", map[string]any{"aud": "x", "client_id": "app"}), "audience"},
		{with("iss", "x"), "issuer"},
		{with("sub", " "), "sub claim"},
		{with("scope", []string{"a", "a"}), "scope claim"},
		{pki.New(t).Token("alice", nil), "no such key"},
		{alice[0] + "." + admin[1] + "." + alice[2], "cannot verify"},
		{"eyJhbGciOiJub25lIn0." + admin[1] + ".", `algorithm "none"`},
		{"eyJhbGciOiJIUzI1NiJ9." + admin[1] + "." + admin[2], `algorithm "HS256"`},
	} {
		id, err := v.Validate(c[0], now)
		got := id.Principal
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("case %d: got %q, want %q", i, got, c[1])
		}
	}
}

func TestKeyFileIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		provider := pki.New(t)
		v, path := fromFile(t, provider)
		for _, step := range []struct {
			file  string
			valid bool
		}{{"broken", true}, {`{"keys":[]}`, false}, {strings.Replace(string(provider.JWKS()), "[", `[{"kty":"new"},`, 1), true}} {
			pki.Write(t, path, []byte(step.file))
			time.Sleep(time.Minute)
			if _, err := v.Validate(provider.Token("alice", nil), time.Now()); (err == nil) != step.valid {
				t.Errorf("after %s: got %v, want valid=%v", step.file, err, step.valid)
			}
			if v.Ready() != nil || (v.Warning() == nil) != strings.Contains(step.file, "kty") {
				t.Errorf("after %s: got the readiness %v and the warning %v, want ready, and a warning without usable keys", step.file, v.Ready(), v.Warning())
			}
		}
	})
}

func TestProviderThatStartsLateAndRotatesKeys(t *testing.T) {
	ca := pki.New(t)
	var current atomic.Pointer[pki.Authority]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if provider := current.Load(); provider != nil {
			w.Write(provider.JWKS())
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue("provider").TLS}}
	server.StartTLS()
	defer server.Close()
	v := start(t, server.URL, tlsconfig.Settings{TruststoreLocation: ca.File})
	if keys := v.keys.current(); keys != nil {
		t.Fatalf("got keys %v from a provider that is down, want none", keys)
	}
	if _, err := v.Validate(ca.Token("alice", nil), time.Now()); !errors.Is(err, sasl.ErrUnavailable) || v.Ready() == nil {
		t.Errorf("got %v and the readiness %v, want neither a verdict nor readiness without keys", err, v.Ready())
	}
	current.Store(ca)
	wait.Until(t, "the retry", v.Ready)
	next := pki.New(t)
	current.Store(next)
	wait.Until(t, "the refresh for an unknown key", func() error {
		_, err := v.Validate(next.Token("alice", nil), time.Now())
		if err != nil && !errors.Is(err, sasl.ErrUnavailable) {
			t.Fatalf("got the refusal %v for a token with the new key, want none", err)
		}
		return err
	})
}

func TestOnlyThePresentKeysRefuseAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, path := fromFile(t, pki.New(t))
		synctest.Wait()
		validate := func(signer *pki.Authority) error {
			_, err := v.Validate(signer.Token("alice", nil), time.Now())
			return err
		}
		// The second rotation follows a refresh at once.
		var provider *pki.Authority
		for range 2 {
			provider = pki.New(t)
			pki.Write(t, path, provider.JWKS())
			if err := validate(provider); err != nil {
				t.Errorf("got %v for the first token after a rotation, want it accepted", err)
			}
		}
		foreign := pki.New(t)
		if err := validate(foreign); err == nil || errors.Is(err, sasl.ErrUnavailable) {
			t.Errorf("got %v for a key that is not published, want a refusal", err)
		}
		pki.Write(t, path, []byte("broken"))
		if err := validate(foreign); !errors.Is(err, sasl.ErrUnavailable) {
			t.Errorf("got %v for an unknown key while the keys cannot be loaded, want no verdict", err)
		}
		if err := validate(provider); err != nil {
			t.Errorf("got %v for a known key while the keys cannot be loaded, want it accepted", err)
		}
	})
}

func FuzzValidate(f *testing.F) {
	provider := pki.New(f)
	v, _ := fromFile(f, provider)
	f.Add(provider.Token("alice", nil))
	f.Fuzz(func(t *testing.T, token string) {
		if id, err := v.Validate(token, time.Now()); err == nil && id.Principal != "User:alice" {
			t.Errorf("got subject %q, want alice, the only one signed", id.Principal)
		}
	})
}
