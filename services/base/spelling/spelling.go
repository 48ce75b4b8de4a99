// Package spelling finds the name that a mistyped one means.
package spelling

// Nearest returns the name that a mistyped key most likely means; empty if none is close.
func Nearest(key string, names []string) string {
	best := ""
	bestDistance := max(2, len(key)/4) + 1
	for _, name := range names {
		if distance := editDistance(key, name, bestDistance); distance < bestDistance {
			best = name
			bestDistance = distance
		}
	}
	return best
}

// editDistance is how many characters must be added, removed or replaced to get from a to b; limit when it is at least
// that.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, diagonal+1, row[j]+1)
		}
	}
	return min(limit, row[len(b)])
}
