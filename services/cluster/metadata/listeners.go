package metadata

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Listener is how clients reach one listener of a gateway. Its host and port stand for any storage node, and the other fields give
// nodes addresses of their own.
type Listener struct {
	Host string
	Port int32
	// NodePorts has the ports that node.ports names, by node id.
	NodePorts map[int32]int32
	// Ports has a port for each PortIndex below its length.
	Ports      PortRange
	HostPrefix HostPrefix
}

// PortRange is consecutive ports. The zero value has none.
type PortRange struct{ First, Length int32 }

// HostPrefix turns a host name into one for each storage node, such as "b{id}-". The empty one does not.
type HostPrefix string

const idPlaceholder = "{id}"

var hostPrefixForm = regexp.MustCompile(`^([a-z0-9][a-z0-9-]*)?\{id\}([a-z-][a-z0-9-]*)?[.-]$`)

// ParseHostPrefix checks that a prefix gives valid host names, from which the id can be read again.
func ParseHostPrefix(text string) (HostPrefix, error) {
	text = strings.ToLower(text)
	if !hostPrefixForm.MatchString(text) || strings.HasSuffix(text, "-.") {
		return "", errors.New("expected the beginning of a host name that has {id} and ends with a hyphen or a dot, such as b{id}-")
	}
	return HostPrefix(text), nil
}

// Add returns a node's host name.
func (p HostPrefix) Add(node int32, host string) string {
	return strings.Replace(string(p), idPlaceholder, strconv.Itoa(int(node)), 1) + host
}

// Cut undoes Add. It reports false for any other name.
func (p HostPrefix) Cut(name string) (node int32, host string, ok bool) {
	before, after, isSet := strings.Cut(string(p), idPlaceholder)
	name = strings.ToLower(name)
	digits, host, _ := strings.Cut(strings.TrimPrefix(name, before), after)
	id, err := strconv.ParseUint(digits, 10, 31)
	if !isSet || err != nil || host == "" || p.Add(int32(id), host) != name {
		return 0, "", false
	}
	return int32(id), host, true
}

// A listener is registered as an endpoint with its name, and further ones named NAME/PART, which controllers of every release store.
// The part is one of these, or a node id.
const (
	firstPortPart  = "first"
	lastPortPart   = "last"
	hostPrefixPart = "prefix"
)

// Endpoints returns the endpoints by which a gateway registers the listener.
func (l Listener) Endpoints(name string) []Endpoint {
	out := []Endpoint{{Name: name, Host: l.Host, Port: uint16(l.Port)}}
	add := func(part, host string, port int32) {
		out = append(out, Endpoint{Name: name + "/" + part, Host: host, Port: uint16(port)})
	}
	for _, node := range slices.Sorted(maps.Keys(l.NodePorts)) {
		add(strconv.Itoa(int(node)), l.Host, l.NodePorts[node])
	}
	if l.Ports.Length > 0 {
		add(firstPortPart, l.Host, l.Ports.First)
		add(lastPortPart, l.Host, l.Ports.First+l.Ports.Length-1)
	}
	if l.HostPrefix != "" {
		add(hostPrefixPart, string(l.HostPrefix), l.Port)
	}
	return out
}

// Listener finds a gateway's listener by name.
func (s *Service) Listener(name string) (Listener, bool) {
	own, ok := s.Endpoint(name)
	if !ok {
		return Listener{}, false
	}
	l := Listener{Host: own.Host, Port: int32(own.Port)}
	for _, e := range s.Endpoints {
		if of, part, ok := strings.Cut(e.Name, "/"); ok && of == name {
			l.read(part, e)
		}
	}
	return l, true
}

// read relies on the order of Endpoints, and skips the parts of later releases.
func (l *Listener) read(part string, e Endpoint) {
	switch part {
	case firstPortPart:
		l.Ports.First = int32(e.Port)
	case lastPortPart:
		l.Ports.Length = int32(e.Port) - l.Ports.First + 1
	case hostPrefixPart:
		l.HostPrefix = HostPrefix(e.Host)
	default:
		node, err := strconv.ParseInt(part, 10, 32)
		if err != nil {
			return
		}
		if l.NodePorts == nil {
			l.NodePorts = map[int32]int32{}
		}
		l.NodePorts[int32(node)] = int32(e.Port)
	}
}

// ListenerNames returns the names of a gateway's listeners.
func (s *Service) ListenerNames() (names []string) {
	for _, e := range s.Endpoints {
		if e.Port != 0 && !strings.Contains(e.Name, "/") {
			names = append(names, e.Name)
		}
	}
	return names
}
