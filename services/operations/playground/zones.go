package playground

import (
	"fmt"
	"strings"
)

// maxZones is the number of letters that zones are named with.
const maxZones = 26

// AddressKafkaZone is the key of a gateway's listener whose clients stay in its zone.
const AddressKafkaZone = "kafka-zone"

// Zone returns the name of the zone with the given index: a, b, c and so on.
func Zone(index int) string { return string(rune('a' + index)) }

// zoneOf returns the zone of a service's process with the given number, counted from 1. It is empty without zones.
func (c Config) zoneOf(number int) string {
	if c.Zones == 0 {
		return ""
	}
	return Zone((number - 1) % c.Zones)
}

// addZoneListener gives a gateway a second listener, which is named after its zone. A client is sent only to gateways that have
// a listener of the name that it came in by, so this acts like the zone-aware address of a load balancer.
func addZoneListener(c Config, p *processPlan) {
	address, ok := p.addresses[AddressKafkaZone]
	if !ok {
		return
	}
	name := "ZONE_" + strings.ToUpper(p.zone)
	if c.Secure {
		p.addListener(name, "SASL_SSL", address)
		p.properties[plainAccountsKey(strings.ToLower(name))] = p.properties[plainAccountsKey("sasl_ssl")]
	} else {
		p.addListener(name, "PLAINTEXT", address)
	}
}

// zoneLines say where the clients of each zone connect.
func (s *supervisor) zoneLines() string {
	var lines strings.Builder
	for i := range s.config.Zones {
		var addresses []string
		for _, c := range s.defaultGateways() {
			if address, ok := c.plan.addresses[AddressKafkaZone]; ok && c.plan.zone == Zone(i) {
				addresses = append(addresses, address)
			}
		}
		if len(addresses) > 0 {
			fmt.Fprintf(&lines, "Clients of zone %s connect to %s\n", Zone(i), strings.Join(addresses, ","))
		}
	}
	return lines.String()
}
