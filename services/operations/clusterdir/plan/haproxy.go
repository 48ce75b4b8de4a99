package plan

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

const haproxyDefaults = `global
  user haproxy
  group haproxy
  log /dev/log daemon
  # Without maxconn, HAProxy admits as many connections as its limit of open files allows.

defaults
  mode tcp
  log global
  option tcplog
  option dontlognull
  balance leastconn
  option redispatch 1
  timeout connect 10s
  timeout client 1h
  timeout server 1h
  option httpchk GET /readyz?stopping=404
  http-check disable-on-404
  default-server check port %d inter 2s rise 1 fall 3 on-marked-down shutdown-sessions
  # A name that does not resolve must not keep HAProxy from starting.
  default-server init-addr libc,none
`

// haproxy returns the file of a pool's load balancer. A server without a port gets each connection on the port that the client has dialed.
// The gateways on the hosts in pending get the line that they had before a change of the PROXY protocol.
func (s *state) haproxy(e entrance, pending []string) []byte {
	bind := bracketed(ifLoopback(e.Address))
	if bind == "" && s.Cluster.usesIPv6(e) {
		bind = "[::]" // Linux accepts IPv4 there too. A host without IPv6 could not bind it.
	}
	kafka := eachListener(func(l listener) string {
		return fmt.Sprintf("%s:%d,%s:%s", bind, l.port, bind, l.brokerPorts(s.BrokerPorts))
	})
	https := eachListener(func(l listener) string { return fmt.Sprintf("%s:%d,%s:%d", bind, l.consolePort, bind, l.registryPort) })
	text := fmt.Appendf([]byte(generatedHeader), haproxyDefaults, gatewayAdminPort)
	// The consoles and the registries get the header too, or an ACL for a host would not hold there.
	hosts := s.Cluster.hostsIn(e.pool, gateway)
	server := func(host string) string {
		return serverLine(host, s.usesProxyProtocol(host) != slices.Contains(pending, host))
	}
	// Each gateway is checked once for all backends of Kafka's ports.
	tracking := func(host, options string) string {
		return strings.TrimSuffix(server(host), "\n") + options + " no-check track kafka/" + host + "\n"
	}
	servers := strings.Join(lists.Map(hosts, server), "")
	text = fmt.Appendf(text, "\nlisten kafka\n  bind %s\n%s", kafka, servers)
	rules, backends := s.nearRoutes(e, tracking)
	rest := fmt.Sprintf("%s%s  bind %s\n%s%s", rules, consolesSection, https, servers, backends)
	for _, host := range hosts {
		rest += "\nbackend only-" + host + "\n" + tracking(host, "")
	}
	if ifLoopback(e.Address) != "" { // It listens on no other address.
		return append(text, rest...)
	}
	return append(text, routesTo(hosts, crc32.ChecksumIEEE([]byte(string(text)+rest)))+rest+"\nbackend nobody\n"...)
}

// routeNetwork is a part of the loopback network, so only HAProxy's own host can dial it.
const routeNetwork = "127.128.0.0/9"

// routesTo gives each gateway an address in routeNetwork, by which a deployment sees that this gateway answers through HAProxy. The addresses
// depend on the rest of the file, so a process that has failed to reload does not know them.
func routesTo(hosts []string, checksum uint32) string {
	routes := "  # With these, 'chancery deploy' tries each gateway from this host.\n"
	address := netip.AddrFrom4([4]byte{127, 128 + byte(checksum>>8%127), byte(checksum % 256), 0})
	for _, host := range hosts {
		address = address.Next()
		routes += fmt.Sprintf("  use_backend only-%s if { dst %s }\n", host, address)
	}
	return routes + "  use_backend nobody if { dst " + routeNetwork + " }\n"
}

var route = regexp.MustCompile(`use_backend only-(\S+) if \{ dst (\S+) \}`)

// routesIn returns those addresses by the gateways' hosts.
func routesIn(config string) map[string]string {
	return lists.Index(route.FindAllStringSubmatch(config, -1), func(match []string) (string, string) { return match[1], match[2] })
}

const consolesSection = "\nlisten consoles-and-registries\n"

func serverLine(host string, sendsHeader bool) string {
	line := "  server " + host + " " + bracketed(host)
	if sendsHeader {
		line += " send-proxy-v2"
	}
	return line + "\n"
}

func (s *state) usesProxyProtocol(host string) bool {
	return s.Settings[Process{Host: host, Service: gateway}.File()][proxySourcesKey] != ""
}

func (c Cluster) usesIPv6(e entrance) bool {
	hasIPv6 := func(m Machine) bool { return m.Pool == e.pool && strings.Contains(m.Host, ":") }
	return strings.Contains(e.Address, ":") || slices.ContainsFunc(c.Machines, hasIPv6)
}

const proxySourcesKey = "proxy.protocol.sources"
