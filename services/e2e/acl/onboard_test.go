package acl

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/slots"
)

func wantRefusal(t *testing.T, line, want string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), testkit.Binary(t), strings.Fields(line)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		t.Errorf("%s: got %v and %q, want a refusal with %q", line, err, out, want)
	}
}

func TestOneCommandOnboardsATenant(t *testing.T) {
	slots.Parallel(t)
	all, l := testkit.StartForTenants(t)
	settings := filepath.Join(t.TempDir(), "client.properties")
	asTenant := func(line string) string {
		return string(testkit.Run(t, append(strings.Fields(line), "--command-config", settings)...))
	}

	wantRefusal(t, "tenants create acme --user admin max.topics=many -b "+l.Open, "max.topics")
	// This is what a run leaves that fails after its first step.
	testkit.Run(t, "tenants", "create", "acme", "super.users=User:admin", "-b", l.Open)
	pki.Write(t, settings, testkit.Onboard(t, l.Open, "acme", "max.topics=1"))
	wantRefusal(t, "tenants create acme --user admin -b "+l.Open, "--update")
	wantRefusal(t, "tenants create acme --user mallory -b "+l.Open, "has topics or users")
	asTenant("topics create orders")
	wantRefusal(t, "tenants create greedy listeners=sasl -b "+l.Open, "would lock tenant acme out")
	wantRefusal(t, "topics create second --command-config "+settings, "max.topics")

	const password = `very "ödd" \ secret` //nolint:gosec // It is made up for this test.
	passwordFile := filepath.Join(t.TempDir(), "password")
	pki.Write(t, passwordFile, []byte(password+"\n"))
	updated := testkit.Onboard(t, l.Open, "acme", "--update", "--password-file", passwordFile, "max.topics=2")
	wantRefusal(t, "topics list --command-config "+settings, "SASL_AUTHENTICATION_FAILED")
	pki.Write(t, settings, updated)
	asTenant("topics create second")
	pki.Write(t, passwordFile, []byte("leaked"))
	testkit.Run(t, "tenants", "create", "acme", "--user=admin", "--update", "--keep-password", "--password-file", passwordFile, "max.topics=3", "-b", l.Open)
	asTenant("topics create third")
	asTenant("topics delete third")
	testkit.Run(t, "tenants", "alter", "acme", "max.topics=2", "-b", l.Open)
	wantRefusal(t, "tenants create own --user admin --command-config "+settings, "only for the operator")

	pki.Write(t, settings, testkit.Onboard(t, l.Open, "globex"))
	if got := asTenant("topics list -o name"); got != "" {
		t.Errorf("another tenant's admin got the topics %q, want none", got)
	}
	if log := all.Log(); !strings.Contains(log, "api=AlterUserScramCredentials") || strings.Contains(log, "ödd") {
		t.Errorf("want the new user in the audit log, without its password:\n%s", log)
	}
}

// saltSpy is a SCRAM client that keeps the salt of the server's challenge.
type saltSpy struct {
	sasl.Mechanism
	session sasl.Session
	salt    []byte
}

func (s *saltSpy) Authenticate(ctx context.Context, host string) (_ sasl.Session, first []byte, err error) {
	s.session, first, err = s.Mechanism.Authenticate(ctx, host)
	return s, first, err
}

func (s *saltSpy) Challenge(message []byte) (bool, []byte, error) {
	if found := regexp.MustCompile(`,s=(.*),i=4096$`).FindSubmatch(message); found != nil {
		s.salt, _ = base64.StdEncoding.DecodeString(string(found[1]))
	}
	return s.session.Challenge(message)
}

