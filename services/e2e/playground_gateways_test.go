package e2e_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// printedClient returns a client with the settings that 'tenants create -o json' has printed.
func printedClient(t *testing.T, settings []byte, options ...kgo.Opt) *kgo.Client {
	var printed struct {
		Bootstrap              []string `json:"bootstrap_servers"`
		Username, Password, CA string
	}
	testkit.Must(t, json.Unmarshal(settings, &printed))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(printed.CA))
	login := scram.Auth{User: printed.Username, Pass: printed.Password}.AsSha512Mechanism()
	return testkit.NewClient(t, append(options, kgo.SeedBrokers(printed.Bootstrap...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login))...)
}

func TestATenantsClientFollowsThePlaygroundsGateways(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Secure: true, Tenants: true, AddedGateways: 1,
	})
	operator := "--command-config=" + filepath.Join(p.Dir(), "clients", "admin.properties")
	says := func(line, want string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), strings.Fields(line)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Fatalf("%s: got %v and %q, want %q", line, err, out, want)
		}
	}
	client := printedClient(t, testkit.Onboard(t, p.Bootstrap[0], "acme", operator, "-o", "json"),
		kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMaxAge(time.Hour))
	testkit.CreateTopic(t.Context(), t, kadm.NewClient(client), "orders", crowdPartitions, 1)
	client.AddConsumeTopics("orders")

	var rounds atomic.Int64
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx := t.Context(); testkit.NextTick(ctx, 50*time.Millisecond); rounds.Add(1) {
			if err := echoRound(ctx, client, rounds.Load()); err != nil && ctx.Err() == nil {
				t.Errorf("round %d: %v", rounds.Load(), err)
				return
			}
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	awaitRounds := func() {
		want := rounds.Load() + 2*crowdPartitions
		wait.Within(ctx, t, fmt.Sprint("round ", want), func() (bool, error) { return rounds.Load() >= want || t.Failed(), nil })
	}
	awaitRounds()

	data := " --data " + p.Dir()
	says("playground remove gateway-1"+data, "no other gateway runs")
	says("playground add gateway"+data, "gateway-2 is ready")
	added := p.Process("gateway-2")
	wait.Within(ctx, t, "the client's requests at the new gateway", func() (bool, error) {
		awaitRounds()
		return testkit.ProcessMetric(t, added, "chancery_gateway_received_bytes_total") > 3000 || t.Failed(), nil
	})

	cluster := " -b " + p.Bootstrap[0] + " " + operator
	says("quotas set --user @acme/admin producer_byte_rate=10MiB"+cluster, "each of the 2 gateways, so the total is 20MiB/s")
	awaitRounds()
	says("quotas status"+cluster, "20MiB/s")

	says("playground remove gateway-1"+data, "gateway-1 is removed")
	awaitRounds()
}
