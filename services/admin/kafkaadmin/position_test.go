package kafkaadmin

import (
	"testing"
	"time"
)

func TestParsePosition(t *testing.T) {
	now := time.Date(2026, 3, 3, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]Position{
		"Earliest": AtOffset(0), "now": BeforeEnd(0), "010": AtOffset(10), "-100": BeforeEnd(100),
		"-10m": AtTime(now.Add(-10 * time.Minute)), "-2d12h": AtTime(now.Add(-60 * time.Hour)), "-60000d": AtTime(time.Unix(0, 0)),
		"2026-03-03": AtTime(now.Add(-12 * time.Hour)), "2026-03-03 12:00": AtTime(now), "2026-03-03T11:00:00.000Z": AtTime(now), "@5": AtTime(time.UnixMilli(5)),
		"2026-03-03 11:00:00.000 UTC": AtTime(now), "2026-03-03\u00a011:00 utc": AtTime(now), "2026-03-03t11:00:00z": AtTime(now),
		"2026-03-03 13:00:00 +0200 EET": AtTime(now), "2026-03-03 12:00:00 CET": AtTime(now), "2026-03-03 12:00:00,000": AtTime(now),
		"2026-03-03 9:00 UTC-02": AtTime(now), "2026-03-03T16:30+05:30": AtTime(now), "2026-03-03 UTC": AtTime(now.Add(-11 * time.Hour)),
		"10 min ago": AtTime(now.Add(-10 * time.Minute)), "2h ago": AtTime(now.Add(-2 * time.Hour)),
		"2026-03-03 12:00 PST": {}, "2026-03-03 12:00 PM": {}, "2026-02-30": {}, "2026-03-03-05": {}, "10 ago": {}, "ago": {},
		"10m": {}, "+5": {}, "-": {}, "--5m": {}, "1,000": {}, "03/01/2026": {}, "@1772375400": {}, "9223372036854775808": {},
	} {
		if got, err := ParsePosition(text, now); got != want || (err != nil) != (want == Position{}) {
			t.Errorf("%s: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestOnlyRelativeTimesAreFixed(t *testing.T) {
	now := time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"-10m": "2026-03-03T11:50:00.000Z", "1h ago": "2026-03-03T11:00:00.000Z", "Now": "2026-03-03T12:00:00.000Z",
		"-100": "-100", "-0": "-0", "end": "end", "2026-03-01": "2026-03-01", "": "", "soon": "soon",
	} {
		if got := FixedPosition(text, now); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// ListOffsets would take a negative timestamp for one of its special values.
func FuzzParsePosition(f *testing.F) {
	f.Add("1969-12-31T23:59:59.999Z")
	f.Fuzz(func(t *testing.T, text string) {
		if p, _ := ParsePosition(text, time.Unix(1e9, 0)); p.n < 0 {
			t.Errorf("%q became %+v", text, p)
		}
	})
}

func TestOnlyADateWithoutAZoneIsSpelledOut(t *testing.T) {
	now := time.Unix(1e9, 0).In(time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"2026-03-01":        "2026-03-01 is read as 2026-03-01 00:00:00 CET, which is 2026-02-28 23:00:00 UTC",
		"2026-03-01T14:30Z": "", "-1y": "", "@1772375400000": "", "1200": "", "": "",
	} {
		if got := TimeReading(text, now); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