func TestLoginsWithATenantsName(t *testing.T) {
	slots.Parallel(t)
	all, l := testkit.StartForTenants(t)
	c := &secured{t: t, All: all}
	login := func(user, password string) (clusterID, salt string, _ error) {
		spy := &saltSpy{Mechanism: scram.Auth{User: user, Pass: password}.AsSha512Mechanism()}
		client := testkit.NewClient(t, kgo.SeedBrokers(l.SASL), kgo.DialTLSConfig(l.TLS()), kgo.SASL(spy), kgo.DisableClientMetrics())
		resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
		if err != nil {
			return "", string(spy.salt), err
		}
		return resp.ClusterID, string(spy.salt), nil
	}
	wantIn := func(tenant map[string]string, user, password string) {
		t.Helper()
		if got, _, err := login(user, password); got != tenant["cluster.id"] {
			t.Errorf("%s: got the cluster %q and %v, want %s", user, got, err, tenant["cluster.id"])
		}
	}
	acme := c.createTenant("acme", "")
	var printed struct{ Username, Password string }
	testkit.Must(c.t, json.Unmarshal(testkit.Onboard(t, l.Open, "acme", "-o", "json"), &printed))
	if printed.Username != "@acme/admin" {
		t.Errorf("got the name %q, want @acme/admin", printed.Username)
	}
	wantIn(acme, printed.Username, printed.Password)
	wantIn(acme, acme["prefix"]+"admin", printed.Password)

	_, _, wrongPassword := login("@acme/admin", "wrong")
	if !errors.Is(wrongPassword, kerr.SaslAuthenticationFailed) {
		t.Fatalf("a wrong password: got %v, want SASL_AUTHENTICATION_FAILED", wrongPassword)
	}
	for _, user := range []string{"@acme/admin", "@acme/nobody", "@nowhere/admin"} {
		_, salt, err := login(user, "wrong")
		_, again, _ := login(user, "wrong")
		if err == nil || err.Error() != wrongPassword.Error() || salt != again || !regexp.MustCompile(`^[0-9a-z]{25}$`).MatchString(salt) {
			t.Errorf("%s: got %v and the salts %q and %q, want %v and one salt of the usual shape", user, err, salt, again, wrongPassword)
		}
	}

	// Somebody really has such a name.
	operator := kadm.NewClient(testkit.NewClient(t, kgo.SeedBrokers(l.Open)))
	namesake := kadm.UpsertSCRAM{User: "@@acme/admin", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "namesake"}
	_, err := operator.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{namesake})
	testkit.Must(c.t, err)
	wantIn(c.createTenant("globex", "principals=User:@acme/admin"), "@acme/admin", "namesake")
}

func TestATenantCannotLockItsOperatorOut(t *testing.T) {
	slots.Parallel(t)
	_, l := testkit.StartForTenants(t)
	_, port, _ := net.SplitHostPort(l.MutualTLS)
	operator := " -b localhost:" + port + " -X security.protocol=SSL -X ssl.ca.location=" + l.CA.File + " -X ssl.keystore.location=" + l.Client.File
	testkit.Run(t, strings.Fields("tenants create acme listeners=SASL principals=User:bob server.names=acme.test"+operator)...)
	for _, claim := range []string{"listeners=sasl,ssl", "principals=User:" + testkit.User, "server.names=LOCALHOST"} {
		wantRefusal(t, "tenants create other "+claim+operator, "would lock you out")
		wantRefusal(t, "tenants alter acme "+claim+operator, "would lock you out")
	}
}

func TestMistakesWithTenantsAndGroupsAreNamed(t *testing.T) {
	slots.Parallel(t)
	_, l := testkit.StartForTenants(t)
	password := filepath.Join(t.TempDir(), "password")
	pki.Write(t, password, []byte("secret \n"))
	wantRefusal(t, "tenants create acme --user admin --client librdkafka --password-file "+password+" -b "+l.Open, "ends with a space")
	for line, warns := range map[string]bool{
		"tenants create misspelled listeners=SALS":              true,
		"tenants create own listeners=sasl":                     false,
		"configs set group workers share.retry.backoff.ms=1000": false,
	} {
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), strings.Fields(line+" -b "+l.Open)...).CombinedOutput()
		if err != nil || strings.Contains(string(out), "warning") != warns {
			t.Errorf("%s: got %v and %q, want a warning: %t", line, err, out, warns)
		}
	}
}

func TestAFirstPasswordEndsForBothMechanisms(t *testing.T) {
	slots.Parallel(t)
	_, l := testkit.StartForTenants(t)
	run := func(line string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), strings.Fields(line+" -b "+l.Open)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: got %v and %s", line, err, out)
		}
		return string(out)
	}
	for tenant, flags := range map[string]string{"acme": "", "globex": "--mechanism SCRAM-SHA-512"} {
		testkit.Onboard(t, l.Open, tenant)
		if got := run("users delete @" + tenant + "/admin " + flags); !strings.Contains(got, "keeps no old SCRAM password") {
			t.Errorf("users delete %s: got %s, want no password to remain", flags, got)
		}
	}

	testkit.Onboard(t, l.Open, "initech")
	dir := t.TempDir()
	pki.Write(t, filepath.Join(dir, "password"), []byte("secret"))
	pki.Write(t, filepath.Join(dir, "users.yaml"), []byte(`users: {"@initech/admin": {password: {file: password}, mechanisms: [SCRAM-SHA-512]}}`))
	run("apply -f " + filepath.Join(dir, "users.yaml") + " --prune --execute")
	if got := run("users list"); strings.Count(got, "admin") != 1 || !regexp.MustCompile(`initech/admin +SCRAM-SHA-512`).MatchString(got) {
		t.Errorf("got\n%s\nwant only the mechanism that the file keeps", got)
	}
}
