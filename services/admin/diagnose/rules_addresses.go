package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// checkDialed finds advertised addresses that do not lead to the cluster, although the bootstrap address does. A gateway that has just
// died explains that by itself.
func checkDialed(f *facts, c *findings) {
	failed := lists.Filter(f.dialed, func(d dialed) bool { return d.err != nil })
	if slices.ContainsFunc(f.services, func(s report.Service) bool { return s.Kind == gatewayKind && s.Fenced }) {
		return
	}
	severity := Warning
	if len(failed) == len(f.dialed) {
		severity = Critical
	}
	for _, d := range failed {
		c.add(Finding{
			Severity: severity, Check: "address-unreachable", Summary: "without an answer at the advertised address",
			Cause: "A load balancer, a firewall, DNS or the certificate lacks the port or the name, or the gateway there has just died or hangs.",
			Next:  "Open all of broker.ports for clients, or add the brokers' host names. Check advertised.listeners too.",
		}, "broker", "node %d at %s: %s", d.node.ID, plain(d.node.Address), plain(d.err.Error()))
	}
}

// checkOwnAddresses finds a gateway that advertises itself, beside others that share an address and so have a load balancer.
func checkOwnAddresses(f *facts, c *findings) {
	if f.narrowed() {
		return
	}
	seen := map[[2]string]bool{}
	balancers := map[string]string{}
	for _, p := range f.running(gatewayKind) {
		for _, l := range p.Listeners {
			key := [2]string{l.Name, l.Address}
			if seen[key] && !l.IsOwn && p.Described {
				balancers[l.Name] = l.Address
			}
			seen[key] = true
		}
	}
	for _, p := range f.running(gatewayKind) {
		for _, l := range p.Listeners {
			if l.IsOwn && balancers[l.Name] != "" && balancers[l.Name] != l.Address {
				c.add(Finding{
					Severity: Warning, Check: "bypasses-balancer", Summary: "A gateway sends clients past the load balancer",
					Cause: "All gateways send some of their clients to its own address. Those that can reach only the load balancer lose partitions.",
					Next:  "Give it the advertised.listeners of the others, and add it to the load balancer.",
				}, "", "%s advertises %s on listener %s, and others %s", processText(p), plain(l.Address), plain(l.Name), plain(balancers[l.Name]))
			}
		}
	}
}

// checkAddresses finds storage nodes that share a listener's address, where that is not intended or a client can tell. They work all
// the same, so it is no more than Info. Every gateway reports the same nodes, and a client has connections to several.
func checkAddresses(f *facts, c *findings) {
	var listeners []string
	clients := map[report.AddressEffect][]string{}
	for _, shared := range f.addresses {
		if shared.WantsOwn || f.Production {
			nodes := lists.Map(shared.Nodes, func(id int32) string { return fmt.Sprint("node ", id) })
			listeners = append(listeners, shared.Listener+": "+strings.Join(nodes, ", "))
		}
		for _, client := range shared.Clients {
			software := cmp.Or(strings.TrimSpace(client.SoftwareName+" "+client.SoftwareVersion), "unnamed software")
			text := fmt.Sprintf("%q (%s) from %s on listener %s", client.ClientID, plain(software), client.Host, shared.Listener)
			clients[client.Effect] = append(clients[client.Effect], text)
		}
	}
	for _, text := range lists.Distinct(listeners) {
		c.add(Finding{
			Severity: Info, Check: "node-without-address", Summary: "with storage nodes that have no address of their own",
			Cause: "The range in broker.ports is missing or too short, node.ports does not name them, or the gateways' settings differ.",
			Next:  "Give all gateways the same broker.ports, with a port for each storage node.",
		}, "listener", "%s", text)
	}
	affected := func(effect report.AddressEffect, summary, cause string) {
		for _, text := range lists.Distinct(clients[effect]) {
			c.add(Finding{
				Severity: Info, Check: "shared-address", Summary: summary, Cause: cause,
				Next: "Give each storage node an address of its own with broker.ports, or gateway.brokerPorts.enabled in the chart.",
			}, "client", "%s", text)
		}
	}
	affected(report.FewerBrokers, "shown fewer brokers than there are",
		"Storage nodes share an address, and this software would confuse them. Records flow, but tools misjudge leaders and replicas.")
	affected(report.MergedAnswers, "given the same groups, transactions or log directories by every broker",
		"Storage nodes share an address, and this software does not say which one it means. A monitor counts everything several times.")
}
