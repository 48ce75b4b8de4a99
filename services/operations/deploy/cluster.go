package deploy

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// requestTimeout bounds one exchange with a process, with the login of ssh.
const requestTimeout = 20 * time.Second

// cluster is the running cluster, as its admin ports and its gateways show it. It does without the load balancer, which may be
// missing or in the middle of a change.
type cluster struct {
	ssh      machines
	login    plan.Login
	tls      *tls.Config
	probes   *http.Client
	gateways []plan.Process
	// nodes is the number of storage nodes.
	nodes int
	// client keeps its gateways until a request fails.
	client *kgo.Client
}

func newCluster(ssh machines, p *plan.Plan) *cluster {
	c := &cluster{ssh: ssh, login: p.Login(), tls: tlsConfig(p.Login()), nodes: len(lists.Filter(p.Survey().Processes, plan.Process.IsNode))}
	// A connection is kept only for the next look of a wait, because it takes a session.
	c.probes = &http.Client{Transport: &http.Transport{DialContext: c.dialOwn, IdleConnTimeout: 2 * pollInterval}, Timeout: requestTimeout}
	return c
}

// dialOwn connects to a port of a machine from that machine itself.
func (c *cluster) dialOwn(ctx context.Context, _, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address) // dial reports a wrong one.
	return c.ssh.dial(ctx, host, address)
}

// reachThrough prefers the gateways of the default pool, because the others send the operator's connections away.
func (c *cluster) reachThrough(gateways []plan.Process) {
	c.gateways = slices.SortedStableFunc(slices.Values(gateways), func(a, b plan.Process) int { return cmp.Compare(a.Pool, b.Pool) })
}

func (c *cluster) close() {
	c.probes.CloseIdleConnections()
	c.disconnect()
}

func (c *cluster) disconnect() {
	if c.client != nil {
		c.client.Close()
		c.client = nil
	}
}

// The pages of an admin port that anybody may read. They need no certificate, so they also work after those have expired.
const (
	readyPage  = "/readyz"
	inSyncPage = "/readyz/replicas"
)

// readinessPage is what a process answers to a probe.
type readinessPage struct {
	health plan.Health
	codes  []readiness.Code
	text   string
}

func (p readinessPage) has(code readiness.Code) bool { return slices.Contains(p.codes, code) }

func (c *cluster) readPage(ctx context.Context, p plan.Process, path string) readinessPage {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.AdminAddress()+path, http.NoBody)
	if err != nil {
		return readinessPage{health: plan.Unknown, text: err.Error()}
	}
	response, err := c.probes.Do(request)
	if errors.Is(err, errRefused) {
		return readinessPage{health: plan.Unready, text: "its admin port is not open"}
	}
	if err != nil {
		return readinessPage{health: plan.Unknown, text: "its admin port does not answer: " + errors.Unwrap(err).Error()}
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(response.Body, 4096)) // A part of the reason will do.
	page := readinessPage{text: strings.Join(strings.Fields(string(body)), " ")}
	page.codes = readiness.Read(response.Header, page.text)
	switch {
	case response.StatusCode == http.StatusOK:
		page.health = plan.Ready
	case page.has(readiness.FormerVoter):
		page.health = plan.FormerVoter
	case page.has(readiness.Candidate):
		page.health = plan.Candidate
	}
	return page
}

// probe returns a process's health, and its own words.
func (c *cluster) probe(ctx context.Context, p plan.Process, path string) (plan.Health, string) {
	page := c.readPage(ctx, p, path)
	return page.health, page.text
}

// healthOf returns the health of processes by their files.
func (c *cluster) healthOf(ctx context.Context, processes []plan.Process) map[string]plan.Health {
	var mu sync.Mutex
	all := map[string]plan.Health{}
	_ = forEach(processes, func(p plan.Process) error {
		health, _ := c.probe(ctx, p, readyPage)
		mu.Lock()
		defer mu.Unlock()
		all[p.File()] = health
		return nil
	})
	return all
}

// do runs requests as the super user. After a failure the next call chooses its gateway again.
func (c *cluster) do(ctx context.Context, requests func(context.Context, *kafkaadmin.Admin) error) error {
	if c.client == nil {
		if err := c.connect(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	err := requests(ctx, kafkaadmin.New(c.client))
	if err != nil {
		c.disconnect()
	}
	return err
}

// readyGateways returns enough gateways of one pool that no machine needs many sessions for the connections to all storage nodes.
func (c *cluster) readyGateways(ctx context.Context) (ready []plan.Process) {
	for _, g := range c.gateways {
		if len(ready) > 0 && (len(ready)*sessionsPerLogin >= c.nodes || g.Pool != ready[0].Pool) {
			break
		}
		if health, _ := c.probe(ctx, g, readyPage); health == plan.Ready {
			ready = append(ready, g)
		}
	}
	return ready
}

func (c *cluster) connect(ctx context.Context) error {
	gateways := c.readyGateways(ctx)
	if len(gateways) == 0 {
		return errors.New("no gateway is seen to be ready")
	}
	settings := clientconfig.Properties(c.login.Settings)
	mechanism, err := settings.Login()
	if err != nil {
		return err
	}
	// Every address that the cluster advertises is the load balancer's, and each gateway has the same ports.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		number, _ := strconv.Atoi(port) // dialOwn reports a wrong one.
		conn, err := c.dialOwn(ctx, network, net.JoinHostPort(gateways[number%len(gateways)].Host, port))
		if err != nil {
			return nil, err
		}
		return clientconfig.Secure(ctx, conn, address, c.tls.Clone())
	}
	c.client, err = kgo.NewClient(kgo.SeedBrokers(settings["bootstrap.servers"]), kgo.Dialer(dial), kgo.SASL(mechanism), kgo.ClientID(report.CommandsSoftware),
		kgo.DisableClientMetrics(), kgo.RetryTimeout(2*time.Second), kgo.MetadataMinAge(10*time.Millisecond))
	return err
}

// tlsConfig accepts the certificates from before and after a change of the CA or of the address.
func tlsConfig(login plan.Login) *tls.Config {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(login.Trusted)
	verify := func(state tls.ConnectionState) (err error) {
		intermediates := x509.NewCertPool()
		for _, issuer := range state.PeerCertificates[1:] {
			intermediates.AddCert(issuer)
		}
		for _, name := range login.Names {
			_, err = state.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: intermediates})
			if err == nil {
				return nil
			}
		}
		return fmt.Errorf("the gateway's certificate: %w", err)
	}
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify} //nolint:gosec // VerifyConnection checks the chain and the name.
}
