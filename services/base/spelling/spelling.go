// Package spelling finds the name that a mistyped one means.
package spelling

import "github.com/agnivade/levenshtein"

// Nearest returns the name that a mistyped key most likely means; empty if none is close.
func Nearest(key string, names []string) string {
	best := ""
	bestDistance := max(2, len(key)/4) + 1
	for _, name := range names {
		if len(key)-len(name) >= bestDistance { // A client chooses the key, and a long one would be costly to compare.
			continue
		}
		if distance := levenshtein.ComputeDistance(key, name); distance < bestDistance {
			best = name
			bestDistance = distance
		}
	}
	return best
}
