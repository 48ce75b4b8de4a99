package rehearsal

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
)

// operator is the super user.
const operator = "admin"

// entrance is where the users of a listener reach their cluster: through HAProxy, with TLS and SCRAM.
type entrance struct {
	machine
	bootstrap, registry, caFile string
	logins                      []login
}

// moveTo gives all users another cluster's address, and changes nothing else. Their programs must not run.
func (e *entrance) moveTo(t testing.TB, bootstrap, registry string) {
	e.bootstrap = bootstrap
	e.registry = registry
	for _, l := range e.logins {
		l.save(t)
	}
}

// login is a user at an entrance.
type login struct {
	*entrance
	user string
	// file has the properties, for Java's clients and the commands.
	file string
}

func (e *entrance) login(t testing.TB, user string) login {
	l := login{entrance: e, user: user}
	l.file = l.save(t)
	e.logins = append(e.logins, l)
	return l
}

func (l login) save(t testing.TB) (file string) {
	return l.write(t, "logins/"+l.user+".properties", l.properties(""))
}

// at returns the same user at another address. Its file keeps the first.
func (l login) at(bootstrap string) login {
	l.entrance = &entrance{bootstrap: bootstrap, caFile: l.caFile}
	return l
}

func (l login) properties(prefix string) string {
	lines := []string{
		"bootstrap.servers=" + l.bootstrap,
		"security.protocol=SASL_SSL",
		"ssl.truststore.type=PEM",
		"ssl.truststore.location=" + l.caFile,
		"sasl.mechanism=SCRAM-SHA-512",
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", l.user, password),
	}
	return prefix + strings.Join(lines, "\n"+prefix) + "\n"
}

func (l login) librdkafka() map[string]any {
	return map[string]any{
		"bootstrap.servers": l.bootstrap,
		"security.protocol": "SASL_SSL",
		"ssl.ca.location":   l.caFile,
		"sasl.mechanism":    "SCRAM-SHA-512",
		"sasl.username":     l.user,
		"sasl.password":     password,
	}
}

func (l login) tls(t testing.TB) *tls.Config {
	ca, err := os.ReadFile(l.caFile)
	testkit.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots}
}

func (l login) scram() sasl.Mechanism {
	return scram.Auth{User: l.user, Pass: password}.AsSha512Mechanism()
}

// client returns a client of franz-go, which the caller closes.
func (l login) client(t testing.TB, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.WithContext(t.Context()),
		kgo.SeedBrokers(l.bootstrap),
		kgo.DialTLSConfig(l.tls(t)),
		kgo.SASL(l.scram()),
		kgo.AlwaysRetryEOF(), // HAProxy turns resets into orderly closes.
	)...)
	testkit.Must(t, err)
	return client
}

// run runs a command of chancery, which must succeed. Its input is the password, for the commands that ask for one.
func (l login) run(t testing.TB, format string, args ...any) {
	ctx, cancel := context.WithTimeout(t.Context(), chosenScale().patience)
	defer cancel()
	line := fmt.Sprintf(format, args...)
	if _, err := output(l.command(ctx, t, line)); err != nil {
		t.Fatalf("%s: %v", line, errors.Join(ctx.Err(), err))
	}
}

func (l login) command(ctx context.Context, t testing.TB, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, testkit.Binary(t), append(strings.Fields(line), "-b", l.bootstrap, "--command-config", l.file)...)
	cmd.Env = []string{"HOME=" + filepath.Dir(l.file)}
	cmd.Stdin = strings.NewReader(password + "\n")
	return cmd
}

// tenant has a super user, and a user for its applications whose ACLs cover the names that begin with the tenant's.
type tenant struct {
	name       string
	admin, app login
}

// users says who has a tenant's users.
type users int

const (
	ownUsers users = iota
	operatorsUsers
)

func (r *rehearsal) createTenant(t testing.TB, name string, kind users) tenant {
	adminName := name + "-admin"
	appName := name + "-app"
	qualifier := "@" + name + "/"
	settings := "schema.registry.producers.register=true super.users=User:" + adminName
	if kind == operatorsUsers {
		qualifier = ""
		settings += fmt.Sprintf(" principals=User:%s;User:%s", adminName, appName)
	}
	admin := r.tenants.login(t, qualifier+adminName)
	app := r.tenants.login(t, qualifier+appName)
	r.operator.run(t, "tenants create %s %s", name, settings)
	r.operator.run(t, "users set %s", admin.user)
	r.operator.run(t, "users set %s", app.user)
	admin.run(t, "acls add --principal %s --operation read,write,create,delete,describe-configs --pattern prefixed --topic %s.", appName, name)
	admin.run(t, "acls add --principal %s --operation read --pattern prefixed --group %s.", appName, name)
	admin.run(t, "acls add --principal %s --operation write --pattern prefixed --transactional-id %s.", appName, name)
	admin.run(t, "topics create %s -p 1", forbiddenTopic)
	return tenant{name, admin, app}
}
