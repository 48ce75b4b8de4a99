package cli

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestDurationFlagsTakeWhatTablesPrint(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"180d": 180 * day, age(int64(90_000)): 25 * time.Hour, "1.5ms": 1500 * time.Microsecond, "0": 0,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%s: got %v and %v, want %v", text, got, err, want)
		}
	}
	for commands := (Env{}).Commands(); len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		commands[0].Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			if err := f.Value.Set("2d"); err != nil {
				t.Errorf("%s --%s 2d: got %v, want it accepted", commands[0].CommandPath(), f.Name, err)
			}
		})
	}
}

func TestATimeCoversItsWholeSecond(t *testing.T) {
	for text, want := range map[string]string{
		"2026-03-01 18:01:54Z": "18:01:54.999", "2026-03-01T19:01:54+01:00": "18:01:54.999", "2026-03-01T18:01:54.000Z": "18:01:54.000",
		"2026-03-01T18:01:54.377Z": "18:01:54.377", "2026-03-01T19:01+01:00": "18:01:00.000", "@1772375400000": "14:30:00.000",
	} {
		var at time.Time
		f := new(pflag.FlagSet)
		timeFlag(f, &at, "at", "")
		err := f.Set("at", text)
		if got := at.UTC().Format("15:04:05.000"); err != nil || got != want {
			t.Errorf("%s: got %s and %v, want %s", text, got, err, want)
		}
	}
}
