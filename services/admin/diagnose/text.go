package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"chancery.example/chancery.git/services/base/shell"
)

// nodesText returns "node 1" or "nodes 1, 2".
func nodesText(ids []int32) string {
	if len(ids) == 1 {
		return fmt.Sprint("node ", ids[0])
	}
	return "nodes " + idsText(slices.Sorted(slices.Values(ids)))
}

func idsText(ids []int32) string {
	return cmp.Or(strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", "), "empty")
}

func durationText(seconds float64) string {
	const day = 24 * 60 * 60
	switch d := time.Duration(seconds * float64(time.Second)); {
	case seconds >= 2*day:
		return fmt.Sprintf("%.0f days", seconds/day)
	case seconds >= 1:
		return d.Round(time.Second).String()
	default:
		return d.Round(time.Millisecond).String()
	}
}

func unprintable(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }

// plain shortens a broker's message, and quotes it if it could control a terminal.
func plain(text string) string {
	text = fmt.Sprintf("%.500s", text)
	if strings.ContainsFunc(text, unprintable) {
		return strconv.Quote(text)
	}
	return text
}

// command returns a command line that ends with a name, or nothing if the name cannot be shown and pasted safely.
func command(words, name string) []string {
	if isUnsafe(name) {
		return nil
	}
	if strings.HasPrefix(name, "-") && !strings.HasSuffix(words, "--topic") {
		words += " --"
	}
	return []string{"chancery " + words + " " + shell.Word(name)}
}

func isUnsafe(word string) bool { return len(word) > 300 || strings.ContainsFunc(word, unprintable) }
