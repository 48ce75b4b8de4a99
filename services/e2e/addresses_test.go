package e2e_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// nameless makes a client name neither its software nor the node that it means, like kafka-go.
func nameless() kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), 2)
	versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), 8)
	return kgo.MaxVersions(versions)
}

// awaitOwnAnswers waits until a client is shown so many brokers, each of which reports only its own replica of a topic. It returns
// their addresses.
func awaitOwnAnswers(t *testing.T, client *kgo.Client, topic string, brokers int) (addresses []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	wait.Within(ctx, t, fmt.Sprint(brokers, " brokers that answer for themselves"), func() (bool, error) {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err != nil {
			return false, err
		}
		addresses = nil
		for _, b := range metadata.Brokers {
			addresses = append(addresses, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
			dirs, err := kadm.NewClient(client).DescribeBrokerLogDirs(ctx, b.NodeID, nil)
			if err != nil || len(dirs) != 1 || len(dirs.Sorted()[0].Topics[topic]) > 1 {
				return false, fmt.Errorf("broker %d has answered %v, %w", b.NodeID, dirs, err)
			}
		}
		return len(addresses) == brokers, fmt.Errorf("got %v", addresses)
	})
	return addresses
}

func TestAnAddedNodeGetsAPortWithoutARestart(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Secure: true, Tenants: true})
	operator := "--command-config=" + p.Dir() + "/clients/admin.properties"
	client := printedClient(t, testkit.Onboard(t, p.Bootstrap[0], "acme", operator, "-o", "json"), nameless())
	testkit.CreateTopic(t.Context(), t, kadm.NewClient(client), "orders", 1, 2)
	before := awaitOwnAnswers(t, client, "orders", 2)
	p.AddStorage("")
	after := awaitOwnAnswers(t, client, "orders", 3)
	if !slices.Equal(after[:2], before) || slices.Contains(before, after[2]) {
		t.Errorf("got the addresses %v, want %v and a new one", after, before)
	}
}

func TestBrokersHaveHostNamesOnOnePort(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	pki := t.TempDir()
	address := testkit.FreeAddress(t)
	testkit.Run(t, "certs", "--dir", pki, "--host", "*.example.com")
	_, port, _ := net.SplitHostPort(address)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 1, Controllers: 1, Coordinators: 1})
	cluster := testkit.Connect(t, p.Bootstrap)
	cluster.Run("tenants create older server.names=b1-newer.example.com")
	p.RestartWith("gateway-1",
		"listeners=PLAINTEXT://"+p.Bootstrap[0]+",SSL://"+address,
		"advertised.listeners=SSL://kafka.example.com:"+port,
		"ssl.keystore.location="+filepath.Join(pki, "listener.pem"),
		"tenant.listener.names=SSL",
		"broker.host.prefixes=SSL:b{id}-")
	cluster.Run("tenants create acme server.names=acme.example.com")
	ca, err := os.ReadFile(filepath.Join(pki, "ca.pem"))
	testkit.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	// This stands for a wildcard in DNS.
	dial := func(ctx context.Context, network, hostAndPort string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(hostAndPort)
		return (&tls.Dialer{Config: &tls.Config{ServerName: host, RootCAs: roots}}).DialContext(ctx, network, address)
	}
	client := testkit.NewClient(t, kgo.SeedBrokers("acme.example.com:"+port), kgo.Dialer(dial), nameless())
	testkit.CreateTopic(t.Context(), t, kadm.NewClient(client), "orders", 1, 3)
	got := strings.ReplaceAll(fmt.Sprint(awaitOwnAnswers(t, client, "orders", 3)), ":"+port, "")
	if want := "[b1-acme.example.com b2-acme.example.com b3-acme.example.com]"; got != want {
		t.Errorf("got the brokers %s, want %s", got, want)
	}
	testkit.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())

	if out := cluster.Shell().Run("chancery tenants create lookalike server.names=b1-acme.example.com"); !strings.Contains(out, "stands for broker 1") {
		t.Errorf("a server name that is a broker's gave %q, want a refusal", out)
	}
	cluster.Run("tenants create newer server.names=newer.example.com")
	ambiguous := testkit.NewClient(t, kgo.SeedBrokers("b1-newer.example.com:"+port), kgo.Dialer(dial))
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), ambiguous.SeedBrokers()[0]); err == nil {
		t.Error("a name that may mean either of two tenants was served")
	}
}

func TestDiagnoseNamesClientsThatNeedPorts(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true})
	cluster := testkit.Connect(t, p.Bootstrap)
	if out := cluster.Run("diagnose"); strings.Contains(out, "broker.ports") {
		t.Errorf("without such clients, diagnose says:\n%s", out)
	}
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cluster.NewClient(kgo.ClientID("old-tool"), nameless()))
	testkit.Must(t, err)
	if out := cluster.Run("diagnose"); !strings.Contains(out, `"old-tool"`) || !strings.Contains(out, "broker.ports") {
		t.Errorf("diagnose does not suggest ports for old-tool:\n%s", out)
	}
}

func TestDiagnoseNamesPortsThatAreNotForwarded(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	bound := testkit.FreePorts(t, 2)
	closed := testkit.FreePorts(t, 2)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
		"broker.ports":            fmt.Sprintf("PLAINTEXT:%d-%d", bound, bound+1),
		"advertised.broker.ports": fmt.Sprintf("PLAINTEXT:%d-%d", closed, closed+1),
	}})
	out := testkit.NewShell(t, all.Bootstrap).Run("chancery diagnose -o json")
	if !strings.Contains(out, `"check": "address-unreachable"`) || strings.Contains(out, "no-controller") {
		t.Errorf("want a finding about the address, and none about the controller; got:\n%s", out)
	}
}
