// Package help writes the manual pages and the overview of all commands.
package help

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/session"
)

// ManCommand writes the documentation of all commands. It does without cobra/doc, whose Markdown parser every broker would load.
func ManCommand() *cobra.Command {
	var markdown bool
	c := &cobra.Command{Use: "man DIR", Short: "Write a manual page for each command into a directory", Args: session.ArgsFromUse}
	c.Example = "  chancery man ~/.local/share/man/man1"
	c.Flags().BoolVar(&markdown, "markdown", false, "write the single page commands.md instead")
	c.RunE = func(c *cobra.Command, args []string) error {
		err := os.MkdirAll(args[0], 0o755)
		write := func(name, text string) {
			writeErr := os.WriteFile(filepath.Join(args[0], name), []byte(text), 0o644)
			if err == nil {
				err = writeErr
			}
		}
		if markdown {
			write("commands.md", reference(c.Root()))
			return session.Failed(err)
		}
		for _, page := range Descendants(c.Root()) {
			write(pageName(page)+".1", manPage(page))
		}
		return session.Failed(err)
	}
	return c
}

// Descendants returns a command and all that are below it.
func Descendants(c *cobra.Command) []*cobra.Command {
	return append([]*cobra.Command{c}, lists.Flat(session.Children(c), Descendants)...)
}

func pageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

func describeFlag(f *pflag.Flag) (name, usage string) {
	value, usage := pflag.UnquoteUsage(f)
	name = strings.TrimSpace("--" + f.Name + " " + value)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if d := strings.Trim(f.DefValue, "[]"); d != "" && d != "false" && d != "0" && d != "0s" {
		usage += " (default " + d + ")"
	}
	return name, usage
}

// blocks rewrites a help text, in which indented lines are preformatted.
func blocks(text string, line func(text string, preformatted bool) string, begin, end string) string {
	var b strings.Builder
	inside := false
	for l := range strings.Lines(strings.TrimRight(text, "\n") + "\n\n") {
		indented := l[0] == ' ' || l[0] == '\t'
		if indented && !inside {
			b.WriteString(begin)
		} else if !indented && inside {
			b.WriteString(end)
		}
		inside = indented
		b.WriteString(line(l, inside))
	}
	return b.String()
}

func manPage(c *cobra.Command) string {
	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "\n.", "\n\\&.").Replace
	text := func(s string) string {
		return strings.TrimSuffix(blocks(s, func(line string, _ bool) string {
			if line == "\n" {
				return ".PP\n"
			}
			return `\&` + escape(line)
		}, ".nf\n", ".fi\n"), ".PP\n")
	}
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 \"\" Chancery \"Chancery Manual\"\n.nh\n.ad l\n.SH NAME\n%s \\- %s\n.SH SYNOPSIS\n%s.SH DESCRIPTION\n%s",
		escape(strings.ToUpper(pageName(c))), escape(pageName(c)), escape(c.Short), text(c.UseLine()), text(cmp.Or(c.Long, c.Short+".")))
	heading := ".SH COMMANDS\n"
	item := func(name, description string) {
		fmt.Fprintf(&b, "%s.TP\n\\fB%s\\fP\n%s", heading, escape(name), text(description))
		heading = ""
	}
	for _, child := range session.Children(c) {
		item(pageName(child)+"(1)", child.Short)
	}
	heading = ".SH OPTIONS\n"
	own, common := session.SplitFlags(c)
	own.AddFlagSet(common)
	own.VisitAll(func(f *pflag.Flag) { item(describeFlag(f)) })
	if c.Example != "" {
		b.WriteString(".SH EXAMPLES\n" + text(c.Example))
	}
	if c.HasParent() {
		fmt.Fprintf(&b, ".SH SEE ALSO\n.BR %s (1)\n", escape(pageName(c.Parent())))
	}
	return b.String()
}

func flagKey(f *pflag.Flag) string { return f.Name + " " + f.Usage + " " + f.DefValue }

