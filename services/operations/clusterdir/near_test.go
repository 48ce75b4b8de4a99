package clusterdir

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// backendOf returns the lines of one of HAProxy's backends, without the servers' addresses and checks.
func (f folder) backendOf(name string) string {
	_, rest, _ := strings.Cut(string(f.files["haproxy.cfg"]), "\nbackend "+name+"\n")
	lines, _, _ := strings.Cut(rest, "\n\n")
	return strings.Join(strings.Fields(strings.NewReplacer("server ", "", " no-check track kafka/", "/").Replace(lines)), " ")
}

func TestABrokersPortLeadsToTheGatewayBesideItsNode(t *testing.T) {
	f := newFolder(t) // m1 and m2 share a zone.
	f.want(string(f.files["haproxy.cfg"]), `(?s)use_backend nobody.*
  use_backend beside-m2 if \{ dst_port 9302 9402 \} \{ nbsrv\(only-m2\) gt 0 \}
  use_backend zone-1 if \{ dst_port 9302 9402 \} \{ nbsrv\(zone-1\) gt 0 \}
  use_backend beside-m3 if \{ dst_port 9303 9403 \} \{ nbsrv\(only-m3\) gt 0 \}
  use_backend beside-m4 `)
	f.want(f.backendOf("beside-m2"), "^balance first m2 m2/m2 m1 m1/m1$")
	f.want(f.backendOf("beside-m3"), "^balance first m3 m3/m3 m4 m4/m4$")
	f.want(f.backendOf("zone-1"), "^m1 m1/m1 m2 m2/m2$")

	f.edit("machines:\n", "machines:\n  - {host: m5, zone: b, services: [gateway]}\n  - {host: m6, zone: b, services: [storaged]}\n")
	f.run(plan.Request{})
	f.want(f.backendOf("beside-m3"), "^m3 m3 weight 4/m3 m5 m5/m5$")
	f.want(f.backendOf("zone-2"), "^m5 m5/m5 m3 m3/m3$")
	if config := string(f.files["haproxy.cfg"]); strings.Contains(config, "dst_port 9305") {
		t.Errorf("a node without a gateway has a rule, so it does not get all gateways:\n%s", config)
	}
}
