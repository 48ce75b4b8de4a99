package browse

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/schema"
)

// Comparison is what has changed from one version to another. Its JSON is a contract.
type Comparison struct {
	// Lines are those of both texts, each after "-", "+" or a space.
	Lines []string `json:"lines"`
	// Backward says why the second cannot read the first, and Forward why the first cannot read the second.
	Backward []schema.Difference `json:"backward"`
	Forward  []schema.Difference `json:"forward"`
}

// Compare takes drafts as Parse does, for the second version.
func (r *Registry) Compare(ctx context.Context, from, to Version, drafts map[string]Version) (Comparison, error) {
	before, beforeErr := r.Parse(ctx, from, nil)
	after, afterErr := r.Parse(ctx, to, drafts)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return Comparison{}, err
	}
	lines := func(s *schema.Schema) []string {
		return strings.Split(strings.TrimSpace(Version{Text: s.Text()}.Pretty()), "\n")
	}
	return Comparison{diffLines(lines(before), lines(after)), schema.Incompatibilities(after, before), schema.Incompatibilities(before, after)}, nil
}

// maxDiffLines bounds the table of diffLines. Beyond it, the lines between the first and the last change count as replaced.
const maxDiffLines = 2000

// diffLines keeps the longest common subsequence.
func diffLines(a, b []string) (lines []string) {
	var tail []string
	for ; len(a) > 0 && len(b) > 0 && a[0] == b[0]; a, b = a[1:], b[1:] {
		lines = append(lines, " "+a[0])
	}
	for ; len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1]; a, b = a[:len(a)-1], b[:len(b)-1] {
		tail = append(tail, " "+a[len(a)-1])
	}
	small := max(len(a), len(b)) <= maxDiffLines
	width := len(b) + 1
	var common []int16
	if small {
		common = make([]int16, (len(a)+1)*width)
	}
	for i := len(a) - 1; small && i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			common[i*width+j] = max(common[(i+1)*width+j], common[i*width+j+1])
			if a[i] == b[j] {
				common[i*width+j] = common[(i+1)*width+j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(a) || j < len(b); {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			lines = append(lines, " "+a[i])
			i++
			j++
		case j == len(b) || i < len(a) && (!small || common[(i+1)*width+j] >= common[i*width+j+1]):
			lines = append(lines, "-"+a[i])
			i++
		default:
			lines = append(lines, "+"+b[j])
			j++
		}
	}
	slices.Reverse(tail)
	return append(lines, tail...)
}
