package testkit

import (
	"bytes"
	"os/exec"
	"testing"
)

// StartForTenants starts a cluster with ACLs, in which tenants share the listener SASL. The operator uses Logins.Open.
func StartForTenants(t testing.TB) (*All, *Logins) {
	t.Helper()
	l := NewLogins(t)
	l.Properties["tenant.listener.names"] = "SASL"
	l.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	l.Properties["super.users"] = "User:ANONYMOUS;User:" + User
	return StartAll(t, AllOptions{Properties: l.Properties}), l
}

// Onboard creates a tenant with the user admin, and returns the standard output, which has the settings of its clients.
func Onboard(t testing.TB, bootstrap, tenant string, more ...string) []byte {
	t.Helper()
	args := append([]string{"tenants", "create", tenant, "--user", "admin", "-b", bootstrap}, more...)
	command := exec.CommandContext(t.Context(), Binary(t), args...)
	var stderr bytes.Buffer
	command.Stderr = &stderr
	settings, err := command.Output()
	if err != nil {
		t.Fatalf("chancery %q: %v\n%s", args, err, &stderr)
	}
	return settings
}
