package configdef

import (
	"path"
	"slices"
	"strings"
)

// Services is a set of Chancery's services.
type Services uint8

// The services.
const (
	Gateway Services = 1 << iota
	Storaged
	Controllerd
	Coordinatord
	Tiering
	Mirroring

	AllServices = Gateway | Storaged | Controllerd | Coordinatord | Tiering | Mirroring
)

var serviceNames = []string{"gateway", "storaged", "controllerd", "coordinatord", "tiering", "mirroring"}

// ServicesOf returns the services that a command runs: the one of its name, or else all.
func ServicesOf(command string) Services {
	if i := slices.Index(serviceNames, command); i >= 0 {
		return 1 << i
	}
	return AllServices
}

// Has reports whether the sets have a service in common.
func (s Services) Has(other Services) bool { return s&other != 0 }

// Names returns the services' commands.
func (s Services) Names() (names []string) {
	for i, name := range serviceNames {
		if s.Has(1 << i) {
			names = append(names, name)
		}
	}
	return names
}

// String lists the services' commands.
func (s Services) String() string { return strings.Join(s.Names(), ", ") }

// ScopeKind says what the value in one process's file has to do with those in the others'.
type ScopeKind string

// The kinds of scopes.
const (
	// ProcessScope is for values that may differ between processes.
	ProcessScope ScopeKind = "process"
	// ComparedScope is for values that each process takes from its own file, and that are reported if they differ.
	ComparedScope ScopeKind = "compared"
	// ClusterScope is for settings of which the cluster stores one value.
	ClusterScope ScopeKind = "cluster"
)

// Scope says who reads a key of a properties file. It is zero for a key that nothing reads.
type Scope struct {
	Kind ScopeKind
	// ReadBy are the services that act on the value. Those that only show it are left out.
	ReadBy Services
	// Files are the services whose files are compared, or the one whose files give the cluster's value.
	Files Services
}

// ScopeOf returns the scope of a key, which may have a listener's prefix.
func ScopeOf(name string) Scope {
	if d := Lookup(BrokerResource, name); d != nil {
		if d.Unused != "" {
			return Scope{}
		}
		name = d.Name
	}
	if !KnownBrokerName(name) {
		return Scope{}
	}
	for _, row := range scopeTable {
		if Matches(row.keys, name) {
			return row.Scope
		}
	}
	return Scope{}
}

// Matches reports whether a key is among patterns, which are separated by white space and may contain *.
func Matches(patterns, key string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if ok, _ := path.Match(pattern, key); ok { // The patterns are constants.
			return true
		}
	}
	return false
}
