//go:build links && linux

package reachability_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// maxOutage is how long a client may go without being served.
const maxOutage = 20 * time.Second

// side selects the hosts at one end of a cut.
type side func(c *bridgedHosts) []*host

func nth(service string, i int) side {
	return func(c *bridgedHosts) []*host { return c.all(service)[i : i+1] }
}

func every(services ...string) side {
	return func(c *bridgedHosts) (hosts []*host) {
		for _, s := range services {
			hosts = append(hosts, c.all(s)...)
		}
		return hosts
	}
}

func activeController(c *bridgedHosts) (active []*host) {
	wait.For(c.t, "one active controller", func() bool {
		active = slices.DeleteFunc(c.all("controllerd"), func(h *host) bool {
			metrics, _ := get(c.t.Context(), h, "/metrics") // A controller that does not answer is not active.
			return !strings.Contains(metrics, "\nchancery_controller_active_controller_count 1")
		})
		return len(active) == 1
	})
	return active
}

func standbyController(c *bridgedHosts) []*host {
	active := activeController(c)[0]
	return slices.DeleteFunc(c.all("controllerd"), func(h *host) bool { return h == active })[:1]
}

// cut is a fault between two sides.
type cut struct {
	name string
	a, b side
	// finding is the check that diagnose must report, if any.
	finding string
	// short ones also run with -short, in one direction.
	short, tiered bool
	// balanced ones run only behind one address.
	balanced bool
}

func cuts() []cut {
	gateway := nth("gateway", 0)
	node := nth("storaged", 0)
	coordinator := nth("coordinatord", 0)
	tiering := nth("tiering", 0)
	members := every("gateway", "storaged", "coordinatord")
	backends := every("controllerd", "storaged", "coordinatord")
	client := func(c *bridgedHosts) []*host { return []*host{{name: "the clients", ip: c.subnet + "1"}} }
	return []cut{
		{name: "gateway-node", a: gateway, b: node, finding: "link-down", short: true},
		{name: "node-node", a: node, b: nth("storaged", 1), finding: "link-down"},
		{name: "coordinator-node", a: coordinator, b: node, finding: "link-down", short: true},
		{name: "gateway-coordinator", a: gateway, b: coordinator, finding: "link-down"},
		{name: "coordinator-coordinator", a: coordinator, b: nth("coordinatord", 1), finding: "link-down"},
		{name: "gateway-tiering", a: gateway, b: tiering, finding: "link-down", tiered: true},
		{name: "tiering-node", a: tiering, b: node, finding: "link-down", tiered: true},
		{name: "gateway-controller", a: gateway, b: activeController, finding: "link-down"},
		{name: "node-controller", a: node, b: activeController, finding: "link-down"},
		{name: "coordinator-controller", a: coordinator, b: activeController, finding: "link-down"},
		{name: "tiering-controller", a: tiering, b: activeController, finding: "link-down", tiered: true},
		{name: "gateway-standby", a: gateway, b: standbyController},
		{name: "node-standby", a: node, b: standbyController},
		{name: "controller-standby", a: activeController, b: standbyController},

		{name: "node-all-members", a: node, b: members, finding: "link-down", short: true},
		{name: "node-all-gateways", a: node, b: every("gateway"), finding: "link-down"},
		{name: "node-all-followers", a: node, b: every("storaged"), finding: "link-down"},
		{name: "node-all-controllers", a: node, b: every("controllerd"), finding: "under-replicated"},
		{name: "coordinator-all-nodes", a: coordinator, b: every("storaged"), finding: "link-down"},
		{name: "coordinator-all-gateways", a: coordinator, b: every("gateway"), finding: "link-down"},
		{name: "coordinator-all-controllers", a: coordinator, b: every("controllerd"), finding: "service-missing"},
		{name: "gateway-all-controllers", a: gateway, b: every("controllerd"), finding: "service-missing"},
		{name: "gateway-whole-cluster", a: gateway, b: backends, finding: "service-missing", short: true},
		{name: "controller-all-members", a: activeController, b: members},
		{name: "controller-all-peers", a: activeController, b: every("controllerd")},
		{name: "gateway-host-vanishes", a: gateway, b: func(c *bridgedHosts) []*host { return append(backends(c), client(c)...) },
			finding: "service-missing", balanced: true},
	}
}

// TestLinks cuts each pair of roles, and some processes from whole services. It drops the packets of one direction behind one address,
// those of the other with gateways reached directly, and then those of both.
func TestLinks(t *testing.T) {
	number := 0
	for i, fault := range cuts() {
		for j, direction := range []string{"forth", "back", "both"} {
			if testing.Short() && (!fault.short || j != 2-i%3) || fault.balanced && direction != "forth" {
				continue
			}
			number++
			number := number
			oneAddress := direction == "forth" || direction == "both" && i%2 == 0
			t.Run(fault.name+"/"+direction, func(t *testing.T) {
				slots.Parallel(t)
				fault.run(startCluster(t, number, oneAddress, fault.tiered), direction)
			})
		}
	}
}

