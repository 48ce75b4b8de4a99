package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

// faultKinds are the faults of the relay. None of them concerns a leader or a connection of a client.
func (c *relayCluster) faultKinds() []faultKind {
	store := func(script func(op string, r *http.Request) s3.Fault) func(*rounds) {
		return func(r *rounds) {
			c.proxy.Script(script)
			c.awaitSuspended()
			r.awaitProgress("the failure of the store")
			c.proxy.Script(nil)
		}
	}
	tiering := func(r *rounds) string { return fmt.Sprintf("tiering-%d", 1+r.random.IntN(3)) }
	return []faultKind{
		{"store hangs", store(func(string, *http.Request) s3.Fault { return s3.Fault{Hang: true} })},
		{"tiering instance paused", func(r *rounds) {
			name := tiering(r)
			c.Pause(name)
			r.awaitProgress("the pause of " + name)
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
				c.switchRelay(r.adm, value)
				r.awaitProgress("log.relay.enable=" + value)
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
			r.awaitProgress("the kill of " + name)
			c.Restart(name)
		}},
		{"store stopped", store(func(string, *http.Request) s3.Fault { return s3.Fault{ResetBefore: true} })},
	}
}

func (c *relayCluster) switchRelay(adm *kadm.Client, value string) {
	c.t.Helper()
	answers, err := adm.AlterBrokerConfigs(testkit.RecoveryContext(c.t), []kadm.AlterConfig{{Name: "log.relay.enable", Value: &value}})
	if err != nil || answers[0].Err != nil {
		c.t.Fatalf("set log.relay.enable: %v, %v", answers, err)
	}
}

func (c *relayCluster) awaitSuspended() {
	c.t.Helper()
	wait.Within(testkit.RecoveryContext(c.t), c.t, "a breaker to open", func() (bool, error) { return c.sum("tiering-", "chancery_tiering_relay_suspended") > 0, nil })
}

// awaitRelaying waits until records go through the store again.
func (c *relayCluster) awaitRelaying() {
	c.t.Helper()
	before := c.resolved()
	wait.Within(testkit.RecoveryContext(c.t), c.t, "records to be relayed", func() (bool, error) { return c.resolved() > before, nil })
}

// TestUpgradeWithRelay puts a storage node, a tiering instance, a gateway and the controller back to an older release, and forward
// again, while topics are relayed.
func TestUpgradeWithRelay(t *testing.T) { testkit.FromEachRelease(t, upgradeWithRelay) }

func upgradeWithRelay(t *testing.T, released string) {
	c := startRelayCluster(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1})
	o := &testkit.Operator{Playground: c.Playground, T: t, WorkDir: t.TempDir()}
	c.switchRelay(testkit.AdminOf(t, c.Bootstrap), "true")
	l := startLoad(t, c.Playground, "mixed", loadOptions{perSecond: 200, zoned: true, plain: true})
	testkit.CreateTopics(testkit.RecoveryContext(t), t, l.adm, 1, 3, map[string]*string{"relay.enable": new("true")}, "with-the-config")
	c.awaitRelaying()
	older := []string{"storage-2", "tiering-3", "gateway-1", "controller-1"}
	for _, build := range []string{released, testkit.Binary(t)} {
		for _, name := range older {
			o.Run("gateway-2", "chancery playground roll --gateway-pause 0s --data /tmp/pg --binary "+build+" "+name)
			l.awaitProgress("the change of " + name)
			testkit.AwaitInSync(t, l.adm, l.topic)
			testkit.AwaitInSync(t, l.adm, "with-the-config")
		}
		resolved := func() float64 {
			return testkit.ProcessMetric(t, c.Process("storage-1"), "chancery_storage_relay_bytes_total")
		}
		before := resolved()
		wait.For(t, "the new processes to relay among themselves", func() bool { return resolved() > before })
	}
	l.finish(c.Bootstrap)
	c.awaitIdentical(l.adm, l.topic, l.topic+"-plain")
}
