package plan

import (
	"fmt"
	"slices"
	"strings"
)

const haproxyDefaults = `global
  user haproxy
  group haproxy

defaults
  mode tcp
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
	kafka := eachListener(func(l listener) string { return fmt.Sprintf("%s:%d,%s:%s", bind, l.port, bind, l.brokerPorts) })
	https := eachListener(func(l listener) string { return fmt.Sprintf("%s:%d,%s:%d", bind, l.consolePort, bind, l.registryPort) })
	text := fmt.Appendf([]byte(generatedHeader), haproxyDefaults, gatewayAdminPort)
	// The consoles and the registries get the header too, or an ACL for a host would not hold there.
	var servers strings.Builder
	for _, host := range s.Cluster.hostsIn(e.pool, gateway) {
		servers.WriteString(serverLine(host, s.usesProxyProtocol(host) != slices.Contains(pending, host)))
	}
	text = fmt.Appendf(text, "\nlisten kafka\n  bind %s\n%s", kafka, &servers)
	return fmt.Appendf(text, "%s  bind %s\n%s", consolesSection, https, &servers)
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
