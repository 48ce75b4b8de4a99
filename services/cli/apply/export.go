package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// Export defines 'chancery export'.
func Export(f *pflag.FlagSet) session.Command {
	only := f.StringSlice("only", nil, "only `SECTION,...`: "+flags.OneOf(sections()))
	return session.Command{
		Use:   "export [PATTERN...]",
		Short: "Write topics, schemas, configs, ACLs, quotas, users, tenants, policies and links as a file for 'chancery apply'",
		Long: "In a pattern, * and ? are wildcards. ACLs are matched by their principal, and quotas by a text such as user=alice.\n" +
			"Passwords and secret configs are left out, as are internal topics and what tenants have made. A tenant's own export\n" +
			"leaves out what only the operator can change.",
		Examples: []string{"export > cluster.yaml", "export 'shop.*' --only topics > shop.yaml"}, Formats: []string{output.FormatYAML}, Unbounded: true,
		Run: func(ctx context.Context, s *session.Session, patterns []string) error {
			kinds, err := kindsOf(*only)
			if err != nil {
				return err
			}
			if len(patterns) == 0 {
				patterns = []string{"*"}
			}
			target, err := manifestTarget(ctx, s)
			if err != nil {
				return err
			}
			text, err := target.Export(ctx, kinds, patterns)
			if err != nil {
				return fmt.Errorf("%w; --only leaves sections out", err)
			}
			if len(text) == 0 {
				s.Say("Nothing matches.")
			}
			if target.LeavesOutTenants(ctx, kinds) {
				s.Say("This leaves out the topics, schemas, groups, users, quotas and ACLs of tenants. Export those with each tenant's credentials.")
			}
			_, err = s.Cmd.OutOrStdout().Write(text)
			return err
		},
	}
}

func sections() []string { return output.Map(manifest.Kinds(), manifest.Kind.Section) }

// kindsOf returns the kinds in the sections that --only names, or all without it.
func kindsOf(only []string) ([]manifest.Kind, error) {
	if len(only) == 0 {
		return manifest.Kinds(), nil
	}
	for _, name := range only {
		if !slices.Contains(sections(), name) {
			return nil, session.Usagef("--only %s: expected %s", name, flags.OneOf(sections()))
		}
	}
	return lists.Filter(manifest.Kinds(), func(k manifest.Kind) bool { return slices.Contains(only, k.Section()) }), nil
}
