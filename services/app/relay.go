package app

import (
	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged"
)

// hasZone reports whether records of this process can cross zones.
func (p *parts) hasZone() bool { return !p.inOneProcess() && configdef.BrokerRack.Of(p.node) != "" }

func (p *parts) gatewayRelay() gateway.Relay {
	if !p.hasZone() {
		return nil
	}
	return p.relay
}

func (p *parts) storageRelay() storaged.Relay {
	if !p.hasZone() {
		return nil
	}
	return p.relay
}