// sharedFlags returns the flags that many commands have with one meaning, other than the common ones.
func sharedFlags(root *cobra.Command) *pflag.FlagSet {
	const many = 6
	shared := new(pflag.FlagSet)
	uses := map[string]int{}
	shared.SortFlags = true
	for _, c := range Descendants(root) {
		own, _ := session.SplitFlags(c)
		own.VisitAll(func(f *pflag.Flag) {
			uses[flagKey(f)]++
			if uses[flagKey(f)] == many && shared.Lookup(f.Name) == nil {
				shared.AddFlag(f)
			}
		})
	}
	return shared
}

// reference returns the Markdown page of all commands. Each flag is described once: at the top if many commands share it, and otherwise
// at the first command that has it, to which the later ones refer.
func reference(root *cobra.Command) string {
	escape := strings.NewReplacer("*", `\*`, "<", `\<`, "|", `\|`, "__", `\_\_`).Replace
	var b strings.Builder
	text := func(s string) {
		b.WriteString(blocks(s, func(line string, preformatted bool) string {
			if preformatted {
				return "    " + strings.TrimPrefix(line[1:], " ")
			}
			return escape(line)
		}, "\n", "\n"))
	}
	flags := func(set *pflag.FlagSet) {
		if set.HasFlags() {
			b.WriteString("| flag | meaning |\n|---|---|\n")
		}
		set.VisitAll(func(f *pflag.Flag) {
			name, usage := describeFlag(f)
			fmt.Fprintf(&b, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), escape(usage))
		})
		b.WriteString("\n")
	}
	b.WriteString("# Commands\n\n| command | purpose |\n|---|---|\n")
	for _, c := range session.Children(root) {
		fmt.Fprintf(&b, "| [%s](#%s) | %s |\n", c.Name(), pageName(c), escape(c.Short))
	}
	b.WriteString("\nThe commands that talk to a cluster share these flags:\n\n")
	_, common := session.SplitFlags(session.Env{}.Build(func(*pflag.FlagSet) session.Command { return session.Command{} }))
	flags(common)
	shared := sharedFlags(root)
	b.WriteString("These flags mean the same for every command that names them:\n\n")
	flags(shared)
	describedAt := map[string]*cobra.Command{}
	for _, c := range Descendants(root)[1:] {
		if c.Parent().Name() == "completion" {
			continue
		}
		fmt.Fprintf(&b, "%s %s\n\n", strings.Repeat("#", len(strings.Fields(c.CommandPath()))), c.CommandPath())
		own, _ := session.SplitFlags(c)
		if own.HasFlags() || !c.HasSubCommands() {
			text("  " + c.UseLine())
		}
		text(cmp.Or(c.Long, c.Short+"."))
		special := new(pflag.FlagSet)
		var places []string
		names := map[string][]string{}
		own.VisitAll(func(f *pflag.Flag) {
			var place string
			if same := shared.Lookup(f.Name); same != nil && flagKey(same) == flagKey(f) {
				place = "Shared flags"
			} else if first := describedAt[flagKey(f)]; first != nil {
				place = fmt.Sprintf("As for [%s](#%s)", strings.TrimPrefix(first.CommandPath(), root.Name()+" "), pageName(first))
			} else {
				describedAt[flagKey(f)] = c
				special.AddFlag(f)
				return
			}
			if names[place] == nil {
				places = append(places, place)
			}
			names[place] = append(names[place], "`--"+f.Name+"`")
		})
		flags(special)
		for _, place := range places {
			b.WriteString(place + ": " + strings.Join(names[place], ", ") + ".\n")
		}
		b.WriteString("\n")
		text(c.Example)
	}
	page := b.String()
	for strings.Contains(page, "\n\n\n") {
		page = strings.ReplaceAll(page, "\n\n\n", "\n\n")
	}
	return strings.TrimSpace(page) + "\n"
}
