package gateway

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/server"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Clients see each storage node as a broker, but connect only to gateways. For a gateway to know which broker a connection is meant for,
// the brokers need addresses that differ. There are three ways to get them: node.ports names a port for each node, broker.ports gives a
// range in which the controller assigns each node an index, and broker.host.prefixes gives each node a host name, which clients send with
// TLS.
//
// This file reads those settings, and turns them into the endpoints that the gateway opens and registers.

// maxBrokerPorts bounds a range, each of whose ports is a socket.
const maxBrokerPorts = 1000

// readEndpoints reads the listeners, and adds an endpoint for each port that stands for a storage node.
func (s *settings) readEndpoints() (err error) {
	s.endpoints, err = listener.Endpoints(s.node, api.Broker)
	if err != nil {
		return err
	}
	if len(s.endpoints) == 0 {
		return errors.New("listeners: there is no listener for clients; expected one such as PLAINTEXT://:9092")
	}
	s.listeners = slices.Clone(s.endpoints)
	s.server.Ports = slices.Repeat([]server.Port{{Node: inbound.UnknownNode, Index: server.NoIndex}}, len(s.endpoints))
	if err := s.readNodePorts(); err != nil {
		return err
	}
	if err := s.readBrokerPorts(); err != nil {
		return err
	}
	return s.readHostPrefixes()
}

// addPort adds a copy of a listener's endpoint on another port. s.server.Ports has, at the same index, which node that port stands for.
func (s *settings) addPort(of listener.Endpoint, bind, advertised int32, port server.Port) {
	of.Bind.Port = uint16(bind)
	of.Advertised.Port = uint16(advertised)
	s.endpoints = append(s.endpoints, of)
	s.server.Ports = append(s.server.Ports, port)
}

func (s *settings) readNodePorts() error {
	for _, text := range configdef.NodePorts.Of(s.node) {
		id, port, ok := strings.Cut(text, ":")
		n, err1 := strconv.ParseInt(id, 10, 32)
		p, err2 := strconv.ParseUint(port, 10, 16)
		if !ok || err1 != nil || err2 != nil || n < 0 {
			return fmt.Errorf("node.ports: %q is not node.id:port, such as 1:9192", text)
		}
		s.addPort(s.listeners[0], int32(p), int32(p), server.Port{Node: int32(n), Index: server.NoIndex})
	}
	return nil
}

func (s *settings) readBrokerPorts() error {
	const key = configdef.BrokerPorts
	const advertisedKey = configdef.AdvertisedBrokerPorts
	bound, err := perListener(s, key, "9200-9249", parsePortRange)
	if err != nil {
		return err
	}
	advertised, err := perListener(s, advertisedKey, "9200-9249", parsePortRange)
	if err != nil {
		return err
	}
	for _, l := range s.listeners {
		bind := bound[l.Name]
		dialed, mapped := advertised[l.Name]
		if !mapped {
			dialed = bind
		}
		if dialed.Length != bind.Length {
			return fmt.Errorf("%s: listener %s has %d ports here and %d in %s; expected as many in both", advertisedKey, l.Name, dialed.Length, bind.Length, key)
		}
		for _, e := range s.endpoints {
			if e.Bind.Host == l.Bind.Host && contains(bind, e.Bind.Port) {
				return fmt.Errorf("%s: the range of listener %s includes port %d, which listener %s has already", key, l.Name, e.Bind.Port, e.Name)
			}
			if e.Advertised.Host == l.Advertised.Host && contains(dialed, e.Advertised.Port) {
				return fmt.Errorf("%s: the range of listener %s includes port %d, which listener %s advertises already", key, l.Name, e.Advertised.Port, e.Name)
			}
		}
		for i := range bind.Length {
			s.addPort(l, bind.First+i, dialed.First+i, server.Port{Node: inbound.UnknownNode, Index: i})
		}
	}
	return nil
}

func contains(r metadata.PortRange, port uint16) bool {
	return int32(port) >= r.First && int32(port) < r.First+r.Length
}

func parsePortRange(text string) (metadata.PortRange, error) {
	from, to, _ := strings.Cut(text, "-")
	first, err1 := strconv.ParseUint(strings.TrimSpace(from), 10, 16)
	last, err2 := strconv.ParseUint(strings.TrimSpace(to), 10, 16)
	switch {
	case err1 != nil || err2 != nil || first == 0 || last < first:
		return metadata.PortRange{}, errors.New("expected the first and the last port, between 1 and 65535, such as 9200-9249")
	case last-first >= maxBrokerPorts:
		return metadata.PortRange{}, fmt.Errorf("expected at most %d ports", maxBrokerPorts)
	}
	return metadata.PortRange{First: int32(first), Length: int32(last-first) + 1}, nil
}

