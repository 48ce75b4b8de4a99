package cli_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

// site runs a folder of init on loopback addresses. The first machine's gateway stands in for the load balancer.
type site struct {
	*testkit.Shell
	t         *testing.T
	firstPort int
	processes map[string]*exec.Cmd
}

const siteAddress = "127.0.0.11"

// port returns the one that stands for a port of init's.
func (s *site) port(usual int) string {
	for _, block := range [][2]int{{9680, 20}, {9640, 10}, {9400, 90}, {9300, 40}, {9090, 0}} {
		if usual >= block[0] {
			return strconv.Itoa(s.firstPort + block[1] + usual - block[0])
		}
	}
	panic(usual)
}

func newSite(t *testing.T) *site {
	first, err := ports.FreeRun(140)
	check(t, err)
	s := &site{Shell: testkit.NewShell(t, ""), t: t, firstPort: first, processes: map[string]*exec.Cmd{}}
	s.MustRun("chancery init --dir cluster --machines 127.0.0.11,127.0.0.12,127.0.0.13 --address " + siteAddress +
		" --bucket segments --endpoint " + s3.NewSimulated(t, s3.Latency{}).Endpoint + " --set rsm.config.access.key=key --set rsm.config.secret.key=key" +
		" --set cluster.name=staging --set rlmm.config.remote.log.metadata.topic.num.partitions=2 --set offsets.topic.num.partitions=1")
	files, err := filepath.Glob(filepath.Join(s.Dir, "cluster", "*", "*.properties"))
	check(t, err)
	usualPort := regexp.MustCompile(`[:-]9[0-6]\d\d\b`)
	for _, file := range append(files, filepath.Join(s.Dir, "cluster", "admin.properties")) {
		text, err := os.ReadFile(file)
		check(t, err)
		moved := usualPort.ReplaceAllStringFunc(string(text), func(found string) string {
			usual, _ := strconv.Atoi(found[1:])
			return found[:1] + s.port(usual)
		})
		check(t, os.WriteFile(file, []byte(strings.ReplaceAll(moved, "/etc/chancery", filepath.Dir(file))), 0o600))
	}
	return s
}

// start takes names such as 12/gateway.
func (s *site) start(names string, flags ...string) {
	for name := range strings.FieldsSeq(names) {
		machine, service, _ := strings.Cut(name, "/")
		cmd := exec.Command(testkit.Binary(s.t), append([]string{service, "--config", service + ".properties"}, flags...)...)
		cmd.Dir = filepath.Join(s.Dir, "cluster", "127.0.0."+machine)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		check(s.t, cmd.Start())
		s.processes[name] = cmd
		s.t.Cleanup(func() { s.kill(name) })
	}
}

func (s *site) kill(names string) {
	for name := range strings.FieldsSeq(names) {
		s.processes[name].Process.Kill()
		s.processes[name].Wait()
	}
}

func (s *site) want(line, pattern string) {
	s.t.Helper()
	wantOutput(s.t, s.Shell, line, pattern)
}

func (s *site) await(line, pattern string) {
	s.t.Helper()
	wait.Until(s.t, line, func() error {
		if got := s.Run(line); !regexp.MustCompile(pattern).MatchString(got) {
			return fmt.Errorf("got\n%s\nwant %s", got, pattern)
		}
		return nil
	})
}

