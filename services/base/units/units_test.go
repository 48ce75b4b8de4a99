package units

import (
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestPlain(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", "7d", "604800000"},
		{"retention.ms", " 1h 30m", "5400000"},
		{"retention.ms", "1.5s", "1500"},
		{"retention.ms", "2w", "1209600000"},
		{"retention.ms", "Forever", "-1"},
		{"retention.ms", "-1", "-1"},
		{"retention.ms", "9223372036854775807", "9223372036854775807"},
		{"retention.ms", "1M", "error: such as 500ms"},
		{"retention.ms", "180 days", "15552000000"},
		{"retention.ms", "1 hour 30 minutes", "5400000"},
		{"retention.ms", "17.8 min", "1068000"},
		{"retention.ms", "30 Days", "2592000000"},
		{"retention.ms", "2\u00a0Hrs  5 secs", "7205000"},
		{"retention.ms", "3,650 days", "315360000000"},
		{"retention.bytes", "no limit", "-1"},
		{"retention.bytes", "2Gi", "2147483648"},
		{"retention.bytes", "512 bytes", "512"},
		{"retention.bytes", "1,500MB", "error: such as 512KiB"},
		{"retention.ms", "1 fortnight", "error: such as 500ms"},
		{"retention.bytes", "7 days", "error: such as 512KiB"},
		{"retention.ms", "1,000", "error: number of milliseconds"},
		{"retention.ms", "-7d", "error: number of milliseconds"},
		{"retention.ms", "1GiB", "error: number of milliseconds"},
		{"retention.ms", "99999999999999d", "error: too large"},
		{"segment.ms", "forever", "forever"},
		{"log.retention.hours", "3d", "72"},
		{"log.retention.hours", "90m", "error: not a whole number of hours"},
		{"segment.bytes", "1.5GiB", "1610612736"},
		{"segment.bytes", "50 mb", "50000000"},
		{"segment.bytes", "1g", "error: such as 512KiB"},
		{"segment.bytes", "1GiB1MiB", "error: such as 512KiB"},
		{"segment.bytes", "1MiB/s", "error: such as 512KiB"},
		{"producer_byte_rate", "1MiB/s", "1048576"},
		{"producer_byte_rate", "100/s", "100"},
		{"max.local.bytes", "unlimited", "unlimited"},
		{"broker.rack", "1d", "1d"},
	} {
		got, err := Plain(c[0], c[1])
		if want, fails := strings.CutPrefix(c[2], "error: "); fails != (err != nil) || fails && !strings.Contains(err.Error(), want) || !fails && got != want {
			t.Errorf("%s=%s: got %q, %v; want %s", c[0], c[1], got, err, c[2])
		}
	}
}

func TestWhatPeopleType(t *testing.T) {
	for text, want := range map[string]int64{"50M": 50e6, "1.5 GiB/s": 3 << 29, "1ki": 1024, "1k": 1000, "100": 100, "100/s": 100, "1,5MB": 0, "7d": 0, "": 0} {
		if got, ok := Size(text); got != want || ok != (want > 0) {
			t.Errorf("the size %q: got %d, %t; want %d", text, got, ok, want)
		}
	}
	for text, want := range map[string]int64{"20,000": 20000, " 7 ": 7, "1,5": 0, "0,100": 0, "1.000": 0} {
		if got, ok := Count(text); got != want || ok != (want > 0) {
			t.Errorf("the count %q: got %d, %t; want %d", text, got, ok, want)
		}
	}
	for setting, want := range map[string]bool{
		"retention.ms=30": true, "retention.ms=0": true, "retention.ms=-2": true, "log.retention.bytes=1,000": true,
		"retention.ms=-1": false, "local.retention.ms=-2": false, "retention.ms=30d": false, "segment.ms=30": false, "log.retention.hours=30": false,
	} {
		if key, text, _ := strings.Cut(setting, "="); LacksUnit(key, text) != want {
			t.Errorf("%s lacks a unit: got %t, want %t", setting, !want, want)
		}
	}
}

func TestReadable(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", "1209600000", "14d"}, {"retention.ms", "90000", "90s"}, {"retention.ms", "7", "7ms"}, {"retention.bytes", "-1", "forever"},
		{"log.retention.hours", "168", "7d"}, {"segment.bytes", "1073741824", "1GiB"}, {"segment.bytes", "1001", "1001"}, {"flush.messages", "1024", "1024"},
		{"max.local.bytes", "10000000000", "10GB"}, {"segment.bytes", "1048576000", "1000MiB"}, {"producer_byte_rate", "500000", "500KB"},
	} {
		if got := Readable(c[0], c[1]); got != c[2] {
			t.Errorf("%s=%s: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.SampledFrom([]string{"retention.ms", "a.seconds", "a.minutes", "a.hours", "retention.bytes", "a_byte_rate"}).Draw(t, "key")
		n := strconv.FormatInt(rapid.Int64().Draw(t, "n")*rapid.SampledFrom([]int64{1, 1000, 1024, 60_000}).Draw(t, "factor"), 10)
		if got, err := Plain(key, Readable(key, n)); got != n || err != nil {
			t.Fatalf("%s=%s came back as %s, %v", key, n, got, err)
		}
	})
}

func FuzzPlain(f *testing.F) {
	f.Add("1h30m")
	f.Add("1.5GiB/s")
	f.Fuzz(func(t *testing.T, text string) {
		for _, key := range []string{"retention.ms", "a_byte_rate"} {
			got, err := Plain(key, text)
			if _, notNumber := strconv.ParseInt(got, 10, 64); err == nil && got != text && notNumber != nil {
				t.Errorf("%s=%q became %q, want a number", key, text, got)
			}
		}
	})
}

func TestAmbiguousTimesAreSpelledOut(t *testing.T) {
	for text, want := range map[string]string{
		"12m": "12 minutes", "60m": "1 hour", "1y": "365 days", "6mo": "180 days", "2 years": "730 days", "1y6mo": "545 days",
		"7d": "", "3 days": "", "1h30m": "", "500ms": "", "0m": "", "1000": "", "forever": "", "1M": "",
	} {
		if _, got, _ := strings.Cut(Reading("retention.ms", text), " is read as "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
