package configdef

import (
	"maps"
	"strings"
)

const listenerPrefix = "listener.name."

// ListenerKey returns the name of a config for one listener, or with a mechanism for one SASL mechanism of it.
func ListenerKey[Key ~string](listener, mechanism string, key Key) Key {
	if mechanism != "" {
		listener += "." + mechanism
	}
	return Key(listenerPrefix+strings.ToLower(listener)+".") + key
}

// ForListener returns the configuration as a listener sees it: a config with the prefix of the listener and the mechanism
// overrides one with the listener's prefix, which overrides the plain one. The mechanism may be empty.
func (n *Node) ForListener(listener, mechanism string) *Node {
	all := maps.Clone(n.layers.Static)
	maps.Copy(all, n.layers.ClusterDefault)
	maps.Copy(all, n.layers.Broker)
	view := maps.Clone(all)
	for _, prefix := range []string{ListenerKey(listener, "", ""), ListenerKey(listener, mechanism, "")} {
		for name, value := range all {
			if base, ok := strings.CutPrefix(name, prefix); ok {
				view[base] = value
			}
		}
	}
	return &Node{layers: Layers{Static: view}}
}

// listenerBase returns the config behind the prefix of a listener, or of a listener and a mechanism.
func listenerBase(name string) (string, bool) {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return "", false
	}
	_, base, ok := strings.Cut(rest, ".")
	if _, inner, _ := strings.Cut(base, "."); brokerTable.get(base) == nil && brokerTable.get(inner) != nil {
		return inner, true
	}
	return base, ok
}
