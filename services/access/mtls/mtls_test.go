package mtls_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
)

// connect returns what a server that admits gateways makes of a client; a nil config is plaintext.
func connect(t *testing.T, server *mtls.Identity, client *tls.Config) (mtls.Role, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if client != nil {
		out = tls.Client(out, client)
	}
	go out.Write([]byte("hello"))
	in, err := server.Listener(l, mtls.Port{Clients: []mtls.Role{mtls.Gateway}}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if got, err := io.ReadAll(io.LimitReader(in, 5)); err == nil && string(got) != "hello" {
		t.Errorf("read %q, want hello", got)
	}
	return in.(*mtls.Conn).Handshake()
}

func TestHandshake(t *testing.T) {
	pki := mtlstest.Issue(t)
	foreign := mtlstest.Issue(t)
	holding := func(keystore string) *tls.Config {
		c, err := tls.LoadX509KeyPair(keystore, keystore)
		if err != nil {
			t.Fatal(err)
		}
		return &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{c}} //nolint:gosec // The server's checks are under test.
	}
	gateway := mtlstest.Identity(t, pki, mtls.Gateway, mtls.Require)
	for _, c := range []struct {
		name    string
		mode    mtls.Mode
		client  *tls.Config
		role    mtls.Role
		refusal string
	}{
		{"right role", mtls.Require, gateway.ClientConfig(mtls.Storage), mtls.Gateway, ""},
		{"TLS while allowed", mtls.Allow, gateway.ClientConfig(mtls.Storage), mtls.Gateway, ""},
		{"plaintext while preferred", mtls.Prefer, nil, "", ""},
		{"plaintext while required", mtls.Require, nil, "", "does not use TLS"},
		{"no certificate", mtls.Require, &tls.Config{InsecureSkipVerify: true}, "", "no certificate"}, //nolint:gosec // The server's checks are under test.
		{"wrong role", mtls.Require, holding(pki.Role(mtls.Tiering)), "", "has the role tiering"},
		{"no role", mtls.Require, holding(pki.Listener()), "", "names 0 roles"},
		{"client of another CA", mtls.Require, holding(foreign.Role(mtls.Gateway)), "", "unknown authority"},
		{"server of another role", mtls.Require, gateway.ClientConfig(mtls.Controller), "", "remote error"},
		{"server of another CA", mtls.Require, mtlstest.Identity(t, foreign, mtls.Gateway, mtls.Require).ClientConfig(mtls.Storage), "", "remote error"},
	} {
		role, err := connect(t, mtlstest.Identity(t, pki, mtls.Storage, c.mode), c.client)
		if role != c.role || (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got role %q, error %v; want %q, %q", c.name, role, err, c.role, c.refusal)
		}
	}
}

func TestSilentPeerIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		if _, err := mtlstest.Identity(t, mtlstest.Issue(t), mtls.Storage, mtls.Allow).Server(conn, mtls.Port{}).Handshake(); err == nil {
			t.Error("got no error, want a closed connection")
		}
	})
}

func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pki := mtlstest.Issue(t)
		id := mtlstest.Identity(t, pki, mtls.Storage, mtls.Require)
		time.Sleep(certs.DefaultValidity + time.Hour)
		if err := id.Ready(); !strings.Contains(fmt.Sprint(err), "expired") {
			t.Errorf("got %v, want an expired certificate", err)
		}
		id.Start(t.Context())
		defer id.Stop(t.Context())
		if err := pki.Issue(certs.Options{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := id.Ready(); err != nil {
			t.Errorf("after the renewal: got %v, want ready", err)
		}
		mtlstest.Identity(t, pki, mtls.Storage, mtls.Require) // It loads only if the first CA signed it.
	})
}

func TestBadRenewalKeepsTheCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pki := mtlstest.Issue(t)
		id := mtlstest.Identity(t, pki, mtls.Storage, mtls.Require)
		id.Start(t.Context())
		defer id.Stop(t.Context())
		otherRole, err := os.ReadFile(mtlstest.Identity(t, pki, mtls.Gateway, mtls.Require).Keystore)
		if err != nil {
			t.Fatal(err)
		}
		for want, file := range map[string][]byte{"unknown format": []byte("broken"), "does not have the role storaged": otherRole} {
			if err := os.WriteFile(id.Keystore, file, 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if id.Ready() != nil || !strings.Contains(fmt.Sprint(id.Warning()), want) {
				t.Errorf("got the readiness %v and the warning %v, want ready with %q", id.Ready(), id.Warning(), want)
			}
		}
	})
}

func TestIssueRefusesBadNames(t *testing.T) {
	for _, o := range []certs.Options{{Hosts: []string{"controllerd.chancery"}}, {Hosts: []string{"*.Chancery"}}, {Hosts: []string{"h:1"}}, {Clients: []string{"../x"}}} {
		if err := certs.Dir(t.TempDir()).Issue(o); err == nil {
			t.Errorf("%+v: got no error, want a refusal", o)
		}
	}
}
