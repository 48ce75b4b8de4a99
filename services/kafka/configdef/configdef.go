// Package configdef is the table of all configs: Kafka's for brokers, topics, groups and client metrics, and our own.
//
// It owns their names, types, defaults, bounds, synonyms and update modes; how values are parsed and checked; how layers
// of them are resolved and described; and how they may be altered. It must never know where values are kept: files, the
// command line and the metadata log are other packages' business.
//
// A config of a topic, group or broker gets its value from the first layer that has one: the resource itself, the broker's
// dynamic configs, the dynamic defaults of all brokers, the static file, the default in the table. For a cluster-wide
// setting, the line that the cluster has stored takes the file's place.
package configdef

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/spelling"
)

// Resource is the kind of thing that a config belongs to, with Kafka's numbers.
type Resource int8

// The resources that have configs.
const (
	TopicResource         Resource = 2
	BrokerResource        Resource = 4
	BrokerLoggerResource  Resource = 8
	ClientMetricsResource Resource = 16
	GroupResource         Resource = 32
)

// Type is the type of a config's value, with the numbers of DescribeConfigs.
type Type int8

// The types.
const (
	Unknown  Type = 0
	Boolean  Type = 1
	String   Type = 2
	Int      Type = 3
	Short    Type = 4
	Long     Type = 5
	Double   Type = 6
	List     Type = 7
	Class    Type = 8
	Password Type = 9
)

// String is the type's name as Kafka writes it.
func (t Type) String() string {
	names := []string{"UNKNOWN", "BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"}
	if t < 0 || int(t) >= len(names) {
		return names[Unknown]
	}
	return names[t]
}

// Importance says how likely it is that somebody changes a config.
type Importance int8

// The levels of importance.
const (
	Low Importance = iota + 1
	Medium
	High
)

// UpdateMode says how Kafka's protocol lets a broker config change while the cluster runs. Def.Effect says what comes of that.
type UpdateMode int8

// The update modes.
const (
	// ReadOnly configs change with a restart only.
	ReadOnly UpdateMode = iota + 1
	// PerBroker configs may be altered for one broker.
	PerBroker
	// ClusterWide configs may be altered for one broker and for all.
	ClusterWide
	// DynamicOnly configs are altered like ClusterWide ones, and have no meaning in a file.
	DynamicOnly
)

// Def is one config: a row of the table.
type Def struct {
	Name string
	Type Type
	// Default is what applies when nothing is set. It is empty for NoDefault and Required.
	Default string
	// DefaultKind reports whether there is a default at all.
	DefaultKind DefaultKind
	// Valid checks a value beyond its type; nil for anything.
	Valid Validator
	// Importance is for documentation; Mode applies to broker configs only.
	Importance Importance
	Mode       UpdateMode
	// Unused says why a config has no effect here, and what to use instead. It is empty for a config that has one.
	Unused string
	// ReadAtStart marks a broker config that Kafka can change while it runs, and Chancery cannot.
	ReadAtStart bool
	// ClusterOnly marks a broker config whose dynamic value counts only if it is set for all brokers.
	ClusterOnly bool
	// Internal configs are described only when they are set.
	Internal bool
	// Own marks a config that Kafka does not have; it is described only when it is set.
	Own bool
	// Synonyms of a topic's or a group's config are the broker configs that give its default, the first that is set wins.
	Synonyms []Synonym
	// LowerBound and UpperBound name the broker configs that bound a group's config.
	LowerBound, UpperBound string
	Doc                    string
}

// DefaultKind classifies the value of a config that is not set.
type DefaultKind int8

// The kinds of defaults.
const (
	// HasDefault: the value in Default.
	HasDefault DefaultKind = iota
	// NoDefault: null.
	NoDefault
	// Required: a value must be given by whoever needs the config.
	Required
)

