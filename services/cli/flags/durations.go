package flags

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

var errNoDuration = errors.New("expected a time with its unit, such as 30m or 7d")

func parseDuration(text string) (time.Duration, error) {
	d, ok := kafkaadmin.ParseDuration(text)
	if !ok {
		return 0, errNoDuration
	}
	return d, nil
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

// Duration is pflag's DurationVar for a flag that also takes days.
func Duration(f *pflag.FlagSet, d *time.Duration, name string, value time.Duration, usage string) {
	*d = value
	f.Var((*durationValue)(d), name, usage)
}

// Period is for a duration that is sent in milliseconds, and whose default is the cluster's.
func Period(f *pflag.FlagSet, period *time.Duration, name, usage string) {
	f.Func(name, usage, func(text string) (err error) {
		*period, err = parseDuration(text)
		if *period < time.Millisecond {
			return errNoDuration
		}
		return err
	})
}
