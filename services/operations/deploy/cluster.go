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
	ssh      *remote
	login    plan.Login
	probes   *http.Client
	gateways []plan.Process
	// client talks to one gateway, until a request fails.
	client *kgo.Client
}

func newCluster(ssh *remote, p *plan.Plan) *cluster {
	return &cluster{ssh: ssh, login: p.Login(), probes: &http.Client{Transport: &http.Transport{DialContext: ssh.dial}, Timeout: requestTimeout}}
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
	isReady bool
	codes   []readiness.Code
	text    string
}

func (c *cluster) readPage(ctx context.Context, p plan.Process, page string) readinessPage {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.AdminAddress()+page, http.NoBody)
	if err != nil {
		return readinessPage{text: err.Error()}
	}
	response, err := c.probes.Do(request)
	if err != nil {
		return readinessPage{text: "its admin port does not answer: " + errors.Unwrap(err).Error()}
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(response.Body, 4096)) // A part of the reason will do.
	text := strings.Join(strings.Fields(string(body)), " ")
	return readinessPage{isReady: response.StatusCode == http.StatusOK, codes: readiness.Read(response.Header, text), text: text}
}

// probe returns a process's health, and its own words.
func (c *cluster) probe(ctx context.Context, p plan.Process, page string) (plan.Health, string) {
	answer := c.readPage(ctx, p, page)
	switch {
	case answer.isReady:
		return plan.Ready, answer.text
	case slices.Contains(answer.codes, readiness.FormerVoter):
		return plan.FormerVoter, answer.text
	case slices.Contains(answer.codes, readiness.Candidate):
		return plan.Candidate, answer.text
	}
	return plan.Unready, answer.text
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

func (c *cluster) connect(ctx context.Context) error {
	gateway, found := lists.Find(c.gateways, func(g plan.Process) bool {
		health, _ := c.probe(ctx, g, readyPage)
		return health == plan.Ready
	})
	if !found {
		return errors.New("no gateway is ready")
	}
	settings := clientconfig.Properties(c.login.Settings)
	mechanism, err := settings.Login()
	if err != nil {
		return err
	}
	// Every address that the cluster advertises is the load balancer's, and each gateway has the same ports.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		conn, err := c.ssh.dial(ctx, network, net.JoinHostPort(gateway.Host, port))
		if err != nil {
			return nil, err
		}
		return clientconfig.Secure(ctx, conn, address, c.tlsConfig())
	}
	c.client, err = kgo.NewClient(kgo.SeedBrokers(settings["bootstrap.servers"]), kgo.Dialer(dial), kgo.SASL(mechanism), kgo.ClientID(report.CommandsSoftware),
		kgo.DisableClientMetrics(), kgo.RetryTimeout(2*time.Second), kgo.MetadataMinAge(10*time.Millisecond))
	return err
}

// tlsConfig accepts the certificates from before and after a change of the CA or of the address.
func (c *cluster) tlsConfig() *tls.Config {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(c.login.Trusted)
	verify := func(state tls.ConnectionState) (err error) {
		intermediates := x509.NewCertPool()
		for _, issuer := range state.PeerCertificates[1:] {
			intermediates.AddCert(issuer)
		}
		for _, name := range c.login.Names {
			_, err = state.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: intermediates})
			if err == nil {
				return nil
			}
		}
		return fmt.Errorf("the gateway's certificate: %w", err)
	}
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify} //nolint:gosec // VerifyConnection checks the chain and the name.
}
