package principal

import (
	"iter"
	"slices"
	"strings"
)

// GroupPrefix begins the principal of a group of users, as in "Group:ops".
const GroupPrefix = "Group:"

// Groups is the set of groups that an identity provider has put a user in. It is a string so that identities stay comparable: the
// sorted names, each followed by a line feed. The names have no tenant's prefix, since they always belong to their user's tenant.
type Groups string

// NewGroups returns the set of some names, which must not have line feeds.
func NewGroups(names ...string) Groups {
	if len(names) == 0 {
		return ""
	}
	return Groups(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "\n") + "\n")
}

// All returns the names.
func (g Groups) All() iter.Seq[string] {
	return func(yield func(string) bool) {
		for line := range strings.Lines(string(g)) {
			if !yield(strings.TrimSuffix(line, "\n")) {
				return
			}
		}
	}
}
