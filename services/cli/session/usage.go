package session

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/base/lists"
)

const (
	commonAnnotation = "common"
	helpWidth        = 120
)

// markCommon sets flags apart in help texts, because all client commands have them.
func markCommon(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f.Lookup(name).Annotations = map[string][]string{commonAnnotation: {}}
	}
}

// SplitFlags separates a command's own flags from those that all commands have.
func SplitFlags(c *cobra.Command) (own, common *pflag.FlagSet) {
	own = new(pflag.FlagSet)
	common = new(pflag.FlagSet)
	add := func(f *pflag.Flag) {
		if _, ok := f.Annotations[commonAnnotation]; ok {
			common.AddFlag(f)
		} else if f.Name != "help" && !f.Hidden {
			own.AddFlag(f)
		}
	}
	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	return own, common
}

func writeUsage(c *cobra.Command) error {
	own, common := SplitFlags(c)
	text := "Usage:\n  " + c.UseLine() + "\n"
	for _, part := range [][2]string{{"Examples", c.Example}, {"Flags", own.FlagUsagesWrapped(helpWidth)}, {"Common flags", common.FlagUsagesWrapped(helpWidth)}} {
		if part[1] != "" {
			text += "\n" + part[0] + ":\n" + strings.TrimRight(part[1], "\n") + "\n"
		}
	}
	_, err := fmt.Fprint(c.OutOrStderr(), text)
	return err
}

// Children returns the subcommands that the help lists.
func Children(c *cobra.Command) []*cobra.Command {
	return lists.Filter(c.Commands(), (*cobra.Command).IsAvailableCommand)
}
