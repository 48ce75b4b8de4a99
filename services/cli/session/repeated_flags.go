package session

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RefuseRepeatedFlags fails if a command line gives several values to a flag that takes one. Only the last would count, and the command would
// succeed without the others. Amounts, formats and the flags that all commands have are exempt, so that a word at the end can override an
// alias. line has all words after the program's name.
func RefuseRepeatedFlags(c *cobra.Command, line []string) error {
	if c.DisableFlagParsing {
		return nil
	}
	values := map[string]string{}
	// A set of its own leaves the command's arguments as they are. ParseAll sets no value.
	again := pflag.NewFlagSet("", pflag.ContinueOnError)
	again.SetOutput(io.Discard)
	again.SetNormalizeFunc(c.Flags().GetNormalizeFunc())
	again.AddFlagSet(c.Flags())
	var repeated error
	_ = again.ParseAll(line, func(f *pflag.Flag, value string) error { // The command has parsed the line already.
		if first, isRepeated := values[f.Name]; isRepeated && first != value && takesOneValue(f) {
			repeated = cmp.Or(repeated, fmt.Errorf("--%s is given more than once, but takes only one value", f.Name))
		}
		values[f.Name] = value
		return nil
	})
	return repeated
}

// takesOneValue tells a flag that adds up by its type, or else by the word in its help by which users tell it.
func takesOneValue(f *pflag.Flag) bool {
	_, isCommon := f.Annotations[commonAnnotation]
	kind := f.Value.Type()
	isList := strings.HasSuffix(kind, "Slice") || strings.HasSuffix(kind, "Array") || strings.HasPrefix(kind, "stringTo")
	isSwitch := f.NoOptDefVal != ""
	placeholder, _ := pflag.UnquoteUsage(f)
	selectsNothing := slices.Contains([]string{"BYTES", "SIZE", "DURATION", "FORMAT", "CODEC"}, placeholder)
	return !isCommon && !selectsNothing && !isList && !isSwitch && !strings.Contains(f.Usage, "repeatable")
}
