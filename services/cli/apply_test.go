package cli_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

func TestApplyBeyondTopics(t *testing.T) {
	t.Parallel()
	own := testkit.FreeAddress(t)
	acme := testkit.FreeAddress(t)
	globex := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s,GLOBEX://%s", own, acme, globex),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT", "tenant.listener.names": "ACME,GLOBEX",
	})
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, own)
	shell.Env = append(shell.Env, "ACME="+acme, "GLOBEX="+globex, "TESTDATA="+filepath.Join(testkit.Root(t), "services/cli/testdata"))
	shell.Replay("testdata/strimzi.txt")
	shell.Replay("testdata/operator.txt")
	shell.Env = append(shell.Env, "OTHER="+testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()}).Bootstrap)
	shell.Replay("testdata/tenant_names.txt")
}

func TestReplicasDisksAndControllers(t *testing.T) {
	t.Parallel()
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, LogDirs: 2, Gateways: 1, Controllers: 3, Coordinators: 1, NoNodePorts: true,
		Properties: testkit.IgnoringDiskUsage(map[string]string{
			"min.insync.replicas": "1", "balancer.interval.ms": "200", "balancer.mode": "advise",
		}),
	})
	testkit.NewShell(t, p.Bootstrap[0]).Replay("testdata/machines.txt")
}

func TestTokens(t *testing.T) {
	t.Parallel()
	shell, _ := startWithLogins(t, nil)
	shell.Replay("testdata/tokens.txt")
}

func TestApplyAndTokensWithoutRights(t *testing.T) {
	t.Parallel()
	shell, all := startWithLogins(t, testkit.CommandProperties())
	shell.Replay("testdata/without_rights.txt")
	if log := all.Log(); !strings.Contains(log, "api=CreateDelegationToken") || strings.Contains(log, "api=DescribeCluster") {
		t.Errorf("want the refused token in the audit log, and no denial of what apply only tried:\n%s", log)
	}
}

func startWithLogins(t *testing.T, properties map[string]string) (*testkit.Shell, *testkit.All) {
	t.Helper()
	l := testkit.NewLogins(t)
	maps.Copy(l.Properties, properties)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	shell := testkit.NewShell(t, l.SASL)
	sasl := "-X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-512 -X ssl.ca.location=" + l.CA.File
	shell.Env = append(shell.Env, "OPEN="+l.Open, "SASL="+sasl,
		fmt.Sprintf("LOGIN=%s -X sasl.username=%s -X sasl.password=%s", sasl, testkit.User, testkit.Password))
	return shell, all
}
