package acl

import (
	"slices"
	"strings"
)

// tree is an immutable radix tree; nil is the empty one, and the zero V means no value. An update copies only the path to
// its key, so successive metadata images share nearly all of their index.
type tree[V comparable] struct {
	label string
	value V
	// initials holds the first byte of each child's label, in ascending order.
	initials string
	children []*tree[V]
}

// path calls visit with the value of each key that is a prefix of the given key; exact marks the key itself.
func (t *tree[V]) path(key string, visit func(value V, exact bool)) {
	var none V
	for t != nil && strings.HasPrefix(key, t.label) {
		key = key[len(t.label):]
		if t.value != none {
			visit(t.value, key == "")
		}
		if key == "" {
			return
		}
		i := strings.IndexByte(t.initials, key[0])
		if i < 0 {
			return
		}
		t = t.children[i]
	}
}

func (t *tree[V]) get(key string) (found V) {
	t.path(key, func(value V, exact bool) {
		if exact {
			found = value
		}
	})
	return found
}

// with returns the tree in which a key has a value. The zero value removes the key.
func (t *tree[V]) with(key string, value V) *tree[V] {
	n := tree[V]{label: key}
	if t != nil {
		n = *t
	}
	shared := 0
	for shared < min(len(key), len(n.label)) && key[shared] == n.label[shared] {
		shared++
	}
	if shared < len(n.label) {
		rest := n
		rest.label = n.label[shared:]
		n = tree[V]{label: n.label[:shared], initials: rest.label[:1], children: []*tree[V]{&rest}}
	}
	if shared == len(key) {
		n.value = value
	} else {
		n.setBelow(key[shared:], value)
	}
	var none V
	switch {
	case n.value != none || len(n.children) > 1:
		return &n
	case len(n.children) == 0:
		return nil
	}
	merged := *n.children[0]
	merged.label = n.label + merged.label
	return &merged
}

// setBelow updates the child that a key leads to, in a node that is not shared yet.
func (t *tree[V]) setBelow(key string, value V) {
	from, found := slices.BinarySearch([]byte(t.initials), key[0])
	var child *tree[V]
	to := from
	if found {
		child, to = t.children[from], from+1
	}
	if child = child.with(key, value); child == nil {
		t.initials, t.children = t.initials[:from]+t.initials[to:], slices.Concat(t.children[:from], t.children[to:])
		return
	}
	t.initials = t.initials[:from] + key[:1] + t.initials[to:]
	t.children = slices.Concat(t.children[:from], []*tree[V]{child}, t.children[to:])
}

// any reports whether any value satisfies a predicate.
func (t *tree[V]) any(matches func(V) bool) bool {
	var none V
	return t != nil && (t.value != none && matches(t.value) || slices.ContainsFunc(t.children, func(c *tree[V]) bool { return c.any(matches) }))
}