func (s *settings) readHostPrefixes() (err error) {
	const key = configdef.BrokerHostPrefixes
	s.hostPrefixes, err = perListener(s, key, "b{id}-", metadata.ParseHostPrefix)
	if err != nil {
		return err
	}
	for i, e := range s.endpoints {
		prefix, ok := s.hostPrefixes[e.Name]
		_, _, ambiguous := prefix.Cut(e.Advertised.Host)
		switch host := e.Advertised.Host; {
		case !ok:
		case e.Protocol != listener.SSL && e.Protocol != listener.SASLSSL:
			return fmt.Errorf("%s: listener %s has no TLS, by which clients would send the name; use broker.ports for it", key, e.Name)
		case s.server.Ports[i].Index != server.NoIndex:
			return fmt.Errorf("%s: listener %s has broker.ports too; expected one of the two", key, e.Name)
		case host == "" || net.ParseIP(host) != nil:
			return fmt.Errorf("%s: listener %s advertises %q, which is no host name; name one in advertised.listeners", key, e.Name, host)
		case ambiguous:
			return fmt.Errorf("%s: %s, which listener %s advertises, would be taken for a broker's name; choose another prefix", key, host, e.Name)
		}
	}
	return nil
}

// perListener reads a list of LISTENER:value, and returns the values by the listeners' names.
func perListener[T any](s *settings, key configdef.BrokerKey[[]string], example string, parse func(string) (T, error)) (map[string]T, error) {
	values := map[string]T{}
	for _, text := range key.Of(s.node) {
		name, rest, ok := strings.Cut(text, ":")
		name = strings.ToUpper(strings.TrimSpace(name))
		value, err := parse(strings.TrimSpace(rest))
		switch _, twice := values[name]; {
		case !ok:
			return nil, fmt.Errorf("%s: %q names no listener; expected a value such as %s:%s", key, text, s.listeners[0].Name, example)
		case !slices.ContainsFunc(s.listeners, func(e listener.Endpoint) bool { return e.Name == name }):
			return nil, fmt.Errorf("%s: %s is not a client listener in listeners", key, name)
		case twice:
			return nil, fmt.Errorf("%s: listener %s is named twice", key, name)
		case err != nil:
			return nil, fmt.Errorf("%s: %q: %w", key, text, err)
		}
		values[name] = value
	}
	return values, nil
}

// advertise records how clients reach the open endpoints, and returns that as the gateway registers it.
func (g *Gateway) advertise(open []listener.Endpoint) (registered []*controllerv1.Endpoint) {
	for i, e := range open {
		l := g.own[e.Name]
		port := int32(e.Advertised.Port)
		switch meaning := g.settings.server.Ports[i]; {
		case meaning.Node != inbound.UnknownNode:
			l.NodePorts[meaning.Node] = port
		case meaning.Index != server.NoIndex:
			// A range's ports come in order, so the last of them leaves the whole range here.
			l.Ports = metadata.PortRange{First: port - meaning.Index, Length: meaning.Index + 1}
		default: // A listener's own endpoint comes before its other ones.
			l = metadata.Listener{Host: e.Advertised.Host, Port: port, NodePorts: map[int32]int32{}, HostPrefix: g.settings.hostPrefixes[e.Name]}
		}
		g.own[e.Name] = l
	}
	for _, l := range g.settings.listeners {
		for _, e := range g.own[l.Name].Endpoints(l.Name) {
			registered = append(registered, &controllerv1.Endpoint{Name: e.Name, Host: e.Host, Port: uint32(e.Port), SecurityProtocol: l.Protocol.String()})
		}
	}
	// A registration has no field for the pool, so the pool travels as the name of an endpoint without an address.
	if pool := g.pool(); pool != nodepool.Default {
		registered = append(registered, &controllerv1.Endpoint{Name: string(metadata.InPool(pool))})
	}
	return registered
}

func (g *Gateway) pool() nodepool.Name { return nodepool.Of(configdef.NodePool.Of(g.settings.node)) }

// Addresses are the addresses at which clients reach this gateway, by listener name, once it is started.
func (g *Gateway) Addresses() map[string]string {
	out := make(map[string]string, len(g.own))
	for name, l := range g.own {
		out[name] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
	}
	return out
}

// BrokerAddresses returns where this gateway's settings send a listener's clients for the storage nodes.
func (g *Gateway) BrokerAddresses(name string) (all []string) {
	image := g.deps.Image()
	for _, b := range image.Brokers() {
		a := g.addresses.Own(image, name, b.ID)
		all = append(all, net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
	}
	return all
}

// ListenerSetups describes the listeners, with their advertised addresses.
func (g *Gateway) ListenerSetups() []report.ListenerSetup {
	setups := g.listeners.Setups()
	addresses := g.Addresses()
	for i, l := range setups {
		setups[i].Address = addresses[l.Name]
	}
	return setups
}
