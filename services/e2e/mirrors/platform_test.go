package mirrors

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// platform is a cluster with tenants. The operator's commands use a listener without a login, and links and tenants have theirs with TLS.
type platform struct {
	*linkSide
	name string
	ca   *pki.Authority
	// secure is for links, and shared for tenants.
	secure, shared string
}

const linkPassword = "password-of-the-link"

// startPlatforms returns two clusters, each with the credentials for a link to the other.
func startPlatforms(t *testing.T, eastsProperties, westsProperties map[string]string) (east, west *platform) {
	t.Helper()
	ca := pki.New(t)
	east = startPlatform(t, "east", ca, eastsProperties)
	west = startPlatform(t, "west", ca, westsProperties)
	west.saveCredentials("east", "link", linkPassword)
	east.saveCredentials("west", "link", linkPassword)
	return east, west
}

func startPlatform(t *testing.T, name string, ca *pki.Authority, more map[string]string) *platform {
	t.Helper()
	open := testkit.FreeAddress(t)
	p := &platform{name: name, ca: ca, secure: testkit.FreeAddress(t), shared: testkit.FreeAddress(t)}
	properties := withAuthorizer(map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,SECURE://%s,TENANTS://%s", open, p.secure, p.shared),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,TENANTS:SASL_SSL", "tenant.listener.names": "TENANTS",
		"ssl.keystore.location": ca.Issue(name).File, "sasl.enabled.mechanisms": "SCRAM-SHA-512", "super.users": "User:ANONYMOUS;User:link",
		"delegation.token.secret.key": "key-of-" + name, "mirroring.promotion.quiet.ms": "200",
	})
	maps.Copy(properties, more)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: quick(properties)})
	p.linkSide = connectTo(t, open)
	p.all = all
	p.setUser("link", linkPassword)
	return p
}

func (p *platform) saveCredentials(name, user, password string) {
	p.t.Helper()
	path := filepath.Join(p.all.Dir(), "credentials", name+".properties")
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o700))
	const text = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=%s\nsasl.password=%s\nssl.ca.location=%s\n"
	must(p.t, os.WriteFile(path, fmt.Appendf(nil, text, user, password, p.ca.File), 0o600))
}

func (p *platform) setUser(user, password string, flags ...string) {
	p.t.Helper()
	p.Shell().MustRun(fmt.Sprintf("echo %s | chancery users set %s %s", password, user, strings.Join(flags, " ")))
}

// addTenant creates a tenant whose super user admin has the tenant's name as its password, and topics of one partition.
func (p *platform) addTenant(name string, topics ...string) {
	p.t.Helper()
	p.Runf("tenants create %s super.users=User:admin", name)
	p.setUser("@"+name+"/admin", name)
	for _, topic := range topics {
		p.Runf("topics create @%s/%s -p 1", name, topic)
	}
}

func (p *platform) login(user, password string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: p.ca.Pool}), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}
}

// as connects a tenant's admin.
func (p *platform) as(tenant string) *linkSide {
	return connectTo(p.t, p.shared, p.login("@"+tenant+"/admin", tenant)...)
}

// tryLogin uses a new connection.
func (p *platform) tryLogin(user, password string) error {
	client, err := kgo.NewClient(append(p.login(user, password), kgo.SeedBrokers(p.shared), kgo.RequestRetries(0))...)
	must(p.t, err)
	defer client.Close()
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(wait.Context(p.t), client)
	return err
}

func (p *platform) awaitLogin(user, password string, works bool) {
	p.t.Helper()
	wait.Until(p.t, fmt.Sprintf("the login of %s in %s to work: %t", user, p.name, works), func() error {
		if err := p.tryLogin(user, password); works || err != nil && !errors.Is(err, kerr.SaslAuthenticationFailed) {
			return err
		} else if err == nil {
			return errors.New("it works")
		}
		return nil
	})
}

func (p *platform) linkTo(source *platform, flags string) string {
	p.t.Helper()
	return p.Runf("links create %s --source %s --credentials %[1]s %[3]s", source.name, source.secure, flags)
}

// copyAll creates a link for all tenants, and waits until it has caught up.
func (p *platform) copyAll(source *platform) {
	p.t.Helper()
	p.linkTo(source, "--tenants '.*'")
	p.catchUp(source)
}

func (p *platform) catchUp(source *platform) {
	p.t.Helper()
	p.Runf("mirrors list --link %s --wait", source.name)
}

// awaitOutput waits until a command's output has a text, or lacks it.
func (p *platform) awaitOutput(arguments, text string, has bool) {
	p.t.Helper()
	wait.Until(p.t, fmt.Sprintf("%q in the output of %q in %s: %t", text, arguments, p.name, has), func() error {
		if out := p.Shell().Run("chancery " + arguments); strings.Contains(out, text) != has {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// refuses wants a command to fail with a text.
func (p *platform) refuses(line, text string) {
	p.t.Helper()
	if out := p.Shell().Run(line); !strings.Contains(out, "[exit status") || !strings.Contains(out, text) {
		p.t.Errorf("%s in %s: got %s, want a failure with %q", line, p.name, out, text)
	}
}

// awaitTenant waits for a tenant's state, which is empty for none.
func (p *platform) awaitTenant(name string, want mirror.State) {
	p.t.Helper()
	wait.Until(p.t, fmt.Sprintf("tenant %s to be %q in %s", name, want, p.name), func() error {
		result, err := report.MirroredTenants.Get(wait.Context(p.t), p.Client, report.MirroredTenantsQuery{TenantName: name})
		if rows := append(result.Rows, report.MirroredTenant{}); err != nil || rows[0].State != want {
			return fmt.Errorf("got %+v (%w)", result.Rows, err)
		}
		return nil
	})
}
