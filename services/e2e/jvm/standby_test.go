//go:build jvm

package jvm

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

const recoveryPage = "docs/tasks/disaster-recovery.md"

// platform is a secure cluster with tenants.
type platform struct {
	*testkit.Playground
	name  string
	login *testkit.Login
	// tenants is the address of the tenants' listener.
	tenants string
}

func startPlatform(t *testing.T, name string) *platform {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 1, Secure: true, Tenants: true,
		Properties: map[string]string{
			"schema.registry.listeners":      testkit.FreeAddress(t) + "," + testkit.FreeAddress(t),
			"schema.registry.listener.names": "SASL_SSL,TENANTS",
		},
	})
	return &platform{Playground: p, name: name, login: testkit.LoginFor(p.Bootstrap), tenants: p.Process("gateway-1").Addresses["kafka-tenants"]}
}

// standbyPair is two platforms, and the shell of their operator and of the tenants.
type standbyPair struct {
	t          *testing.T
	east, west *platform
	shell      *testkit.Shell
	// authorities is a file with the CAs of both.
	authorities string
	addresses   *strings.Replacer
}

func startStandbyPair(t *testing.T) *standbyPair {
	s := &standbyPair{t: t, east: startPlatform(t, "east"), west: startPlatform(t, "west"), shell: testkit.NewShell(t, "")}
	var authorities []byte
	var replacements []string
	for p, other := range map[*platform]*platform{s.east: s.west, s.west: s.east} {
		settings := filepath.Join(p.Dir(), "clients", p.login.User+".properties")
		credentials := filepath.Join(other.Dir(), "credentials", p.name+".properties")
		s.shell.MustRun(fmt.Sprintf("mkdir -p %s && cp %s %s", filepath.Dir(credentials), settings, credentials))
		replacements = append(replacements,
			"--source "+p.name+":9097", "--source "+p.Bootstrap[0], "--context "+p.name, "-b "+p.Bootstrap[0]+" --command-config "+settings)
		ca, err := os.ReadFile(p.login.CAFile)
		testkit.Must(t, err)
		authorities = append(authorities, ca...)
	}
	s.addresses = strings.NewReplacer(replacements...)
	s.authorities = filepath.Join(s.shell.Dir, "ca.pem")
	pki.Write(t, s.authorities, authorities)
	return s
}

// operator runs a command line with the guide's addresses.
func (s *standbyPair) operator(line string) result {
	s.t.Helper()
	output := s.shell.MustRun(s.addresses.Replace(line))
	s.t.Logf("$ %s\n%s", line, output)
	return result{t: s.t, call: line, output: output}
}

func (s *standbyPair) follow(commands []string) {
	s.t.Helper()
	for _, line := range commands {
		s.operator(line)
	}
}

func (s *standbyPair) guide(heading string) []string {
	return testkit.ManualCommands(s.t, recoveryPage, heading)
}

// asTenant runs a command line as a tenant's super user.
func (s *standbyPair) asTenant(name string, at *platform, line string) result {
	s.t.Helper()
	return result{t: s.t, call: line, output: s.shell.MustRun(fmt.Sprintf("%s -b %s --command-config %s", line, at.tenants, s.settingsOf(name, "admin")))}
}

// passwordOf is what a tenant chooses. No command of the operator has it.
func passwordOf(tenant, user string) string { return "chosen-by-" + tenant + "-for-" + user }

// settingsOf returns a file of client properties, which is the same for both clusters.
func (s *standbyPair) settingsOf(tenant, user string) string {
	const text = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nssl.truststore.type=PEM\nssl.truststore.location=%s\n" +
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"@%s/%s\" password=%q;\n"
	path := filepath.Join(s.shell.Dir, tenant+"-"+user+".properties")
	if _, err := os.Stat(path); err != nil {
		pki.Write(s.t, path, fmt.Appendf(nil, text, s.authorities, tenant, user, passwordOf(tenant, user)))
	}
	return path
}

// onboard creates a tenant, which replaces its first password and gives its applications a user.
func (s *standbyPair) onboard(name string, commands ...string) {
	s.t.Helper()
	s.operator(fmt.Sprintf("chancery tenants create %s --user admin --context east > first.properties", name))
	s.shell.MustRun(fmt.Sprintf("echo %s | chancery users set admin --command-config first.properties -b %s", passwordOf(name, "admin"), s.east.tenants))
	s.asTenant(name, s.east, fmt.Sprintf("echo %s | chancery users set app", passwordOf(name, "app")))
	s.asTenant(name, s.east, "chancery acls add --principal app --operation all --topic '*' --group '*' --transactional-id '*'")
	for _, command := range commands {
		s.asTenant(name, s.east, "chancery "+command)
	}
}

