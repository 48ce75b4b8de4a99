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
