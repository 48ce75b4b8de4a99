// Package phrase words sizes and counts for people, alike in the commands, the console and diagnoses.
package phrase

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// Count returns "1 topic" or "2 topics".
func Count[N int | int32 | int64](n N, noun string) string { return fmt.Sprint(n, " ", Noun(n, noun)) }

// Noun returns the form of a noun that follows the number n.
func Noun[N int | int32 | int64 | float64](n N, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}

// Size returns bytes as "512 B", "1 KiB", "10.4 GiB" or "200 GiB". It keeps three digits, so that what is used can be told from
// its limit; humanize.IBytes would show both 10.4 GiB and 10 GiB as the latter.
func Size[N int | int64 | float64](bytes N) string {
	n := float64(bytes)
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	for n >= 1024 && len(units) > 1 {
		n /= 1024
		units = units[1:]
	}
	if n < 100 {
		n = math.Round(n*10) / 10
	} else {
		n = math.Round(n)
	}
	return strconv.FormatFloat(n, 'f', -1, 64) + " " + units[0]
}

// SizeCell returns bytes as one word, such as "1.0KiB" or "10GiB", for a table whose lines scripts split at blanks. A negative
// number is unknown, and gives no text.
func SizeCell[N int64 | float64](bytes N) string {
	if bytes < 0 {
		return ""
	}
	return strings.ReplaceAll(humanize.IBytes(uint64(bytes)), " ", "")
}
