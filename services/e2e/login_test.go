package e2e_test

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func scramClient(t *testing.T, l *testkit.Logins, address string, auth scram.Auth) *kgo.Client {
	return testkit.ClientOf(t, []string{address}, kgo.DialTLSConfig(l.TLS()), kgo.SASL(auth.AsSha512Mechanism()))
}

// wantLogin tries a login at the gateway and at the controller.
func wantLogin(t *testing.T, l *testkit.Logins, auth scram.Auth, want error) {
	t.Helper()
	for _, address := range []string{l.SASL, l.Controller} {
		_, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(t.Context(), scramClient(t, l, address, auth).SeedBrokers()[0])
		if !errors.Is(err, want) {
			t.Errorf("login of %s at %s: got %v, want %v", auth.User, address, err, want)
		}
	}
}

func TestScramUsersSurviveARestart(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	l.Properties["sasl.scram.decoy.secret"] = "decoy"
	all := testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	first := scram.Auth{User: testkit.User, Pass: testkit.Password}
	second := scram.Auth{User: "a,b=ü", Pass: "pässword"}
	altered, err := kadm.NewClient(scramClient(t, l, l.SASL, first)).AlterUserSCRAMs(t.Context(),
		[]kadm.DeleteSCRAM{{User: first.User, Mechanism: kadm.ScramSha512}},
		[]kadm.UpsertSCRAM{{User: second.User, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: second.Pass}})
	if err := errors.Join(err, altered.Error()); err != nil {
		t.Fatal(err)
	}
	// The bootstrap file neither brings a deleted user back, nor is it needed any more.
	for range 2 {
		all.Stop()
		all.Start()
		wantLogin(t, l, first, kerr.SaslAuthenticationFailed)
		wantLogin(t, l, second, nil)
		os.Remove(l.Properties["scram.bootstrap.users.file"])
	}
}

func TestDelegationTokens(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	owner := kadm.NewClient(testkit.ClientOf(t, []string{l.MutualTLS}, kgo.DialTLSConfig(l.TLS())))
	token, err := owner.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if err != nil || token.Owner.Name != testkit.User {
		t.Fatalf("got a token of %q and %v, want one of %s", token.Owner.Name, err, testkit.User)
	}
	auth := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	wantLogin(t, l, auth, nil)
	wantLogin(t, l, scram.Auth{User: auth.User, Pass: "wrong", IsToken: true}, kerr.SaslAuthenticationFailed)
	for _, c := range []struct {
		client    *kgo.Client
		principal string
	}{{scramClient(t, l, l.SASL, auth), testkit.User}, {scramClient(t, l, l.Controller, auth), testkit.User}, {testkit.ClientOf(t, []string{l.Open}), "ANONYMOUS"}} {
		resp, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(t.Context(), c.client.SeedBrokers()[0])
		if err != nil || resp.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code || resp.PrincipalName != c.principal {
			t.Errorf("got %+v, %v; want DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for %s", resp, err, c.principal)
		}
	}
	if _, err := owner.ExpireDelegationToken(t.Context(), token.HMAC, 0); err != nil {
		t.Fatal(err)
	}
	wantLogin(t, l, auth, kerr.SaslAuthenticationFailed)
}

func TestKeystoreSetByAlterConfigs(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next := l.CA.Issue("server")
	for path, want := range map[string]string{next.File + ".missing": "no such file", l.Client.File: "ssl.allow.dn.changes", next.File: ""} {
		got, err := testkit.AdminOf(t, []string{l.Open}).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "listener.name.ssl.ssl.keystore.location", Value: &path}}, 1)
		if err != nil || (got[0].Err == nil) != (want == "") || !strings.Contains(got[0].ErrMessage, want) {
			t.Errorf("%s: got %+v, %v; want the error %q", path, got, err, want)
		}
	}
	l.AwaitCertificate(t, l.MutualTLS, next)
	l.AwaitCertificate(t, l.SASL, l.Server)
}
