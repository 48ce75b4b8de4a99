package playground

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/base/lists"
)

func (r *running) storage(t *testing.T) string {
	t.Helper()
	processes, err := Status(t.Context(), r.dir)
	if err != nil {
		t.Fatal(err)
	}
	var nodes []string
	for _, p := range processes {
		if p.Service == serviceStorage {
			nodes = append(nodes, p.Name+" "+p.Zone+" "+string(p.State))
		}
	}
	return strings.Join(nodes, ", ")
}

func (r *running) down(t *testing.T) {
	t.Helper()
	if err := Down(t.Context(), r.dir); err != nil {
		t.Fatal(err)
	}
	if err := <-r.ended; err != nil {
		t.Fatal(err)
	}
}

func TestStorageNodesComeAndGo(t *testing.T) {
	c := smallCluster(t.TempDir(), 0)
	c.Zones = 3
	c.BasePort = freeRun(t, c.Ports()+3*PortsPerAddedNode)
	r := start(t, c)
	for _, zone := range []string{"", "b"} {
		if _, err := AddStorage(t.Context(), c.Dir, Place{Zone: zone}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := AddStorage(t.Context(), c.Dir, Place{Zone: "x"}); err == nil || !strings.Contains(err.Error(), "a, b, c") {
		t.Errorf("an unknown zone: got %v, want an error that lists the zones", err)
	}

	// The programs true and false stand for a drain that succeeds and one that fails.
	if err := Remove(t.Context(), c.Dir, "storage-1", "false", io.Discard); err == nil {
		t.Error("a node that could not be drained was removed")
	}
	if err := Remove(t.Context(), c.Dir, "controller-1", "true", io.Discard); err == nil {
		t.Error("a controller was removed")
	}
	for _, name := range []string{"storage-2", "storage-4"} {
		if err := Remove(t.Context(), c.Dir, name, "true", io.Discard); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(c.Dir, name)); err == nil {
			t.Errorf("the directory of %s is left", name)
		}
	}
	if _, err := AddStorage(t.Context(), c.Dir, Place{}); err != nil {
		t.Fatal(err)
	}
	const want = "storage-1 a running, storage-3 c running, storage-5 b running"
	if got := r.storage(t); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	r.down(t)

	r = start(t, c)
	if got := r.storage(t); got != want {
		t.Errorf("after a restart: got %s, want %s", got, want)
	}
	r.down(t)
}

func TestProcessesKeepTheirPortsWhileGatewaysComeAndGo(t *testing.T) {
	c := smallCluster(t.TempDir(), 1000)
	c.Gateways = 2
	c.Zones = 3
	c.Tenants = true
	var r resized
	owners := map[string]string{}
	check := func(wantGateways string) {
		t.Helper()
		var gateways []string
		for _, p := range plan(c, r) {
			for purpose, address := range p.addresses {
				if owner, taken := owners[address]; taken && owner != p.name+" "+purpose {
					t.Errorf("%s has got %s, which was that of %s", p.name, address, owner)
				}
				owners[address] = p.name + " " + purpose
			}
			if p.service == serviceGateway {
				gateways = append(gateways, p.name+":"+p.properties[consoleKey])
			}
		}
		if got := strings.Join(gateways, " "); got != wantGateways {
			t.Errorf("got the gateways and consoles %s, want %s", got, wantGateways)
		}
	}
	add := func(gateway bool) {
		r.Added = append(r.Added, addedProcess{ID: r.nextID(c, gateway), Place: Place{Zone: "a"}, Gateway: gateway})
	}
	check("gateway-1:auto gateway-2:")
	add(true)
	add(false)
	check("gateway-1:auto gateway-2: gateway-3:")
	r.RemovedGateways = []int{1, 3}
	r.Removed = []int{1}
	add(true)
	check("gateway-2:auto gateway-4:")
}

func TestOnlyOneGatewayGetsAFrontEndsPort(t *testing.T) {
	for _, key := range []string{consoleKey, registryKey} {
		for value, want := range map[string]int{"http://127.0.0.1:8080": 1, "http://[::1]:0, https://[::1]:8443": 1, "http://[::1]:0": 2} {
			c := smallCluster(t.TempDir(), 1000)
			c.Gateways = 2
			c.Overrides = map[string]string{key: value}
			got := lists.Filter(plan(c, resized{}), func(p processPlan) bool { return p.service == serviceGateway && p.properties[key] == value })
			if len(got) != want || got[0].name != "gateway-1" {
				t.Errorf("%s=%s: %d gateways have it, want the first %d", key, value, len(got), want)
			}
		}
	}
}

func TestAddedProcessesStayInTheirPool(t *testing.T) {
	c := smallCluster(t.TempDir(), 0)
	c.Zones = 3
	c.BasePort = freeRun(t, c.Ports()+PortsPerAddedNode+c.PortsPerGateway())
	r := start(t, c)
	if _, err := AddStorage(t.Context(), c.Dir, Place{Pool: "Gold"}); err == nil || !strings.Contains(err.Error(), "--pool Gold") {
		t.Errorf("a wrong name: got %v, want a refusal", err)
	}
	node, err := AddStorage(t.Context(), c.Dir, Place{Pool: "gold"})
	if err != nil || node.Pool != "gold" || node.Zone != "a" {
		t.Fatalf("got %+v and %v, want the first node of gold, in zone a", node, err)
	}
	gateway, err := AddGateway(t.Context(), c.Dir, Place{Pool: "gold"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if state, _ := readState(c.Dir); len(state.Bootstrap) != c.Gateways {
		t.Errorf("got the bootstrap addresses %v, want only those of the default pool", state.Bootstrap)
	}
	r.down(t)

	c.Storage++ // The added node becomes part of the shape.
	added, err := readResized(c.Dir)
	if err != nil {
		t.Fatal(err)
	}
	got := lists.Pick(plan(c, added), func(p processPlan) (string, bool) { return p.name, p.properties["node.pool"] == "gold" })
	if want := node.Name + " " + gateway.Name; strings.Join(got, " ") != want {
		t.Errorf("at the next start gold has %v, want %s", got, want)
	}
}
