package cli

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/kafka/units"
)

var errNoDuration = errors.New("expected a time with its unit, such as 30m or 7d")

// parseDuration reads Go's durations, and those of configs and tables, which also have days.
func parseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	plain, _ := units.Plain(".ms", text)        // An error leaves no number.
	ms, err := strconv.ParseUint(plain, 10, 43) // A duration has no room for more.
	if err != nil || plain == text {
		return 0, errNoDuration
	}
	return time.Duration(ms) * time.Millisecond, nil
}

type durationValue time.Duration

func (*durationValue) Type() string { return "duration" }

func (d *durationValue) String() string {
	if *d == 0 {
		return "0" // The help leaves out only this default.
	}
	return time.Duration(*d).String()
}

func (d *durationValue) Set(text string) error {
	parsed, err := parseDuration(text)
	*d = durationValue(parsed)
	return err
}

// DurationFlag is pflag's DurationVar for a flag that also takes days.
func DurationFlag(f *pflag.FlagSet, d *time.Duration, name string, value time.Duration, usage string) {
	*d = value
	f.Var((*durationValue)(d), name, usage)
}

// periodFlag is for a duration that is sent in milliseconds, and whose default is the cluster's.
func periodFlag(f *pflag.FlagSet, period *time.Duration, name, usage string) {
	f.Func(name, usage, func(text string) (err error) {
		*period, err = parseDuration(text)
		if *period < time.Millisecond {
			return errNoDuration
		}
		return err
	})
}
