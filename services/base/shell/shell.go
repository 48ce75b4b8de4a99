// Package shell writes the words of commands that people paste into a POSIX shell. It must never run one.
package shell

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w.,:/=-]+$`)

// Word quotes a text if a shell could read it as anything but that one word.
func Word(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
