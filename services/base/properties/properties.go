// Package properties writes files in the format of Java's Properties, which Kafka's clients and Chancery's services read.
package properties

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Encode returns a line for each key, sorted by key.
func Encode(values map[string]string) string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(values)) {
		text.WriteString(Line(key, values[key]))
	}
	return text.String()
}

// Line returns "key=value" and a line break. It has only printable ASCII, because Java reads these files as Latin-1.
func Line(key, value string) string {
	const syntaxInKeys = " :=#!"
	value = escape(value, "")
	if strings.HasPrefix(value, " ") {
		value = `\` + value // A reader skips the blanks before a value.
	}
	return escape(key, syntaxInKeys) + "=" + value + "\n"
}

// escape also puts a backslash before the characters of syntax.
func escape(text, syntax string) string {
	var out strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		switch {
		case unit == '\n':
			out.WriteString(`\n`)
		case unit == '\r':
			out.WriteString(`\r`)
		case unit == '\t':
			out.WriteString(`\t`)
		case unit < ' ' || unit >= unicode.MaxASCII:
			fmt.Fprintf(&out, `\u%04x`, unit)
		case unit == '\\' || strings.ContainsRune(syntax, rune(unit)):
			out.WriteString(`\` + string(rune(unit)))
		default:
			out.WriteRune(rune(unit))
		}
	}
	return out.String()
}
