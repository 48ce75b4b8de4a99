// Package mtlstest creates certificates and identities for tests.
package mtlstest

import (
	"log/slog"
	"testing"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
)

// Issue creates a CA with all its key stores in a temporary directory.
func Issue(t testing.TB) certs.Dir {
	t.Helper()
	dir := certs.Dir(t.TempDir())
	if err := dir.Issue(certs.Options{}); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Identity loads a role's key store. An empty role or mode returns nil: no TLS.
func Identity(t testing.TB, dir certs.Dir, role mtls.Role, mode mtls.Mode) *mtls.Identity {
	t.Helper()
	if role == "" || mode == "" {
		return nil
	}
	id, err := mtls.Load(mtls.Config{Keystore: dir.Role(role), Truststore: dir.CA(), Mode: mode, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return id
}
