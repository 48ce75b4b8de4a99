package listener

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Protocol is a security protocol, with Kafka's number.
type Protocol int16

// The security protocols.
const (
	Plaintext Protocol = iota
	SSL
	SASLPlaintext
	SASLSSL
)

var protocolNames = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

func (p Protocol) String() string { return protocolNames[p] }

// Address is a host and a port.
type Address struct {
	Host string
	Port uint16
}

func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// Endpoint is a socket of a listener. Several endpoints may share a listener's name, and with it all its settings.
type Endpoint struct {
	// Name is the listener's name in upper case.
	Name     string
	Protocol Protocol
	Bind     Address
	// Advertised is what clients dial. Server.Listen fills in what the settings leave open.
	Advertised Address
}

// Endpoints reads the controller listeners, which are those in controller.listener.names, or the broker listeners, which are
// the rest.
func Endpoints(node *configdef.Node, kind api.Listeners) ([]Endpoint, error) {
	endpoints, err := parseEndpoints(node, configdef.Listeners, kind)
	if err != nil || len(endpoints) == 0 {
		return nil, err
	}
	for i, e := range endpoints {
		endpoints[i].Protocol, err = protocolOf(node, e.Name, kind)
		if err != nil {
			return nil, err
		}
	}
	advertised, err := parseEndpoints(node, configdef.AdvertisedListeners, kind)
	if err != nil {
		return nil, err
	}
	for _, a := range advertised {
		i := slices.IndexFunc(endpoints, func(e Endpoint) bool { return e.Name == a.Name })
		switch {
		case kind == api.Broker && i < 0:
			return nil, fmt.Errorf("advertised.listeners: there is no listener %s in listeners", a.Name)
		case kind == api.Broker && net.ParseIP(a.Advertised.Host).IsUnspecified():
			return nil, fmt.Errorf("advertised.listeners: clients cannot dial %q; expected a host name or an address", a.Advertised.Host)
		case i >= 0:
			endpoints[i].Advertised = a.Advertised
		}
	}
	return endpoints, nil
}

func parseEndpoints(node *configdef.Node, key configdef.BrokerKey[[]string], kind api.Listeners) ([]Endpoint, error) {
	var out []Endpoint
	for _, text := range key.Of(node) {
		name, address, _ := strings.Cut(text, "://")
		name = strings.ToUpper(name)
		ofController := slices.ContainsFunc(configdef.ControllerListenerNames.Of(node), func(n string) bool { return strings.EqualFold(n, name) })
		if ofController != (kind == api.Controller) {
			continue
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil || name == "" {
			return nil, fmt.Errorf("%s: %q is not NAME://host:port", key, text)
		}
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("%s: %q has no port between 0 and 65535", key, text)
		}
		if slices.ContainsFunc(out, func(e Endpoint) bool { return e.Name == name }) {
			return nil, fmt.Errorf("%s: there are two listeners named %s", key, name)
		}
		a := Address{host, uint16(n)}
		out = append(out, Endpoint{Name: name, Bind: a, Advertised: a})
	}
	return out, nil
}

func protocolOf(node *configdef.Node, listener string, kind api.Listeners) (Protocol, error) {
	const key = "listener.security.protocol.map"
	protocols := map[string]Protocol{}
	secured := slices.ContainsFunc(configdef.Listeners.Of(node), func(text string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(text), "://")
		return slices.Contains(protocolNames[SSL:], name)
	})
	// As in Kafka, a controller listener is open by default only if no other listener is secured.
	if kind == api.Controller && !configdef.ListenerSecurityProtocolMap.IsSet(node) && !secured {
		protocols[listener] = Plaintext
	}
	for _, pair := range commaSeparated(configdef.ListenerSecurityProtocolMap.Of(node)) {
		name, protocol, _ := strings.Cut(strings.ToUpper(pair), ":")
		i := slices.Index(protocolNames, strings.TrimSpace(protocol))
		if i < 0 {
			return 0, fmt.Errorf("%s: %q is not NAME:PROTOCOL with one of %v", key, pair, protocolNames)
		}
		protocols[strings.TrimSpace(name)] = Protocol(i)
	}
	p, ok := protocols[listener]
	if !ok {
		return 0, fmt.Errorf("listeners: listener %s has no security protocol; add it to %s", listener, key)
	}
	return p, nil
}

func commaSeparated(text string) []string {
	return slices.DeleteFunc(configdef.SplitList(text), func(s string) bool { return s == "" })
}

// completeAdvertised fills in the port that the system chose, and the machine's name in place of a wildcard host.
func (e *Endpoint) completeAdvertised(bound net.Addr) (err error) {
	if tcp, ok := bound.(*net.TCPAddr); ok {
		e.Advertised.Port = cmp.Or(e.Advertised.Port, uint16(tcp.Port))
	}
	if host := e.Advertised.Host; host == "" || net.ParseIP(host).IsUnspecified() {
		e.Advertised.Host, err = os.Hostname()
		if err != nil {
			return fmt.Errorf("%w; set advertised.listeners", err)
		}
	}
	return nil
}
