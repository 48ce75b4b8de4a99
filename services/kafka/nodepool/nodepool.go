// Package nodepool names pools: the storage nodes and gateways that serve only the tenants that are assigned to them.
//
// It must never know what is in a pool. That follows from the metadata.
package nodepool

import (
	"fmt"
	"regexp"
)

// Name is the name of a pool. The zero value is Default, so whatever names no pool is in that one.
type Name string

// Default is the pool of all that names none.
const Default Name = ""

// DefaultText is how people write Default.
const DefaultText = "default"

// form is that of a DNS label, because a pool's name becomes part of host names.
var form = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Of returns the pool that a valid text names.
func Of(text string) Name {
	if text == DefaultText {
		return Default
	}
	return Name(text)
}

// Parse is Of for a text that has not been checked.
func Parse(text string) (Name, error) {
	if !form.MatchString(text) {
		return Default, fmt.Errorf("expected %s, or the name of a pool: 1 to 63 of a-z, 0-9 and '-', with no '-' at either end", DefaultText)
	}
	return Of(text), nil
}

// String returns the name as people write it.
func (n Name) String() string {
	if n == Default {
		return DefaultText
	}
	return string(n)
}

// MarshalText writes the name as people do.
func (n Name) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText reverses MarshalText.
func (n *Name) UnmarshalText(text []byte) error {
	*n = Of(string(text))
	return nil
}
