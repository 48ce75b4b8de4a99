// Package lists has what the standard library's package slices lacks. A list that comes out empty is nil, which in a Kafka request
// can mean "all". It must never change the list that it is given.
package lists

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// Map returns the result of a function for each item.
func Map[T, U any](items []T, f func(T) U) []U {
	out := slices.Grow([]U(nil), len(items))
	for _, item := range items {
		out = append(out, f(item))
	}
	return out
}

// Flat joins the lists that a function returns for the items.
func Flat[T, U any](items []T, f func(T) []U) []U { return slices.Concat(Map(items, f)...) }

// Pick is Map for the items for which the function also returns true.
func Pick[T, U any](items []T, f func(T) (U, bool)) (out []U) {
	for _, item := range items {
		if value, ok := f(item); ok {
			out = append(out, value)
		}
	}
	return out
}

// Try is Map for a function that can fail. It stops at the first error.
func Try[T, U any](items []T, f func(T) (U, error)) (out []U, _ error) {
	for _, item := range items {
		value, err := f(item)
		if err != nil {
			return nil, err
		}
		out = append(out, value)
	}
	return out, nil
}

// Filter returns the items that pass a test.
func Filter[T any](items []T, test func(T) bool) []T {
	return Pick(items, func(item T) (T, bool) { return item, test(item) })
}

// Find returns the first item that passes a test.
func Find[T any](items []T, test func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(items, test); i >= 0 {
		return items[i], true
	}
	return found, false
}

// Sum adds up a figure of the items.
func Sum[T any, N int | int64 | float64](items []T, figure func(T) N) (sum N) {
	for _, item := range items {
		sum += figure(item)
	}
	return sum
}

// Group returns the items by a key, in their order.
func Group[T any, K comparable](items []T, key func(T) K) map[K][]T {
	groups := map[K][]T{}
	for _, item := range items {
		k := key(item)
		groups[k] = append(groups[k], item)
	}
	return groups
}

// Index returns a map with the key and the value that a function gives for each item. Of equal keys, the last one counts.
func Index[T any, K comparable, V any](items []T, entry func(T) (K, V)) map[K]V {
	index := make(map[K]V, len(items))
	for _, item := range items {
		key, value := entry(item)
		index[key] = value
	}
	return index
}

// Split reads a list as people write it, with commas, spaces or line breaks between the items.
func Split(text string) []string {
	return slices.Collect(strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }))
}

// Distinct returns each item once, sorted.
func Distinct[T cmp.Ordered](items []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(items)))
}
