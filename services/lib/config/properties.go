package config

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// property is a key with its value and the line on which it begins.
type property struct {
	key, value string
	line       int
}

// parse reads Java's properties syntax: comments begin with # or !, a key ends at the first =, : or blank, a backslash at
// the end of a line continues on the next one, and \t, \n, \r, \f and \uXXXX are what they are in Java. Text that is not
// UTF-8 is taken for Latin-1, as Java reads all of it.
func parse(data []byte) ([]property, error) {
	data, err := io.ReadAll(UTF8(bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	text := string(data)
	if !utf8.ValidString(text) {
		runes := make([]rune, len(data))
		for i, b := range data {
			runes[i] = rune(b)
		}
		text = string(runes)
	}
	var properties []property
	for _, l := range logicalLines(text) {
		raw := keyAndValue.FindStringSubmatch(l.text)
		key, err := unescape(raw[1])
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		value, err := unescape(raw[2])
		if err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", l.number, key, err)
		}
		properties = append(properties, property{key, value, l.number})
	}
	return properties, nil
}

// logicalLine is a line with its continuations, without leading whitespace.
type logicalLine struct {
	text   string
	number int
}

const blanks = " \t\f"

// logicalLines joins lines that end in a backslash, and leaves out empty lines and comments.
func logicalLines(text string) []logicalLine {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	var lines []logicalLine
	var joined *logicalLine
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeft(line, blanks)
		if joined == nil {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			joined = &logicalLine{number: i + 1}
		}
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		if backslashes%2 == 1 {
			joined.text += line[:len(line)-1]
			continue
		}
		joined.text += line
		lines = append(lines, *joined)
		joined = nil
	}
	if joined != nil {
		lines = append(lines, *joined)
	}
	return lines
}

var (
	// keyAndValue ends the key at the first =, : or blank that has no backslash before it.
	keyAndValue = regexp.MustCompile(`^((?:\\.?|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$`)
	// escape takes \uXXXX in runs, because a character outside the basic plane needs two.
	escape   = regexp.MustCompile(`((?:\\u[[:xdigit:]]{4})+)|(\\u.{0,4})|\\(.?)`)
	controls = strings.NewReplacer("t", "\t", "n", "\n", "r", "\r", "f", "\f")
)

func unescape(s string) (_ string, err error) {
	plain := escape.ReplaceAllStringFunc(s, func(text string) string {
		parts := escape.FindStringSubmatch(text)
		run, malformed, single := parts[1], parts[2], parts[3]
		if malformed != "" && err == nil {
			err = fmt.Errorf(`%q: want four hexadecimal digits after \u`, malformed)
		}
		var units []uint16
		for _, digits := range strings.Split(run, `\u`)[1:] {
			unit, _ := strconv.ParseUint(digits, 16, 16) // The pattern has checked them.
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units)) + controls.Replace(single)
	})
	return plain, err
}