func (s *site) awaitProbe(machine string, usualPort int, want string) {
	s.t.Helper()
	wait.Until(s.t, "/readyz of "+machine, func() error {
		got, err := read(http.Get("http://" + net.JoinHostPort("127.0.0."+machine, s.port(usualPort)) + "/readyz"))
		if err == nil && !strings.Contains(got, want) {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return err
	})
}

func read(resp *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

func (s *site) runbook(page, heading string) []string {
	return testkit.ManualCommands(s.t, "docs/runbooks/"+page+".md", heading)
}

func TestAContextIsEnoughForAClusterFromInit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.start("11/controllerd 12/controllerd 13/controllerd 11/storaged 12/storaged 13/storaged 11/coordinatord 11/tiering 11/gateway 12/gateway")
	s.start("12/tiering", "--set", "admin.listeners=:"+s.port(9647)) // The folder does not know this port, which is on all interfaces.
	s.MustRun("chancery contexts set prod --dir cluster --use")
	s.await("chancery nodes processes -o json | grep -c admin_address", `^11\n`)
	s.await("chancery tiering fsck", `(?s)^(127.0.0.1[12]:\d+: 1 of 2 shards[^\n]*\n){2}$`)

	s.findsThePorts()
	s.refusesACLsForHosts()
	s.replacesALostPassword()
	s.findsTheControllersWithoutAGateway()
}

func (s *site) findsThePorts() {
	s.want(s.runbook("metadata-backup", "Back up")[0], `^Saved the metadata`)
	s.want("chancery tiering check --config cluster/127.0.0.11/tiering.properties", `The object store will work`)
	s.want("chancery tiering status", `^TOPIC`)
	s.want("chancery bundle all.zip --scrape-interval 1ms >/dev/null; grep -ao 'processes/[^/]*/heap' all.zip | sort -u | wc -l", `(?m)^ *11$`)
	s.want("chancery tenants list --admin auto --json", `^\[\]\n$`)
	s.want("chancery tiering fsck --admin 127.0.0.11:"+s.port(9643), `1 of 2 shards of the metadata were compared`)
	s.want("chancery controllerd backup --to - --admin "+testkit.FreeAddress(s.t), `connection refused`)

	s.MustRun("chancery contexts set plain --command-config cluster/admin.properties")
	s.want("chancery controllerd backup --to - --context plain", `needs a context with the admin certificate`)
	s.want("chancery contexts set plain --keystore cluster/127.0.0.11/certs/gateway.pem --truststore cluster/secrets/ca.pem", `has the role gateway`)
	s.MustRun("chancery contexts set plain --keystore cluster/secrets/admin.pem --truststore cluster/secrets/ca.pem --protected")
	s.want("chancery controllerd backup --to other.backup --context plain", `^Saved the metadata`)
	s.want("chancery tiering fsck --forget-missing --context plain", `is protected: add --confirm plain`)
}

func (s *site) refusesACLsForHosts() {
	const deny = "chancery acls add --deny --principal 'User:*' --operation all --topic salaries --host "
	const refusal = `would not hold.*proxy.protocol.sources`
	s.want(deny+"10.9.0.0/16", refusal)
	s.want(`echo 'acls: [{principal: bob, permission: deny, topic: t, operations: read, host: 10.9.0.1}]' >acl.yaml; chancery apply -f acl.yaml --execute`, refusal)
	console := s.signIn("admin", "11", "")
	form := url.Values{"permission": {"deny"}, "pattern": {"literal"}, "principal": {"bob"}, "resource": {"topic"}, "name": {"t"}, "operation": {"read"}, "host": {"10.9.0.1"}}
	if got := console("/acls/edit", form); !regexp.MustCompile(refusal).MatchString(got) || !strings.Contains(got, " · staging · Chancery</title>") {
		s.t.Errorf("the console: got %s, want the refusal and the cluster's name", got)
	}
	s.want("chancery acls list -o json", `^\[\]`)
	s.MustRun(deny + "'*'")

	s.kill("12/gateway")
	s.start("12/gateway", "--set", "proxy.protocol.sources=127.0.0.0/8")
	s.await(deny+"10.9.0.0/16", `^PRINCIPAL`)
	s.awaitProbe("12", 9644, "ok")
	s.MustRun(`set -e; chancery topics create open; chancery users set bob <cluster/secrets/admin.password
chancery acls add --principal bob --operation all --topic open; chancery acls add --deny --principal bob --operation all --topic open --host 10.9.0.0/16`)
	for client, sees := range map[string]bool{"10.8.0.1": true, "10.9.0.1": false} {
		wait.For(s.t, fmt.Sprintf("a console at %s to show the topic: %t", client, sees), func() bool {
			got := s.signIn("bob", "12", client)("/topics", nil)
			return strings.Contains(got, "<b>bob</b>") && strings.Contains(got, "/topics/open") == sees
		})
	}
}

// signIn returns a function that gets a page of a console, or posts to it. Unless client is empty, a PROXY header names that.
func (s *site) signIn(user, machine, client string) func(path string, form url.Values) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.MustRun("cat cluster/secrets/ca.pem")))
	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if err == nil && client != "" {
				_, err = fmt.Fprintf(conn, "PROXY TCP4 %s 10.0.0.1 1 2\r\n", client)
			}
			return conn, err
		},
	}}
	origin := "https://" + net.JoinHostPort("127.0.0."+machine, s.port(9680))
	open := func(path string, form url.Values) string {
		req, err := http.NewRequest(http.MethodGet, origin+path, strings.NewReader(form.Encode()))
		check(s.t, err)
		if form != nil {
			req.Method = http.MethodPost
			req.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
		}
		page, err := read(browser.Do(req))
		check(s.t, err)
		return page
	}
	open("/login", url.Values{"user": {user}, "password": {strings.TrimSpace(s.MustRun("cat cluster/secrets/admin.password"))}})
	return open
}

