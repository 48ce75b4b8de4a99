package flags

import (
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
)

// typedValue is one of pflag's values, which gets its text in pflag's form.
type typedValue struct {
	pflag.Value
	plain func(string) string
}

func (v typedValue) Set(text string) error { return v.Value.Set(v.plain(text)) }

// ReadAsForms lets a flag take numbers and lists as the console's forms do.
func ReadAsForms(f *pflag.Flag) {
	switch f.Value.Type() {
	case "int", "int16", "int32", "int64":
		f.Value = typedValue{f.Value, units.Ungroup}
	case "stringSlice":
		f.Value = typedValue{f.Value, plainList}
	}
}

// plainList leaves a list with quotes to pflag, since its items may have commas.
func plainList(text string) string {
	if strings.Contains(text, `"`) {
		return text
	}
	return strings.Join(lists.Split(text), ",")
}
