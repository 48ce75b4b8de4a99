package units

import (
	"regexp"
	"strconv"
	"strings"
)

// grouped is a whole number as the console prints it.
var grouped = regexp.MustCompile(`^-?[1-9]\d{0,2}(,\d{3})+$`)

// Ungroup takes the commas out of a whole number such as 20,000, and the spaces around any text. Since a count has no fraction,
// its comma cannot be a decimal one.
func Ungroup(text string) string {
	text = strings.TrimSpace(text)
	if grouped.MatchString(text) {
		return strings.ReplaceAll(text, ",", "")
	}
	return text
}

// Count reads a whole number.
func Count(text string) (_ int64, ok bool) {
	n, err := strconv.ParseInt(Ungroup(text), 10, 64)
	return n, err == nil
}

// Bool reads true, on and yes, and their opposites.
func Bool(text string) (value, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "on", "yes":
		return true, true
	case "false", "off", "no":
		return false, true
	}
	return false, false
}

// letterSize ends in a letter such as M or G.
var letterSize = regexp.MustCompile(`(?i)[\d ][kmgtpe]$`)

// Size reads bytes, or bytes a second, where no config is concerned. Only there may 50M stand for 50MB: in a config,
// those who come from Java would mean 50MiB.
func Size(text string) (_ int64, ok bool) {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/s")
	if _, err := strconv.ParseFloat(text, 64); err == nil || letterSize.MatchString(text) {
		text += "B"
	}
	plain, err := Plain(".bytes", text)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(plain, 10, 64)
	return n, err == nil
}

// LacksUnit reports whether a retention is a bare number other than Kafka's marks: -1 for forever, and -2 for a local retention
// that follows the whole one. Whoever types 30 does not want to lose the records after 30 ms.
func LacksUnit(key, text string) bool {
	n, err := strconv.ParseFloat(Ungroup(text), 64)
	isRetention := strings.Contains(key, "retention.") && !strings.Contains(key, "check") && (Of(key) == Milliseconds || Of(key) == Bytes)
	isMark := n == -1 || n == -2 && strings.Contains(key, "local.")
	return err == nil && isRetention && !isMark
}
