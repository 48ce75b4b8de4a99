// Package troubleshoot has the commands diagnose, runbook and bundle.
package troubleshoot

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// Diagnose defines 'chancery diagnose'.
func Diagnose(f *pflag.FlagSet) session.Command {
	var o diagnose.Options
	f.StringArrayVarP(&o.Topics, "topic", "t", nil, "only what affects `TOPIC`; repeatable")
	f.StringArrayVarP(&o.Groups, "group", "g", nil, "only what affects `GROUP`; repeatable")
	f.BoolVar(&o.Production, "production", false, "also go through the checklist for production, and fail if a part of it cannot be checked")
	flags.Duration(f, &o.OlderThan, "older-than", diagnose.DefaultOlderThan, "how long a group must stand still, or a transaction stay open")
	return session.Command{
		Use: "diagnose", Short: "Explain what is wrong: cause, proof and next step",
		Long: "It looks for offline and under-replicated partitions, refused writes, groups that stand still, hanging transactions,\n" +
			"late tiering, throttled clients and overload. It changes nothing. The exit code is 3 if it finds a problem.",
		Examples: []string{"diagnose", "diagnose --production", "diagnose --group billing", "diagnose --topic orders -o json"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			if o.Production && len(o.Topics)+len(o.Groups) > 0 {
				return session.Usagef("--production is for the whole cluster: leave out --topic and --group")
			}
			o.Tenants = s.OutputTenants()
			d, err := diagnose.Run(ctx, s.Client, o)
			if err != nil {
				return err
			}
			if ctx.Err() != nil && d.Healthy() {
				return fmt.Errorf("the checks did not finish within %v: raise --timeout", s.Timeout)
			}
			if err := printDiagnosis(s, d); err != nil {
				return err
			}
			problems := slices.DeleteFunc(d.Findings, func(f diagnose.Finding) bool { return f.Severity == diagnose.Info })
			switch {
			case len(problems) > 0:
				return fmt.Errorf("%w %s", session.ErrFound, phrase.Count(len(problems), "problem"))
			case o.Production && len(d.Unchecked) > 0:
				return errors.New("the checklist is not complete: see what is unchecked, and run this as a super user")
			}
			return nil
		},
		Adjust: func(c *cobra.Command) { c.SuggestFor = []string{"health", "status", "doctor"} },
	}
}

func printDiagnosis(s *session.Session, d *diagnose.Diagnosis) error {
	if !s.ForPeople() {
		return s.Print(d, output.TableOf(d.Findings, "CHECK", func(f diagnose.Finding) output.Row { return output.Row{f.Check} }))
	}
	w := bufio.NewWriter(s.Cmd.OutOrStdout())
	labeled := func(label string, lines ...string) {
		for _, line := range lines {
			if line != "" {
				fmt.Fprintf(w, "%-10s %s\n", label, browse.Escape(line))
				label = ""
			}
		}
	}
	for _, f := range d.Findings {
		labeled(strings.ToUpper(string(f.Severity)), f.Summary+" ["+f.Check+"]")
		labeled("  Cause", f.Cause)
		labeled("  Proof", f.Proof...)
		labeled("  Next", f.Next)
		labeled("  Run", output.Map(f.Commands, s.Suggest)...)
		if page, ok := docs.Find(f.Runbook); ok {
			labeled("  Runbook", "chancery runbook "+page.Name)
		}
		fmt.Fprintln(w)
	}
	labeled("UNCHECKED", d.Unchecked...)
	if summary := d.RemoteCheck.String(); summary != "" {
		fmt.Fprintf(w, "Remote segments: %s.\n", summary)
	}
	opening := "Checked"
	switch {
	case len(d.Unchecked) > 0:
		opening = "Checked only in part:"
	case d.Healthy():
		opening = "No problems found in"
	}
	fmt.Fprintf(w, "%s %s, %s, %s and %s.\n", opening, phrase.Count(d.Nodes, "node"), phrase.Count(d.Topics, "topic"), phrase.Count(d.Partitions, "partition"), phrase.Count(d.Groups, "group"))
	return w.Flush()
}
