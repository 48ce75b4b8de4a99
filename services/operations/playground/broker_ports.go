package playground

import (
	"fmt"
	"strings"
)

// spareBrokerPorts is how many storage nodes can be added before one gets no port of its own.
const spareBrokerPorts = 5

// listenersPerGateway counts a gateway's Kafka listeners.
func (c Config) listenersPerGateway() int {
	n := 1
	for _, hasListener := range []bool{c.Secure, c.Zones > 0, c.Tenants} {
		if hasListener {
			n++
		}
	}
	return n
}

// brokerPortsPerListener is the length of each range in broker.ports. It is 0 if the user has taken over the listeners or their ports.
func (c Config) brokerPortsPerListener() int {
	for _, key := range []string{"listeners", "node.ports", brokerPortsKey, "broker.host.prefixes"} {
		if _, isSet := c.Overrides[key]; isSet {
			return 0
		}
	}
	return c.Storage + spareBrokerPorts
}

// reserveBrokerPorts sets aside a range for each listener of a gateway.
func (l *layout) reserveBrokerPorts(gateway *processPlan) {
	gateway.firstBrokerPort = l.BasePort + l.usedPorts
	l.usedPorts += l.listenersPerGateway() * l.brokerPortsPerListener()
}

// addBrokerPorts divides the reserved ports among a gateway's listeners, once it has all of them.
func addBrokerPorts(c Config, p *processPlan) {
	length := c.brokerPortsPerListener()
	if p.service != serviceGateway || length == 0 {
		return
	}
	var ranges []string
	for i, listener := range strings.Split(p.properties["listeners"], ",") {
		name, _, _ := strings.Cut(listener, "://")
		first := p.firstBrokerPort + i*length
		ranges = append(ranges, fmt.Sprintf("%s:%d-%d", name, first, first+length-1))
	}
	p.properties[brokerPortsKey] = strings.Join(ranges, ",")
}
