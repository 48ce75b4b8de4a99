// Package yamlsyntax explains why a file is not valid YAML. It never quotes the file, which may have secrets.
package yamlsyntax

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var libraryError = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)

// Explain returns the line of the library's error, and its message with the usual cause.
func Explain(data []byte, err error) (line int, message string) {
	line = 1
	message = err.Error()
	if m := libraryError.FindStringSubmatch(message); m != nil {
		line, _ = strconv.Atoi(m[1])
		line = max(1, line)
		message = m[2]
	}
	lines := bytes.SplitN(data, []byte("\n"), line+2)
	near := string(bytes.Join(lines[min(line-1, len(lines)):min(line+1, len(lines))], []byte("\n")))
	// After a no-break space a value goes on, so the library notices it only in the next line.
	before := lines[max(0, min(line-2, len(lines)-1))]
	switch {
	case strings.Contains(near, "```"):
		message += "; remove the ``` lines of Markdown"
	case strings.Contains(near, "\t"):
		message += "; indent with spaces, not tabs"
	case strings.Contains(near, "\u00a0"):
		message += "; there is a no-break space, where an ordinary one must be"
	case bytes.Contains(before, []byte("\u00a0")):
		message += "; the line before has a no-break space, where an ordinary one must be"
	case strings.Contains(near, "<<<<<<<"), strings.Contains(near, "======="):
		message += "; this looks like an unresolved merge conflict"
	case strings.Contains(near, "*"):
		message += "; a name that starts with * needs quotes"
	}
	return line, "this is not valid YAML: " + message
}

// IsPasted reports whether a character comes from a word processor or a web page, rather than from the user.
func IsPasted(c rune) bool {
	return c > unicode.MaxASCII && (unicode.IsSpace(c) || unicode.In(c, unicode.Cf, unicode.Pi, unicode.Pf) || c == '„')
}
