package acl

import (
	"math/bits"
	"slices"
	"strings"
)

// tree is an immutable radix tree; nil is the empty one, and the zero V means no value. An update copies only the path to
// its key, so successive metadata images share nearly all of their index.
//
// Only lookups are methods, because Go compiles the methods of a generic type again in every package that reaches the type.
type tree[V comparable] struct {
	label string
	value V
	// initials is the set of the first bytes of the children's labels. Children are in that order, and stored by value: a lookup
	// is bound by cache misses, and this makes it one for each level.
	initials byteSet
	children []tree[V]
}

type byteSet [4]uint64

func (s *byteSet) toggle(b byte) { s[b/64] ^= 1 << (b % 64) }

// rank returns the number of smaller members, and whether b is one itself.
func (s *byteSet) rank(b byte) (n int, member bool) {
	for _, word := range s[:b/64] {
		n += bits.OnesCount64(word)
	}
	word := s[b/64]
	bit := uint64(1) << (b % 64)
	return n + bits.OnesCount64(word&(bit-1)), word&bit != 0
}

// path calls visit with the value of each key that is a prefix of the given key; exact marks the key itself.
func (t *tree[V]) path(key string, visit func(value V, exact bool)) {
	var none V
	for matches := t != nil && strings.HasPrefix(key, t.label); matches; {
		key = key[len(t.label):]
		if t.value != none {
			visit(t.value, key == "")
		}
		if key == "" {
			return
		}
		i, found := t.initials.rank(key[0])
		if !found {
			return
		}
		t = &t.children[i]
		matches = len(t.label) == 1 || strings.HasPrefix(key, t.label)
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
func with[V comparable](t *tree[V], key string, value V) *tree[V] {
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
		n = tree[V]{label: n.label[:shared], children: []tree[V]{rest}}
		n.initials.toggle(rest.label[0])
	}
	if shared == len(key) {
		n.value = value
	} else {
		setBelow(&n, key[shared:], value)
	}
	var none V
	switch {
	case n.value != none || len(n.children) > 1:
		return &n
	case len(n.children) == 0:
		return nil
	}
	merged := n.children[0]
	merged.label = n.label + merged.label
	return &merged
}

// setBelow updates the child that a key leads to, in a node that is not shared yet.
func setBelow[V comparable](t *tree[V], key string, value V) {
	from, found := t.initials.rank(key[0])
	var child *tree[V]
	to := from
	if found {
		child = &t.children[from]
		to = from + 1
	}
	var replacement []tree[V]
	child = with(child, key, value)
	if child != nil {
		replacement = []tree[V]{*child}
	}
	if found != (child != nil) {
		t.initials.toggle(key[0])
	}
	t.children = slices.Concat(t.children[:from], replacement, t.children[to:])
}

// anyValue reports whether any value satisfies a predicate.
func anyValue[V comparable](t *tree[V], matches func(V) bool) bool {
	var none V
	return t != nil && (t.value != none && matches(t.value) || slices.ContainsFunc(t.children, func(c tree[V]) bool { return anyValue(&c, matches) }))
}
