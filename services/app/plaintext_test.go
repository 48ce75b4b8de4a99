package app

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
)

func TestACLsNeedTLSBetweenServicesAlsoOnLoopback(t *testing.T) {
	const withACLs = "authorizer.class.name=" + authorizer.StandardAuthorizer
	pki := mtlstest.Issue(t)
	dir := t.TempDir()
	check := func(target Target, lines ...string) error {
		base := []string{"node.id=1", "log.dirs=" + dir, "metadata.log.dir=" + dir, "controller.quorum.voters=1@127.0.0.1:9093",
			"controller.quorum.bootstrap.servers=unix:///run/controller.sock", "grpc.listeners=unix:///run/chancery.sock"}
		path := filepath.Join(dir, "file.properties")
		if err := os.WriteFile(path, []byte(strings.Join(append(base, lines...), "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := CheckFile(string(target), path, false)
		return err
	}
	servers := []Target{Controllerd, Storaged, Coordinatord, Tiering, Mirroring}
	for line, refusing := range map[string][]Target{
		"admin.listeners=:9644":                                          {Controllerd}, // Its voters meet over TCP.
		"controller.quorum.bootstrap.servers=127.0.0.1:9090":             append(servers, Gateway),
		"controller.quorum.bootstrap.servers=localhost:9090":             append(servers, Gateway),
		"controller.quorum.bootstrap.servers=ctl2:9090":                  append(servers, Gateway),
		"grpc.listeners=:9091\nadvertised.grpc.listeners=127.0.0.1:9091": servers,
		"grpc.listeners=[::1]:9091,unix:///run/chancery.sock":            servers,
		"advertised.grpc.listeners=192.0.2.1:9091":                       servers,
	} {
		for _, name := range targets {
			target := Target(name)
			err := check(target, line, withACLs)
			want := slices.Contains(refusing, target)
			if (err != nil) != want || want && !strings.Contains(err.Error(), "cluster.ssl.mode=plaintext") {
				t.Errorf("%s with %q: got %v, want a refusal that names the remedy: %t", target, line, err, want)
			}
			if !want {
				continue
			}
			certificates := "cluster.ssl.keystore.location=" + pki.Role(mtls.Role(target)) + "\ncluster.ssl.truststore.location=" + pki.CA()
			for _, remedy := range []string{
				"authorizer.class.name=", "cluster.ssl.mode=plaintext", certificates,
				certificates + "\ncluster.ssl.mode=allow", certificates + "\ncluster.ssl.mode=prefer",
			} {
				if err := check(target, line, withACLs, remedy); err != nil {
					t.Errorf("%s with %q and %q: got %v, want no refusal", target, line, remedy, err)
				}
			}
			if check(target, line, withACLs, certificates, "cluster.ssl.mode=plaintext") == nil {
				t.Errorf("%s with certificates and plaintext: got no refusal", target)
			}
		}
	}
}

func TestAskingForPlaintextHasAnEffect(t *testing.T) {
	if got := WithoutEffect("gateway", map[string]string{"cluster.ssl.mode": plaintextMode}); len(got) > 0 {
		t.Errorf("got %v, want the line to be applied", got)
	}
}