// Synonym is a broker config that gives the default of a topic's or a group's config.
type Synonym struct {
	Name string
	// Factor converts its value: 3600000 for hours into milliseconds, for example. 0 means that it is taken as it is.
	Factor int64
	// First takes the first entry of a list.
	First bool
}

// Value is a parsed value. Only the field for the type is set; Null says that there is none.
type Value struct {
	Null   bool
	Bool   bool
	Int    int64
	Double float64
	Text   string
	List   []string
}

// Sensitive reports whether values must never be shown.
func (d *Def) Sensitive() bool { return d.Type == Password }

// DefaultValue is the parsed default.
func (d *Def) DefaultValue() Value {
	if d.DefaultKind != HasDefault {
		return Value{Null: true}
	}
	v, err := d.parseType(d.Default)
	if err != nil {
		return Value{Null: true} // A test parses every default of the table.
	}
	return v
}

// table holds the rows of a resource, sorted by name.
type table []Def

// get finds a row by binary search, so that the tables need no maps made at start.
func (t table) get(name string) *Def {
	i, ok := slices.BinarySearchFunc(t, name, func(d Def, name string) int { return strings.Compare(d.Name, name) })
	if !ok {
		return nil
	}
	return &t[i]
}

// defs is the table of a resource; nil for one without configs of its own.
func (r Resource) defs() table {
	switch r {
	case TopicResource:
		return topicTable
	case BrokerResource:
		return brokerTable
	case GroupResource:
		return groupTable
	case ClientMetricsResource:
		return clientMetricsTable
	case BrokerLoggerResource:
	}
	return nil
}

// Lookup finds the definition of a config; nil when there is none. A broker config may have a listener's prefix, as in
// listener.name.external.ssl.keystore.location.
func Lookup(r Resource, name string) *Def {
	if d := r.defs().get(name); d != nil || r != BrokerResource {
		return d
	}
	if base, ok := listenerBase(name); ok {
		return brokerTable.get(base)
	}
	return nil
}

// All returns the definitions of a resource in the order of their names. They must not be changed.
func All(r Resource) []Def { return r.defs() }

// Nearest returns the config of a resource that a misspelled name most likely means; empty if none is close.
func Nearest(r Resource, name string) string {
	if base, ok := listenerBase(name); ok && r == BrokerResource {
		if near := nearestPlain(r, base); near != "" {
			return strings.TrimSuffix(name, base) + near
		}
	}
	return nearestPlain(r, name)
}

func nearestPlain(r Resource, name string) string {
	var names []string
	if r == BrokerResource {
		names = slices.Clone(pluginNames)
	}
	for _, d := range All(r) {
		names = append(names, d.Name)
	}
	return spelling.Nearest(name, names)
}

// RackAwareSelector is the replica.selector.class that ships with Kafka.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// pluginPrefixes begin the names of configs that are handed on to plugins as they are.
var pluginPrefixes = []string{"rlmm.config.", "rsm.config.", "remote.log.metadata.", "config.providers."}

// allowEveryone and super.users are the configs of Kafka's own authorizer, which are no broker configs.
var (
	allowEveryone = Def{Name: "allow.everyone.if.no.acl.found", Type: Boolean, Default: "false", Mode: ReadOnly}
	pluginNames   = []string{"super.users", allowEveryone.Name}
)

// BrokerNamePatterns lists the names that a properties file may use, sorted; * stands for any text.
func BrokerNamePatterns() []string {
	patterns := append([]string{"listener.name.*"}, pluginNames...)
	for _, prefix := range pluginPrefixes {
		patterns = append(patterns, prefix+"*")
	}
	for _, d := range All(BrokerResource) {
		patterns = append(patterns, d.Name)
	}
	slices.Sort(patterns)
	return patterns
}

// KnownBrokerName reports whether a key may appear in a properties file: a broker config, one with a listener's prefix, or one
// for a plugin.
func KnownBrokerName(name string) bool {
	return Lookup(BrokerResource, name) != nil || slices.Contains(pluginNames, name) ||
		slices.ContainsFunc(pluginPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}
