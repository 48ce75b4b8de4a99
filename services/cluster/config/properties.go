package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// property is a key with its value and the line on which it begins.
type property struct {
	key, value string
	line       int
}

// exported matches a line of a shell script. In Java all such lines have the key "export", so the last would hide the others from
// whoever reports them.
var exported = regexp.MustCompile(`^export\s+([\w.]+)=(.*)`)

// variableLine matches a line of a .env file. A backslash is text there, as in C:\users\.
var variableLine = regexp.MustCompile(`^[ \t]*(export\s+)?[A-Z][A-Z0-9_]*[ \t]*=`)

// parse reads Java's properties syntax: comments begin with # or !, a key ends at the first =, : or blank, a backslash at
// the end of a line continues on the next one, and \t, \n, \r, \f and \uXXXX are what they are in Java. Text that is not
// UTF-8 is taken for Latin-1, as Java reads all of it.
func parse(data []byte) ([]property, error) {
	text, err := decode(data)
	if err == nil && !utf8.ValidString(text) {
		text, err = charmap.ISO8859_1.NewDecoder().String(text)
	}
	if err != nil {
		return nil, err
	}
	var properties []property
	for _, l := range logicalLines(text) {
		rawKey, rawValue := splitProperty(l.text)
		if match := exported.FindStringSubmatch(l.text); match != nil {
			rawKey = "export " + match[1]
			rawValue = match[2]
		}
		key, err := unescape(rawKey)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		value, err := unescape(rawValue)
		if err != nil && variableLine.MatchString(l.text) {
			value = rawValue
		} else if err != nil {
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

// isFollowedByVariable reports whether a line is a variable, and so is the next, which a backslash must then not swallow.
func isFollowedByVariable(line string, rest []string) bool {
	return len(rest) > 0 && variableLine.MatchString(line) && variableLine.MatchString(rest[0])
}

// logicalLines joins lines that end in a backslash, and leaves out empty lines and comments.
func logicalLines(text string) []logicalLine {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	var lines []logicalLine
	var joined *logicalLine
	physical := strings.Split(text, "\n")
	for i, line := range physical {
		line = strings.TrimLeft(line, blanks)
		if joined == nil {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			joined = &logicalLine{number: i + 1}
		}
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		// Only the first line can be a variable. A later one may just look like it, as OU=sales does in a distinguished name.
		endsVariable := joined.text == "" && isFollowedByVariable(line, physical[i+1:])
		if backslashes%2 == 1 && !endsVariable {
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

// splitProperty finds the end of the key: the first =, : or blank that has no backslash before it.
func splitProperty(line string) (key, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
			continue
		}
		if strings.IndexByte("=:"+blanks, line[i]) >= 0 {
			end = i
			break
		}
	}
	rest := strings.TrimLeft(line[end:], blanks)
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], blanks)
	}
	return line[:end], rest
}

func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			b.WriteByte(s[i])
			continue
		}
		i++
		if i == len(s) {
			break // A backslash at the end stands for nothing.
		}
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			r, n, err := unescapeUnicode(s[i-1:])
			if err != nil {
				return "", err
			}
			b.WriteRune(r)
			i += n - len(`\u`)
		default:
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}

// unescapeUnicode reads the \uXXXX that s begins with, two of them for a character outside the basic plane, and says how
// long they are.
func unescapeUnicode(s string) (r rune, length int, err error) {
	const one = len(`\uXXXX`)
	unit := func(s string) (rune, bool) {
		if len(s) < one || s[:2] != `\u` {
			return 0, false
		}
		n, err := strconv.ParseUint(s[2:one], 16, 16)
		return rune(n), err == nil
	}
	first, ok := unit(s)
	if !ok {
		return 0, 0, fmt.Errorf(`%.*q: expected four hexadecimal digits after \u`, one, s)
	}
	if utf16.IsSurrogate(first) {
		if second, ok := unit(s[one:]); ok {
			if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
				return r, 2 * one, nil
			}
		}
	}
	return first, one, nil
}
