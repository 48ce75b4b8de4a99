package rules

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file keeps two things about the gateways' addresses in the metadata, so that all gateways agree on them.
//
// With broker.ports, a gateway listens on a range of ports, and each port stands for one storage node. The controller gives each node its
// index in that range. It also records which addresses clients are sent to, and for a while which of them have gone, since a client may
// still know those.

// goneAddressTime is how long an address stays on record after it has lost its last gateway. It covers a gateway's orderly stop, and
// the timeouts after which clients give up on a host that has vanished.
const goneAddressTime = 5 * time.Minute

// addressing says when DecideAddresses has work.
type addressing struct {
	membersChanged bool
	// forgetAt is when the addresses that have gone are removed; zero if there are none.
	forgetAt time.Time
	// lastMove is the newest metadata.MovedAt that forgetAt allows for.
	lastMove int64
}

// AddressesAreDue reports whether DecideAddresses may have work.
func (m *Manager) AddressesAreDue(now time.Time) bool {
	return m.addressing.membersChanged || m.addressing.mayForget(now)
}

func (a addressing) mayForget(now time.Time) bool {
	return !a.forgetAt.IsZero() && !now.Before(a.forgetAt)
}

// DecideAddresses gives storage nodes their ports, and notes which addresses of gateways have gone.
func (m *Manager) DecideAddresses() Decision {
	m.addressing.membersChanged = false
	return Decision{Records: append(m.assignPorts(), m.noteAddresses()...), Atomic: true}
}

// assignPorts gives a port index to each node that has none within the gateways' ranges. A node never loses one that a gateway serves.
//
// The first choice is the id modulo the length of the range, which whoever publishes the ports can compute too.
func (m *Manager) assignPorts() (records []metarecord.Record) {
	shortest, longest := m.portRanges()
	if longest == 0 {
		return nil
	}
	owners := metadata.PortOwners(m.image)
	isFree := func(index int32) bool {
		owner, given := owners[index]
		return !given || m.image.Broker(owner) == nil
	}
	give := func(node, index int32) {
		if former, given := owners[index]; given {
			records = append(records, metadata.PortIndexRecord(former, nil))
		}
		owners[index] = node
		records = append(records, metadata.PortIndexRecord(node, &index))
	}
	var displaced []int32
	for _, b := range m.image.Brokers() {
		switch index, has := metadata.PortIndex(m.image, b.ID); {
		case has && index < longest:
		case b.ID >= 0 && isFree(b.ID%shortest):
			give(b.ID, b.ID%shortest)
		default:
			displaced = append(displaced, b.ID)
		}
	}
	for index := int32(0); index < longest && len(displaced) > 0; index++ {
		if isFree(index) {
			give(displaced[0], index)
			displaced = displaced[1:]
		}
	}
	if len(displaced) > 0 {
		m.logger.Warn("storage nodes have no port of their own; lengthen the gateways' broker.ports", "nodes", displaced, "ports", longest)
	}
	return records
}

// portRanges returns the lengths of the shortest and the longest range of the registered gateways. The longest is 0 without any.
func (m *Manager) portRanges() (shortest, longest int32) {
	shortest = math.MaxInt32
	for _, gateway := range m.image.Services(metadata.Gateway) {
		for _, name := range gateway.ListenerNames() {
			if l, _ := gateway.Listener(name); l.Ports.Length > 0 {
				shortest = min(shortest, l.Ports.Length)
				longest = max(longest, l.Ports.Length)
			}
		}
	}
	return shortest, longest
}

// noteAddresses brings metadata.ListenerAddresses up to date. An address has the value 0 while a gateway serves it, then the offset at
// which it lost its last gateway, and is removed after goneAddressTime. Listeners that no gateway serves are left out: nobody could tell
// their clients, and a gateway that restarts alone has not gone.
func (m *Manager) noteAddresses() (records []metarecord.Record) {
	forget := m.addressing.mayForget(m.now)
	if forget {
		m.addressing.forgetAt = time.Time{}
	}
	byClient := servedAddresses(m.image)
	inOrder := func(a, b metadata.Client) int {
		return cmp.Or(cmp.Compare(a.Listener, b.Listener), cmp.Compare(a.Pool, b.Pool))
	}
	for _, client := range slices.SortedFunc(maps.Keys(byClient), inOrder) {
		served := byClient[client]
		stored := metadata.ListenerAddresses(m.image, client)
		for _, address := range slices.Sorted(maps.Keys(served)) {
			if goneAt, known := stored[address]; !known || goneAt != 0 {
				records = append(records, metadata.ListenerAddressRecord(client, address, new(int64)))
			}
		}
		for _, address := range slices.Sorted(maps.Keys(stored)) {
			switch {
			case served[address]:
			case stored[address] == 0:
				records = append(records, metadata.ListenerAddressRecord(client, address, new(m.next)))
				m.addressing.forgetAt = m.now.Add(goneAddressTime)
			case forget:
				records = append(records, metadata.ListenerAddressRecord(client, address, nil))
			case m.addressing.forgetAt.IsZero(): // An earlier controller has noted it.
				m.addressing.forgetAt = m.now.Add(goneAddressTime)
			}
		}
	}
	return append(records, m.forgetMoves(forget)...)
}

// forgetMoves keeps a tenant's change of its gateway.pool on record for as long as an address that has gone.
func (m *Manager) forgetMoves(forget bool) (records []metarecord.Record) {
	known := m.addressing.lastMove
	m.addressing.lastMove = 0
	for _, prefix := range metadata.MovedTenants(m.image) {
		at := metadata.MovedAt(m.image, prefix)
		if at > known {
			m.addressing.forgetAt = m.now.Add(goneAddressTime)
		} else if forget {
			records = append(records, metadata.MovedRecord(prefix, nil))
			continue
		}
		m.addressing.lastMove = max(m.addressing.lastMove, at)
	}
	return records
}

// servedAddresses returns the addresses to which each kind of client is sent. The first port stands for a range, and the prefix
// for the host names.
func servedAddresses(image metadata.Reader) map[metadata.Client]map[string]bool {
	served := map[metadata.Client]map[string]bool{}
	for _, gateway := range image.Services(metadata.Gateway) {
		if !gateway.TakesClients() {
			continue
		}
		for _, name := range gateway.ListenerNames() {
			client := metadata.Client{Listener: name, Pool: gateway.Pool}
			if served[client] == nil {
				served[client] = map[string]bool{}
			}
			add := func(host string, port int32) { served[client][fmt.Sprint(host, ":", port)] = true }
			l, _ := gateway.Listener(name)
			add(l.Host, l.Port)
			add(string(l.HostPrefix)+l.Host, l.Port)
			if l.Ports.Length > 0 {
				add(l.Host, l.Ports.First)
			}
			for _, port := range l.NodePorts {
				add(l.Host, port)
			}
		}
	}
	return served
}
