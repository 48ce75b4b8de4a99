package rehearsal

import (
	"fmt"
	"os/exec"
	"testing"
)

// maxGateways is for how many gateways HAProxy looks. It uses those that are ready.
const maxGateways = 4

const haproxyHost = "haproxy"

const haproxyDefaults = `global
  maxconn 1000
  nbthread 1
  tune.bufsize 131072
defaults
  mode tcp
  balance leastconn
  option redispatch 1
  timeout connect 10s
  timeout check 10s
  timeout client 1h
  timeout server 1h
frontend health
  mode http
  bind %s
  monitor-uri /
  monitor fail if { nbsrv(gateways) lt 1 }
backend gateways
  option httpchk GET /readyz
`

// front returns the address at which HAProxy serves a port of the gateways.
func (c *kubernetes) front(t testing.TB, port string) string { return c.address(t, haproxyHost, port) }

func (c *kubernetes) entrance(t testing.TB, port, registryPort string) *entrance {
	return &entrance{machine: c.machine, bootstrap: c.front(t, port), registry: c.front(t, registryPort), caFile: c.secret("ca.pem")}
}

func (c *kubernetes) startHAProxy(t testing.TB) {
	config := fmt.Sprintf(haproxyDefaults, c.front(t, adminPort))
	for index := range maxGateways {
		name := pod{gateway, index}.String()
		config += fmt.Sprintf("  server %s %s check inter 1s rise 1 fall 2\n", name, c.address(t, name, adminPort))
	}
	for _, port := range []string{operatorPort, tenantPort, registryPort, tenantRegistryPort} {
		config += fmt.Sprintf("listen port-%s\n  bind %s\n", port, c.front(t, port))
		for index := range maxGateways {
			name := pod{gateway, index}.String()
			config += fmt.Sprintf("  server %s %s track gateways/%[1]s\n", name, c.address(t, name, port))
		}
	}
	for _, listener := range []string{"INTERNAL", "EXTERNAL"} {
		first := c.firstBrokerPort(t, haproxyHost, listener)
		config += fmt.Sprintf("listen brokers-%s\n  bind 127.0.0.1:%d-%d\n", listener, first, first+brokerPorts-1)
		for index := range maxGateways {
			name := pod{gateway, index}.String()
			// A signed port is added to the one that the client has dialed.
			config += fmt.Sprintf("  server %s 127.0.0.1:%+d track gateways/%[1]s\n", name, c.firstBrokerPort(t, name, listener)-first)
		}
	}
	c.haproxy = c.start(t, "haproxy", exec.Command("haproxy", "-db", "-f", c.write(t, "haproxy.cfg", config)), nil)
}

func (c *kubernetes) awaitHAProxy(t testing.TB) {
	c.haproxy.awaitHealthy(t, "http://"+c.front(t, adminPort)+"/")
}
