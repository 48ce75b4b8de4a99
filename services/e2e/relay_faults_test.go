package e2e_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

// relayedByDefault returns the properties of a fault test in which every topic is relayed.
func relayedByDefault() map[string]string {
	properties := map[string]string{
		"log.relay.enable": "true", "replica.lag.time.max.ms": "3000", "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
	}
	maps.Copy(properties, quickFencing)
	return properties
}

// faultKinds are the faults of the relay. None of them concerns a leader or a connection of a client.
func (c *relayCluster) faultKinds() []faultKind {
	store := func(script func(op string, r *http.Request) s3.Fault) func(*rounds) {
		return func(r *rounds) {
			c.proxy.Script(script)
			c.awaitSuspended()
			r.l.awaitProgress("the failure of the store")
			c.proxy.Script(nil)
		}
	}
	tiering := func(r *rounds) string { return fmt.Sprintf("tiering-%d", 1+r.random.IntN(3)) }
	return []faultKind{
		{"store hangs", store(func(string, *http.Request) s3.Fault { return s3.Fault{Hang: true} })},
		{"tiering instance paused", func(r *rounds) {
			name := tiering(r)
			c.Pause(name)
			r.l.awaitProgress("the pause of " + name)
			c.Resume(name)
		}},
		{"objects damaged", store(func(op string, _ *http.Request) s3.Fault {
			if op == "get" {
				return s3.Fault{FlipAt: 70}
			}
			return s3.Fault{}
		})},
		{"relay switched off and on", func(r *rounds) {
			for _, value := range []string{"false", "true"} {
				c.switchRelay(r.l.adm, value)
				r.l.awaitProgress("log.relay.enable=" + value)
			}
		}},
		{"objects deleted", store(func(op string, r *http.Request) s3.Fault {
			if op == "get" {
				os.Remove(c.store.File(relayBucket, strings.TrimPrefix(r.URL.Path, "/"+relayBucket+"/")))
			}
			return s3.Fault{}
		})},
		{"tiering instance killed", func(r *rounds) {
			name := tiering(r)
			c.Kill(name)
			r.l.awaitProgress("the kill of " + name)
			c.Restart(name)
		}},
		{"store stopped", store(func(string, *http.Request) s3.Fault { return s3.Fault{ResetBefore: true} })},
	}
}

func (c *relayCluster) switchRelay(adm *kadm.Client, value string) {
	c.t.Helper()
	answers, err := adm.AlterBrokerConfigs(recoveryContext(c.t), []kadm.AlterConfig{{Name: "log.relay.enable", Value: &value}})
	if err != nil || answers[0].Err != nil {
		c.t.Fatalf("set log.relay.enable: %v, %v", answers, err)
	}
}

func (c *relayCluster) awaitSuspended() {
	c.t.Helper()
	wait.Within(recoveryContext(c.t), c.t, "a breaker to open", func() (bool, error) { return c.sum("tiering-", "chancery_tiering_relay_suspended") > 0, nil })
}

// awaitRelaying waits until records go through the store again.
func (c *relayCluster) awaitRelaying() {
	c.t.Helper()
	before := c.resolved()
	wait.Within(recoveryContext(c.t), c.t, "records to be relayed", func() (bool, error) { return c.resolved() > before, nil })
}

// strike runs rounds of faults under the usual load and transactions, and checks what all of them were promised. The seed also
// chooses the version of the transactions.
func (c *relayCluster) strike(r *rounds, kinds []faultKind, options loadOptions) {
	t := c.t
	seed := number(t, "CHANCERY_E2E_SEED", 1)
	r.random = rand.New(rand.NewPCG(uint64(seed), 0))
	r.l = startLoad(t, c.Playground, "relayed", options)
	w := startTransactions(t, c.Playground, append(transactionVersions()[fmt.Sprintf("version %d", 2-seed%2)], kgo.ClientID("transactions,zone=b")))
	count := number(t, "CHANCERY_E2E_ROUNDS", len(kinds))
	if testing.Short() {
		count = 2
	}
	for round := range count {
		kind := kinds[round%len(kinds)]
		if kind.name == "disk full" && r.smallDisk == "" {
			continue
		}
		c.awaitRelaying()
		t.Logf("round %d: %s", round+1, kind.name)
		kind.strike(r)
		awaitInSync(t, r.l.adm, r.l.topic)
	}
	c.awaitRelaying()
	w.awaitProgress("the faults")
	w.finish()
	r.l.finish(c.Bootstrap)
	c.awaitIdentical(r.l.adm, r.l.topic, r.l.topic+"-plain", "ledger", "output")
	t.Logf("%d bytes were stored, %d sent directly because of the store, and %d sent again because of a leader",
		c.offered("stored"), c.offered("store_failed"), c.sum("gateway-", "chancery_gateway_relay_resent_bytes_total"))
}

