package cli_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startWithTenant returns the operator's shell. $ACME is the address of the tenant acme, which exists.
func startWithTenant(t *testing.T, more map[string]string) (*testkit.All, *testkit.Shell) {
	own := testkit.FreeAddress(t)
	acme := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, more)
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s", own, acme),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "tenant.listener.names": "ACME",
	})
	all := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, own)
	shell.Env = append(shell.Env, "ACME="+acme, "SERVER="+own)
	shell.MustRun("chancery tenants create acme listeners=ACME super.users=User:ANONYMOUS")
	return all, shell
}

func TestMistakesAmongTenants(t *testing.T) {
	t.Parallel()
	_, shell := startWithTenant(t, nil)
	shell.Replay("testdata/mistakes.txt")
}

func TestTheOperatorSeesWhatATenantsClassicGroupReads(t *testing.T) {
	t.Parallel()
	_, shell := startWithTenant(t, nil)
	shell.MustRun("chancery topics create orders @acme/orders && chancery produce @acme/orders a")
	member := testkit.NewClient(t, kgo.SeedBrokers(strings.TrimSpace(shell.MustRun("echo $ACME"))),
		kgo.ConsumerGroup("live"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	check(t, member.PollFetches(wait.Context(t)).Err())
	expect(t, shell, "chancery produce orders v && chancery topics delete orders --dry-run", "no group reads it")
	expect(t, shell, "chancery topics delete @acme/orders --dry-run", `read by "@acme/live"`)
}

func TestAChangeOfATenantCountsNoError(t *testing.T) {
	t.Parallel()
	all, _ := startWithTenant(t, nil)
	resp, err := http.Get("http://" + all.Admin + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	check(t, err)
	if got := regexp.MustCompile(`(?m)^.*INVALID_REQUEST.* [1-9].*$`).Find(metrics); got != nil {
		t.Errorf("got %s, want no such error", got)
	}
}

func TestDryRunsFindRefusals(t *testing.T) {
	t.Parallel()
	_, shell := startWithTenant(t, nil)
	shell.MustRun("chancery topics create orders && chancery produce orders a")
	member := testkit.NewClient(t, kgo.SeedBrokers(strings.TrimSpace(shell.MustRun("echo $SERVER"))),
		kgo.ConsumerGroup("live"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	check(t, member.PollFetches(wait.Context(t)).Err())
	shell.Replay("testdata/refusals.txt")
}

func TestRestoringADeletedTenantsTopic(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "keys")
	pki.Write(t, keys, []byte(strings.Repeat("0123456789", 6)+"\n"))
	_, shell := startWithTenant(t, map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200",
		"recovery.points.enable": "true", "recovery.points.interval.ms": "1000", "recovery.points.key.file": keys,
	})
	shell.Replay("testdata/deleted_tenant.txt")
}

func TestFilesForTLSInOtherDirectories(t *testing.T) {
	t.Parallel()
	_, l := testkit.StartForTenants(t)
	shell := testkit.NewShell(t, l.Open)
	expect(t, shell, "chancery tenants create acme --user admin --client librdkafka > acme.conf", "the tenant must change that to its own copy")
	shell.MustRun("sed 's,^ssl.ca.location=.*,ssl.ca.location=acme-ca.pem,' acme.conf > near.conf")
	shell.MustRun("mkdir elsewhere && cp near.conf elsewhere/far.conf")
	shell.MustRun("chancery contexts set near --command-config near.conf")
	expect(t, shell, "cd elsewhere && chancery topics list --context near", "No topics.")
	expect(t, shell, "chancery contexts set far --command-config elsewhere/far.conf", "acme-ca.pem is found only from this directory")
	operator := fmt.Sprintf(" -X sasl.username=%s -X sasl.password=%s", testkit.User, testkit.Password)
	expect(t, shell, "chancery topics list --context near"+operator, "only for tenants")
}