// registerOrder adds a version with one more field, and writes a record with it.
func (s *standbyPair) registerOrder(at *platform, field string) {
	s.t.Helper()
	const text = `{"type":"record","name":"Order","fields":[{"name":%q,"type":"int","default":0}]}`
	pki.Write(s.t, filepath.Join(s.shell.Dir, "order.avsc"), fmt.Appendf(nil, text, field))
	s.asTenant("acme", at, "chancery schemas register orders-value order.avsc")
	s.asTenant("acme", at, fmt.Sprintf(`echo '{%q:1}' | chancery produce orders --value-schema orders-value`, field))
}

// saved returns the values that the reversal has saved.
func (s *standbyPair) saved() (values map[string]bool, acmesPrefix string) {
	text, err := os.ReadFile(filepath.Join(s.shell.Dir, "surplus.jsonl"))
	testkit.Must(s.t, err)
	values = map[string]bool{}
	for line := range strings.Lines(string(text)) {
		var r struct {
			Topic string
			Value any
		}
		testkit.Must(s.t, json.Unmarshal([]byte(line), &r))
		if strings.HasSuffix(r.Topic, "-"+linesTopic) || strings.HasSuffix(r.Topic, "-"+jobsTopic) {
			values[fmt.Sprint(r.Value)] = true
		} else if prefix, isOrder := strings.CutSuffix(r.Topic, "orders"); isOrder {
			acmesPrefix = prefix
		}
	}
	return values, acmesPrefix
}

// TestTenantsFailOverReturnAndMove follows the guide to disaster recovery under the tenants' applications.
func TestTenantsFailOverReturnAndMove(t *testing.T) {
	k := installTools(t)
	s := startStandbyPair(t)
	east := s.east
	west := s.west
	s.onboard("acme", "topics create lines counts -p 2 -r 2", "topics create orders -p 1 -c confluent.value.schema.validation=true")
	s.onboard("globex")
	s.operator("chancery tenants share @acme/lines --with globex --context east")
	s.registerOrder(east, "first")
	s.follow(s.guide("Set up the standby"))
	s.onboard("initech", "topics create jobs -p 2 -r 2", "configs set group workers share.auto.offset.reset=earliest")
	apps := newApplications(s, k)
	apps.start(east, allTenants...)
	apps.awaitProgress()
	wait.Until(t, "the groups to follow", func() error {
		groups := s.shell.Run(s.addresses.Replace("chancery groups list --context west"))
		if !strings.Contains(groups, "@acme/word-count") || !strings.Contains(groups, "@globex/audit") || !strings.Contains(groups, "@initech/workers") {
			return fmt.Errorf("got %s", groups)
		}
		return nil
	})

	// Some records and a schema are certain to be lost. The new primary gives that schema's version to another one.
	s.operator("chancery mirrors pause @acme/lines @acme/orders @acme/_schemas @initech/jobs --context west")
	s.registerOrder(east, "lost")
	apps.awaitProgress()
	for _, p := range east.Processes() {
		east.Kill(p.Name)
	}
	apps.stop(allTenants...)
	s.follow(s.guide("Fail over"))
	apps.start(west, allTenants...)
	s.registerOrder(west, "later")
	apps.awaitProgress()

	for _, p := range east.Processes() {
		east.Start(p.Name)
	}
	for _, p := range east.Processes() {
		east.AwaitReady(p.Name)
	}
	for _, line := range s.guide("Make the old primary a mirror") {
		s.operator(line).never(`keeps its own retention`)
	}
	saved, prefix := s.saved()
	s.operator("chancery schemas import surplus.jsonl --execute --context west") // All tenants have lost one.
	for _, line := range s.guide("Bring back what was lost") {
		s.operator(strings.ReplaceAll(line, "--tenant acme", prefix+"orders"))
	}
	s.asTenant("acme", west, "chancery schemas show orders-value").says(`"later"`)

	apps.beginExact()
	apps.awaitProgress()
	back := s.guide("Return")
	s.follow(back[:1])
	apps.stop(allTenants...)
	apps.start(east, allTenants...)
	s.follow(back[1:])
	apps.awaitProgress()

	// The reader of acme's topic stays behind, and goes on once that is reversed.
	s.follow(s.guide("Move one tenant"))
	apps.stop("acme")
	apps.start(west, "acme")
	s.operator("chancery mirrors reverse --link west --tenant acme --execute --context east").never(`^Saved`)
	apps.awaitProgress()

	apps.check(saved)
	s.asTenant("acme", west, "chancery consume orders").counts(3, `\{"(first|lost|later)":1\}`)
}