func (s *site) replacesALostPassword() {
	for _, loss := range []string{"echo forgotten | chancery users set admin", "chancery users delete admin"} {
		s.want(loss, `warning: this command logs in as`)
		s.await("chancery users list", `SASL_AUTHENTICATION_FAILED`)
		steps := s.runbook("lost-password", "Set it again")
		s.MustRun(steps[0])
		s.await(steps[1], `admin +SCRAM-SHA-256.*\nadmin +SCRAM-SHA-512`)
		s.MustRun(steps[2])
	}
}

func (s *site) findsTheControllersWithoutAGateway() {
	join := s.runbook("controller-disk-lost", "Replace the voter")[0]
	s.want(join, `none of the controllers at .* waits to join`)
	s.kill("11/gateway 12/gateway 11/controllerd")
	check(s.t, os.RemoveAll(filepath.Join(s.Dir, "cluster", siteAddress, "data", "controllerd")))
	s.await("chancery controllerd backup --to -", `"cluster_id"`)
	s.want("chancery controllerd backup --to - --context plain", `(?s)cannot ask the cluster.*--controllers`)
	s.start("11/controllerd")
	s.awaitProbe("11", 9640, "was a voter")
	s.want(join, `^The controller is a voter`)
	s.awaitProbe("11", 9640, "ok")
}

func TestOneProcessAnnouncesTheEndOfItsCertificate(t *testing.T) {
	t.Parallel()
	dir := certs.Dir(t.TempDir())
	check(t, dir.Issue(certs.Options{Validity: time.Hour}))
	open := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	properties["listeners"] = "PLAINTEXT://" + open + ",SSL://" + testkit.FreeAddress(t)
	properties["ssl.keystore.location"] = dir.Listener()
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, open)
	shell.MustRun("chancery topics create orders")
	for _, line := range []string{"chancery diagnose", "chancery diagnose --topic orders"} {
		wantOutput(t, shell, line, `(?s)1 certificate will expire soon.*listener SSL.*Replace the file.*exit status 3`)
	}
}

func TestAClosedConnectionSuggestsTheLoadBalancer(t *testing.T) {
	t.Parallel()
	balancer, err := net.Listen("tcp", testkit.FreeAddress(t))
	check(t, err)
	defer balancer.Close()
	go func() {
		for conn, err := balancer.Accept(); err == nil; conn, err = balancer.Accept() {
			conn.Close()
		}
	}()
	wantOutput(t, testkit.NewShell(t, balancer.Addr().String()), "chancery diagnose -X security.protocol=SSL", `\nIf this is a load balancer, no gateway`)
}
