package lifetime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
)

// The applications and links of a secure life log in as this user. It and its rights exist only in the metadata, so they must
// outlast every fault and restore.
const (
	applicationUser     = "application"
	applicationPassword = testkit.Password
)

// loginOptions logs the operator in at the cluster's addresses, and the applications at those of the zones.
func (s *site) loginOptions(bootstrap []string) []kgo.Opt {
	if s.login == nil {
		return nil
	}
	account := scram.Auth{User: applicationUser, Pass: applicationPassword}
	if bootstrap[0] == s.Bootstrap[0] {
		account = scram.Auth{User: s.login.User, Pass: s.login.Password}
	}
	return []kgo.Opt{kgo.DialTLSConfig(s.login.TLS), kgo.SASL(account.AsSha512Mechanism())}
}

// saveContext tells the operator's commands where the cluster is, and how to log in.
func (s *site) saveContext() {
	command := []string{"contexts", "set", s.name, "-b", strings.Join(s.Bootstrap, ",")}
	if s.login != nil {
		command = append(command, "--command-config", filepath.Join(s.Dir(), "clients", s.login.User+".properties"))
	}
	s.mustRun(command...)
}

func (s *site) createApplicationUser() {
	l := s.l
	if l.has(inTenant) {
		s.mustRun("tenants", "alter", tenant, "super.users=User:"+applicationUser)
	} else {
		rights := kadm.NewACLs().Allow("User:" + applicationUser).Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral).
			Topics("*").Groups("*").TransactionalIDs("*").Clusters()
		granted, err := s.admin.CreateACLs(l.context(), rights)
		l.must("grant rights", err)
		for _, acl := range granted {
			l.must("grant a right", acl.Err)
		}
	}
	user := kadm.UpsertSCRAM{User: s.prefix + applicationUser, Password: applicationPassword, Mechanism: kadm.ScramSha512, Iterations: 4096}
	created, err := s.admin.AlterUserSCRAMs(l.context(), nil, []kadm.UpsertSCRAM{user})
	l.must("create a user", errors.Join(err, created.Error()))
	s.awaitLogins()
}

func (s *site) awaitLogins() {
	for zone, client := range s.gateways {
		s.l.await(ruleStuck, "the login in zone "+zone, func() error { return client.Ping(s.l.context()) })
	}
}

// saveCredentials lets a site's links log in at another site, under that one's name.
func (s *site) saveCredentials(source *site, user, password string) {
	const properties = `security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.username=%s
sasl.password=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
`
	dir := filepath.Join(s.Dir(), "credentials")
	s.l.must("create a directory", os.MkdirAll(dir, 0o700))
	text := fmt.Appendf(nil, properties, user, password, source.login.CAFile)
	s.l.must("save credentials", os.WriteFile(filepath.Join(dir, source.name+".properties"), text, 0o600))
}

// checkNoRefusedCall reads the logs, because a service retries work in the background for which its role lacks the right.
func (s *site) checkNoRefusedCall() {
	refusal := regexp.MustCompile(`the role \w+ may not .*`)
	files, _ := filepath.Glob(filepath.Join(s.Dir(), "*", "*.log"))
	for _, file := range files {
		log, err := os.ReadFile(file)
		s.l.must("read "+file, err)
		if line := refusal.Find(log); line != nil {
			s.l.fail(ruleReport, "%s says: %s", file, line)
		}
	}
}
