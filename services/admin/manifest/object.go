package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// object is a mapping that is read by its keys. A key that it lacks has the zero value.
type object struct {
	from   *reader
	node   *yaml.Node
	what   string
	values map[string]*yaml.Node
}

// object refuses keys other than the known ones, if any are given.
func (r *reader) object(n *yaml.Node, what string, known ...string) object {
	o := object{r, n, what, map[string]*yaml.Node{}}
	for e := range r.entries(n, what) {
		if len(known) == 0 || slices.Contains(known, e.name) {
			o.values[e.name] = e.value
		} else {
			r.unknown(e, what, known)
		}
	}
	return o
}

func (o object) has(key string) bool { return o.values[key] != nil }

// at returns a key's value, or else a null in the object's line.
func (o object) at(key string) *yaml.Node {
	return cmp.Or(o.values[key], &yaml.Node{Tag: "!!null", Line: o.node.Line})
}

func (o object) fail(key, format string, args ...any) {
	o.from.fail(o.at(key), "%s: %s", o.what, fmt.Sprintf(format, args...))
}

func (o object) child(key string, known ...string) object {
	return o.from.object(o.at(key), o.what+": "+key, known...)
}

// need reports the first of the keys that has no value.
func (o object) need(keys ...string) {
	if i := slices.IndexFunc(keys, func(key string) bool { return isNull(o.at(key)) }); i >= 0 {
		o.fail(keys[i], "%s is missing", keys[i])
	}
}

func (o object) text(key string) string {
	if !o.has(key) {
		return ""
	}
	return o.from.text(o.values[key], o.what+": "+key)
}

func (o object) texts(key string, otherwise ...string) []string {
	if !o.has(key) {
		return otherwise
	}
	return o.from.texts(o.values[key], o.what+": "+key)
}

// names is texts for a list in which nothing may be empty.
func (o object) names(key string, otherwise ...string) []string {
	all := o.texts(key, otherwise...)
	if o.has(key) && (len(all) == 0 || slices.Contains(all, "")) {
		o.fail(key, "%s is empty", key)
	}
	return all
}

// choices returns the allowed words that a key has, in any case, and with underscores for dashes.
func (o object) choices(key string, allowed ...string) (chosen []string) {
	for _, text := range o.names(key) {
		i := slices.IndexFunc(allowed, func(word string) bool { return strings.EqualFold(word, strings.ReplaceAll(text, "_", "-")) })
		if i < 0 {
			o.fail(key, "%s has %.100q: expected one of %s", key, text, strings.Join(allowed, ", "))
		} else {
			chosen = append(chosen, allowed[i])
		}
	}
	return chosen
}

// choice is choices for a single word.
func (o object) choice(key string, allowed ...string) string {
	chosen := o.choices(key, allowed...)
	if len(chosen) > 1 {
		o.fail(key, "%s: expected a single value", key)
	}
	return cmp.Or(chosen...)
}