// TestRelayFaults breaks the relay in every way. Clients must not notice: even producers without idempotence, with several requests
// in flight, have nothing doubled or reordered.
func TestRelayFaults(t *testing.T) {
	t.Parallel()
	properties := relayedByDefault()
	// No storage node fails here, so none may be fenced because the machine is busy.
	properties["broker.session.timeout.ms"] = "9000"
	c := startRelayCluster(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1, Properties: properties})
	// The other faults strike before a reference exists. This node gives up on nearly all that it gets.
	c.Stop("storage-3")
	c.SetProperty(c.Process("storage-3"), "relay.timeout.ms", "1")
	c.Restart("storage-3")
	c.strike(&rounds{t: t, p: c.Playground}, c.faultKinds(), loadOptions{perSecond: 200, zoned: true, plain: true, undisturbed: true, tail: true})
	if c.sum("gateway-", "chancery_gateway_relay_resent_bytes_total") == 0 {
		t.Error("no leader has failed to resolve a reference")
	}
	c.awaitNoObjects()
}

// TestFaultsWithRelay is TestFaults on relayed topics, with the relay's own faults in between, and the other client of S3.
func TestFaultsWithRelay(t *testing.T) {
	if os.Getenv("CHANCERY_E2E_RELAY_FAULTS") == "" {
		t.Skip("run make test-relay-faults")
	}
	t.Parallel()
	properties := relayedByDefault()
	properties["remote.log.storage.manager.class.name"] = "minio"
	c := startRelayCluster(t, testkit.PlaygroundOptions{Properties: properties})
	r := &rounds{t: t, p: c.Playground, network: testkit.Intercept(t, c.Playground)}
	r.mountSmallDisk("storage-3")
	kinds := faultKinds()
	for i, kind := range c.faultKinds() {
		kinds = slices.Insert(kinds, 2*i+1, kind)
	}
	c.strike(r, kinds, loadOptions{perSecond: 200, zoned: true, plain: true, tail: true})
}

// TestUpgradeWithRelay puts a storage node, a tiering instance, a gateway and the controller back to an older release, and forward
// again, while topics are relayed.
func TestUpgradeWithRelay(t *testing.T) { testkit.FromEachRelease(t, upgradeWithRelay) }

func upgradeWithRelay(t *testing.T, released string) {
	c := startRelayCluster(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1})
	o := &operator{c.Playground, t, t.TempDir()}
	c.switchRelay(admin(t, c.Bootstrap), "true")
	l := startLoad(t, c.Playground, "mixed", loadOptions{perSecond: 200, zoned: true, plain: true})
	createTopics(recoveryContext(t), t, l.adm, 1, 3, map[string]*string{"relay.enable": set("true")}, "with-the-config")
	c.awaitRelaying()
	older := []string{"storage-2", "tiering-3", "gateway-1", "controller-1"}
	for _, name := range older {
		for _, key := range []string{"relay.min.object.bytes", "relay.linger.ms", "relay.retention.ms"} {
			c.UnsetProperty(c.Process(name), key)
		}
	}
	for _, build := range []string{released, testkit.Binary(t)} {
		for _, name := range older {
			o.run("gateway-2", "chancery playground roll --gateway-pause 0s --data /tmp/pg --binary "+build+" "+name)
			l.awaitProgress("the change of " + name)
			awaitInSync(t, l.adm, l.topic)
			awaitInSync(t, l.adm, "with-the-config")
		}
		resolved := func() float64 { return processMetric(t, c.Process("storage-1"), "chancery_storage_relay_bytes_total") }
		before := resolved()
		wait.For(t, "the new processes to relay among themselves", func() bool { return resolved() > before })
	}
	l.finish(c.Bootstrap)
	c.awaitIdentical(l.adm, l.topic, l.topic+"-plain")
}
