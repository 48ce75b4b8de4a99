package kafkaadmin

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// datePattern has a date, a time of day and a zone. It takes RFC 3339, what pages and commands print, and the forms of Go's, Java's
// and Python's logs.
var datePattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:(?:T|,? )(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?)? ?(.*)$`)

// zonePattern is a distance from UTC. Go prints the zone's name after it.
var zonePattern = regexp.MustCompile(`^(?:UTC|GMT)? ?([+-]\d\d)(?::?(\d\d))?(?: [A-Z]+)?$`)

// parseTime reads a date or a time ago. It is the only reader of the times that people enter, and ParsePosition is the way to it.
func parseTime(text string, now time.Time) (time.Time, bool) {
	text = strings.Join(strings.Fields(text), " ") // Text that was copied from a page may have other spaces.
	if t, ok := parseTimeAgo(text, now); ok {
		return t, true
	}
	parts := datePattern.FindStringSubmatch(strings.ToUpper(text))
	if parts == nil {
		return time.Time{}, false
	}
	const layout = "2006-01-02 15:04:05"
	clock := parts[1] + " " + cmp.Or(parts[2], "00:00") + cmp.Or(parts[3], ":00")
	var t time.Time
	var err error
	switch zone, distance := parts[4], zonePattern.FindStringSubmatch(parts[4]); {
	case zone == "":
		t, err = time.ParseInLocation(layout, clock, now.Location())
	case zone == "Z" || zone == "UTC" || zone == "GMT":
		t, err = time.Parse(layout, clock)
	case distance != nil && parts[2] != "":
		t, err = time.Parse(layout+"-0700", clock+distance[1]+cmp.Or(distance[2], "00"))
	default:
		// Other names are ambiguous, so only those of the local zone count. For an unknown one, Go makes up a zone at UTC.
		t, err = time.ParseInLocation(layout+" MST", clock+" "+zone, now.Location())
		return t, err == nil && t.Location() == now.Location()
	}
	return t, err == nil
}

// precisionOf returns the unit of the last part that a time has as it is written.
func precisionOf(text string) time.Duration {
	switch parts := datePattern.FindStringSubmatch(strings.ToUpper(strings.Join(strings.Fields(text), " "))); {
	case parts == nil, len(parts[3]) > len(":00"):
		return time.Millisecond
	case parts[3] != "":
		return time.Second
	case parts[2] != "":
		return time.Minute
	}
	return 24 * time.Hour
}

// parseTimeAgo reads "-10m" and "10 min ago".
func parseTimeAgo(text string, now time.Time) (time.Time, bool) {
	length, isAgo := strings.CutPrefix(text, "-")
	if fields := strings.Fields(text); !isAgo && len(fields) > 1 && strings.EqualFold(fields[len(fields)-1], "ago") {
		length = strings.Join(fields[:len(fields)-1], " ")
		isAgo = true
	}
	ago, ok := ParseDuration(length)
	return now.Add(-ago), isAgo && ok && ago >= 0
}
