package session

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// NoArgs refuses arguments to a command that takes none: most likely a subcommand was meant.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
	if meant := meantCommand(c, args[0]); meant != "" {
		text += ", did you mean " + meant + "?"
	} else if near := c.SuggestionsFor(args[0]); len(near) > 0 {
		text += ", did you mean " + strings.Join(near, " or ") + "?"
	}
	return errors.New(text)
}

// ArgsFromUse checks the arguments against the usage line, where they are NAME, [NAME], NAME... or [NAME...], before any flags.
func ArgsFromUse(c *cobra.Command, args []string) error {
	most := 0
	for i, word := range strings.Fields(c.Use)[1:] {
		if strings.HasPrefix(strings.TrimLeft(word, "[("), "-") {
			break
		}
		if word[0] != '[' && i >= len(args) {
			return fmt.Errorf("missing %s: expected %s", strings.TrimSuffix(word, "..."), c.UseLine())
		}
		most++
		if strings.HasSuffix(strings.TrimSuffix(word, "]"), "...") {
			most += len(args)
		}
	}
	if len(args) > most {
		return fmt.Errorf("unexpected argument %q: expected %s", args[most], c.UseLine())
	}
	return nil
}

// ParseSelections reads arguments of the form TOPIC[:PARTITIONS], and leaves their patterns as they are.
func ParseSelections(args []string) ([]kafkaadmin.Selection, error) {
	selections, err := lists.Try(args, kafkaadmin.ParseSelection)
	return selections, AsUsage(err)
}

// Require is cobra's MarkFlagRequired with a message that shows the usage line.
func (s *Session) Require(flags ...string) error {
	for _, name := range flags {
		if !s.Cmd.Flags().Changed(name) {
			return Usagef("missing --%s: expected %s", name, s.Cmd.UseLine())
		}
	}
	return nil
}

// Exclusive refuses the first flag together with any of the others.
func (s *Session) Exclusive(flags ...string) error {
	given := lists.Filter(flags, s.Cmd.Flags().Changed)
	if len(given) > 1 && given[0] == flags[0] {
		return Usagef("--%s and --%s cannot be combined", given[0], given[1])
	}
	return nil
}
