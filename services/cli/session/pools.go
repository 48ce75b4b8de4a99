package session

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// WithPools adds POOL as a table's second column, unless all items are in the default pool.
func WithPools[T any](items []T, poolOf func(T) nodepool.Name, header string, cells func(T) output.Row) (string, func(T) output.Row) {
	if !slices.ContainsFunc(items, func(item T) bool { return poolOf(item) != nodepool.Default }) {
		return header, cells
	}
	return strings.Replace(header, " ", " POOL ", 1), func(item T) output.Row { return slices.Insert(cells(item), 1, any(poolOf(item).String())) }
}