func (fault cut) run(c *bridgedHosts, direction string) {
	t := c.t
	work := startClients(t, c.bootstrap, fault.tiered)
	var mends []func()
	as := fault.a(c)
	bs := fault.b(c)
	for _, b := range slices.DeleteFunc(slices.Clone(bs), func(b *host) bool { return b == as[0] }) {
		if direction != "back" {
			mends = append(mends, c.drop(as[0], b))
		}
		if direction != "forth" {
			mends = append(mends, c.drop(b, as[0]))
		}
	}
	// A cure that comes late can do harm too, so the cut lasts until every timeout has had its turn.
	work.awaitServed(time.Now().Add(maxOutage))
	fault.checkTruth(c, as[0], bs[len(bs)-1])
	for _, mend := range mends {
		mend()
	}
	c.awaitWhole(kadm.NewClient(work.dial("admin")))
	work.awaitServed(time.Now())
	client, outage := work.longestOutage()
	t.Logf("longest outage: %s, of %s", outage, client)
	if outage > maxOutage {
		t.Errorf("%s was not served for %s, want at most %s", client, outage, maxOutage)
	}
	work.finish()
}

// checkTruth checks what diagnose and both ends say during the cut.
func (fault cut) checkTruth(c *bridgedHosts, a, b *host) {
	findings, text := c.diagnose()
	if fault.finding != "" && !slices.Contains(findings, fault.finding) {
		c.t.Errorf("diagnose reports %v, want %s among them:\n%s", findings, fault.finding, text)
	}
	// These would blame a process that is well.
	for _, wrong := range []string{"no-controller", "no-coordinator", "offline", "node-unreachable"} {
		if slices.Contains(findings, wrong) {
			c.t.Errorf("diagnose reports %s:\n%s", wrong, text)
		}
	}
	if fault.finding != "link-down" {
		return
	}
	forth := a.name + " cannot reach " + b.name
	back := b.name + " cannot reach " + a.name
	// The namespaces share one host name, so diagnose calls a gateway "host/id".
	machine, _ := os.Hostname()
	said := map[string]string{"diagnose": strings.ReplaceAll(text, "gateway "+machine+"/", "gateway ")}
	for _, h := range []*host{a, b} {
		said["/readyz of "+h.name], _ = get(c.t.Context(), h, "/readyz") // A gateway that has withdrawn is not ready.
		said["the log of "+h.name] = c.log(h)
		if metrics, err := get(c.t.Context(), h, "/metrics"); !strings.Contains(metrics, "chancery_link_down{") {
			c.t.Errorf("%s has no series of chancery_link_down: %v", h.name, err)
		}
	}
	for who, text := range said {
		if !strings.Contains(text, forth) && !strings.Contains(text, back) {
			c.t.Errorf("%s says neither %q nor %q:\n%.2000s", who, forth, back, text)
		}
	}
}

// diagnose returns the checks that `chancery diagnose` reports as problems, and its whole output.
func (c *bridgedHosts) diagnose() (checks []string, text string) {
	out, err := command(nil, testkit.Binary(c.t), "diagnose", "-o", "json", "-b", c.bootstrap[len(c.bootstrap)-1]).Output()
	var diagnosis struct {
		Findings []struct{ Severity, Check string }
	}
	if jsonErr := json.Unmarshal(out, &diagnosis); jsonErr != nil {
		c.t.Errorf("diagnose: %v, %v:\n%s", err, jsonErr, out)
	}
	for _, f := range diagnosis.Findings {
		if f.Severity != "info" {
			checks = append(checks, f.Check)
		}
	}
	return checks, string(out)
}

// awaitWhole waits until no process has a complaint, all replicas are in sync, and each coordinator has shards.
func (c *bridgedHosts) awaitWhole(admin *kadm.Client) {
	wait.Until(c.t, "the cluster to be whole again", func() error {
		for _, h := range c.hosts {
			if text, err := get(c.t.Context(), h, "/readyz/replicas"); err != nil {
				return fmt.Errorf("%s: %s: %w", h.name, text, err)
			}
			if text, _ := get(c.t.Context(), h, "/readyz"); text != "ok\n" {
				return fmt.Errorf("%s: %s", h.name, text)
			}
		}
		for _, h := range c.all("coordinatord") {
			if metrics, _ := get(c.t.Context(), h, "/metrics"); strings.Contains(metrics, `chancery_coordinator_shards{state="serving"} 0`) {
				return fmt.Errorf("%s has no shards", h.name)
			}
		}
		_, err := admin.ListTopics(c.t.Context())
		return err
	})
}
