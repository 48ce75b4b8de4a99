package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func runbookCommand(*pflag.FlagSet) command {
	return command{
		use: "runbook [NAME]", short: "Print a runbook or another page of the manual, or list them",
		long: "The pages are part of this binary. NAME may also be the name of an alert, of a finding of diagnose or of an error\n" +
			"that a client gets, or the path that an alert, a finding, a log line or another page cites.",
		examples: []string{"runbook", "runbook stuck-group", "runbook ChanceryDiskFull", "runbook under-replicated", "runbook POLICY_VIOLATION"},
		local:    true,
		run: func(_ context.Context, s *session, args []string) error {
			if len(args) == 0 {
				return list(s, "pages", docs.Pages(), nil, "NAME KIND TITLE", func(p docs.Page) row {
					return row{p.Name, map[bool]string{true: "runbook", false: "manual"}[p.Runbook], p.Title}
				})
			}
			page, ok := docs.Find(args[0])
			if !ok {
				page, ok = docs.RunbookOf(args[0])
			}
			if !ok {
				page, ok = errorPage(args[0])
			}
			if !ok {
				return usagef("there is no page, alert, finding or error %q; 'chancery runbook' lists the pages", args[0])
			}
			if !s.forPeople() {
				return s.print(struct {
					docs.Page
					Markdown string `json:"markdown"`
				}{page, page.Markdown}, tableOf([]docs.Page{page}, "NAME", func(p docs.Page) row { return row{p.Name} }))
			}
			_, err := io.WriteString(s.cmd.OutOrStdout(), page.Markdown)
			return err
		},
		adjust: func(c *cobra.Command) {
			c.Aliases, c.SuggestFor = []string{"runbooks"}, []string{"docs", "manual"}
			c.ValidArgsFunction = func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				names := mapped(docs.Pages(), func(p docs.Page) string { return p.Name })
				return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, typed) }), cobra.ShellCompDirectiveNoFileComp
			}
		},
	}
}

// errorPage explains one of Kafka's errors: by the manual, or else by the protocol's own description.
func errorPage(name string) (docs.Page, bool) {
	name = strings.ToUpper(name)
	if page, ok := docs.CausesOf(name); ok {
		return page, true
	}
	for code := errcode.UnknownServerError; code <= errcode.ControllerIdNotRegistered; code++ {
		if code != errcode.None && code.Name() == name {
			text := fmt.Sprintf("# %s\n\n%s\n\nThe manual lists no causes of this error. Read the message that came with it, and run `chancery diagnose`.\n",
				name, code.Message())
			return docs.Page{Name: docs.ErrorsPage, Title: name, Markdown: text}, true
		}
	}
	return docs.Page{}, false
}
