//go:build links && linux

package reachability_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

const (
	deployPage = "docs/production/deploy.md"
	initPage   = "docs/production/init.md"
	healthy    = `(?i)no problems`
)

// The operator follows the steps that init prints. Package machines has the same cluster with deploy.
func TestTheManualsClusterOnSeveralMachines(t *testing.T) {
	slots.Parallel(t)
	s := newSite(t)
	s.setUp()
	tenant := s.startTenant()
	if out, err := s.shell("ip route get 10.0.0.1"); err == nil {
		t.Fatalf("got the route %s, want none from the tenant to a machine", out)
	}
	change := func(heading, edit string, restarts int) {
		t.Helper()
		s.run("sed -i '" + edit + "' cluster/cluster.yaml")
		s.follow(s.run(testkit.ManualCommands(t, initPage, heading)...), restarts)
		tenant.awaitServed(time.Now())
	}

	change("Change the cluster", `/^machines:/a\  - {host: 10.0.0.4, zone: a, services: [storaged, gateway]}`, 0)
	s.await("chancery nodes list", `(?m)(^[1-4] +live .*`+balancerHost+`:930[1-4]\b.*\n){4}`)

	change("Renew the certificates", "", 0)
	for number := 1; number <= 4; number++ {
		for port, keyStore := range map[int]string{9098: "listener", 9641: "storaged"} {
			serial := s.run(fmt.Sprintf("openssl x509 -noout -serial -in cluster/10.0.0.%d/certs/%s.pem", number, keyStore))
			s.await(fmt.Sprintf("openssl s_client -connect 10.0.0.%d:%d | openssl x509 -noout -serial", number, port), serial)
		}
	}

	// The gateways' restarts also make every client connect with the new certificates.
	change("Change the cluster", `$a\  super.users: User:admin;User:ops`, 4)
	s.run("chancery users set ops <cluster/secrets/admin.password", `sed 's/"admin"/"ops"/' cluster/admin.properties >ops.properties`)
	s.await("chancery users list --command-config ops.properties", "admin")

	if !testing.Short() {
		change("Change the cluster", "s/log.retention.ms: 7d/log.retention.ms: 30d/", 17)
		s.await("chancery configs get cluster", `log.retention.ms +30d `)
		change("Replace a controller", `s/\[storaged, gateway/&, controllerd/`, 14)
		change("Replace a controller", `0,/\[controllerd, /s//[/`, 15)
	}
	tenant.finish()
	if len(tenant.failures) > 0 {
		t.Errorf("the tenant's clients got %v, want no errors", tenant.failures)
	}
}

func (s *site) setUp() {
	step := func(heading string) []string { return testkit.ManualCommands(s.t, deployPage, heading) }
	report := s.run(strings.Join([]string{
		step("1. Write the files")[0] + " --endpoint " + storeURL, "rsm.config.access.key=" + storeKey, "rsm.config.secret.key=" + storeKey,
		"shutdown.delay.ms=4000", // two of HAProxy's health checks
		"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6", "rlmm.config.remote.log.metadata.topic.num.partitions=6",
	}, " --set "))
	s.follow(report, 0)
	// The first backups are the package's own examples.
	if open := s.outside("find 10.0.0.[123]/etc/chancery -type f -perm /077 ! -name mirroring.properties ! -name '*.properties.~1~'"); open != "" {
		s.t.Errorf("others can read %s, want only the owner to", open)
	}
	verify := step("3. Verify the cluster")
	wants := []string{"", `(.+\n){16}`, healthy, "", "hello"}
	if len(verify) != len(wants) {
		s.t.Fatalf("the manual has %d commands to verify with, want %d", len(verify), len(wants))
	}
	for i, line := range verify {
		s.await(line, wants[i])
	}
	s.await("chancery topics list --internal", `__consumer_offsets +6 +3 `)
	s.checkHTTPS("admin", strings.TrimSpace(s.run("cat cluster/secrets/admin.password")), 9680, 9681)
	s.t.Log("the cluster is set up")
}

// checkHTTPS wants a console and a registry behind the load balancer, which ask for a login.
func (s *site) checkHTTPS(user, password string, console, registry int) {
	const curl = "curl -sSL --cacert cluster/secrets/ca.pem -w ' %{http_code}' https://" + balancerHost
	s.await(fmt.Sprintf("%s:%d/", curl, console), `type="password"`)
	s.await(fmt.Sprintf("%s:%d/subjects", curl, registry), ` 401$`)
	s.await(fmt.Sprintf("%s:%d/subjects -u %s:%s", curl, registry, user, password), ` 200$`)
}

// startTenant starts clients that know only what the tenant was handed.
func (s *site) startTenant() *clients {
	s.run(testkit.ManualCommands(s.t, "docs/tasks/tenants.md", "Go to production")...)
	settings := s.run("cat acme.properties")
	find := func(pattern string) string {
		match := regexp.MustCompile(pattern).FindStringSubmatch(settings)
		if match == nil {
			s.t.Fatalf("got %s, want %s", settings, pattern)
		}
		return match[1]
	}
	roots := x509.NewCertPool()
	ca := regexp.MustCompile(`\\n|[\\\s]`).ReplaceAllString(find(`BEGIN CERTIFICATE-----([^-]+)`), "")
	roots.AppendCertsFromPEM([]byte("-----BEGIN CERTIFICATE-----\n" + ca + "\n-----END CERTIFICATE-----\n"))
	login := scram.Auth{User: find(`username="(.+?)"`), Pass: find(`password="(.+?)"`)}
	s.checkHTTPS(login.User, login.Pass, 9690, 9682)
	return startClients(s.t, []string{find(`bootstrap.servers=(.+)`)}, false,
		kgo.AlwaysRetryEOF(), // HAProxy turns resets into orderly closes.
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}), kgo.SASL(login.AsSha512Mechanism()))
}

// follow runs the commands that init has printed. The last one checks the cluster.
func (s *site) follow(report string, restarts int) {
	s.t.Helper()
	commands := regexp.MustCompile(`(?m)^ {5}\S.*`).FindAllString(report, -1)
	if len(commands) < 2 || strings.Count(report, "systemctl restart") != restarts {
		s.t.Fatalf("got %s, want steps with %d restarts", report, restarts)
	}
	last := len(commands) - 1
	for _, command := range commands[:last] {
		s.t.Log(command)
		s.run(command)
	}
	s.await(commands[last], "")
}
