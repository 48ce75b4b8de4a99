package tenants

import (
	"context"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsShare(f *pflag.FlagSet) session.Command {
	as := f.String("as", "", "the reader's `NAME` for the topic (default: the owner's)")
	var accepts bool
	flags.AcceptCollisions(f, &accepts)
	return shareCommand(f, tenant.Share, as, &accepts, "shared", session.Command{
		Use: "share TOPIC", Short: "Let another tenant read a topic, without a copy",
		Long: "The reader uses its own groups, ACLs and quotas, and cannot change the topic.\n" +
			"It finds the topic's schemas at its schema registry's URL followed by /shared/NAME. The command fails if one of\n" +
			"the topic's schema ids means another schema in the reader's own registry.",
		Examples: []string{"tenants share @acme/orders --with globex", "tenants share @acme/orders --with globex --as acme.orders"},
	})
}

func tenantsUnshare(f *pflag.FlagSet) session.Command {
	return shareCommand(f, tenant.Unshare, new(""), new(false), "unshared", session.Command{
		Use: "unshare TOPIC", Short: "Stop sharing a topic with a tenant",
		Long:     "For the reader, the topic is then deleted: its consumer groups lose their offsets in it.",
		Examples: []string{"tenants unshare @acme/orders --with globex"},
	})
}

func shareCommand(f *pflag.FlagSet, action tenant.Action, as *string, accepts *bool, status string, spec session.Command) session.Command {
	reader := f.String("with", "", "the `TENANT` that reads the topic")
	spec.Risky = true
	spec.AdminPort = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		if *reader == "" {
			return session.Usagef("name the tenant that reads the topic with --with")
		}
		all, err := changeTenant(ctx, s, *reader, action, tenant.ShareConfigs(args[0], *as, *accepts))
		if err != nil && !s.Port.Used() {
			return session.WithAdvice(err, suggestSharedTopic(ctx, s, args[0]))
		}
		if err == nil && action == tenant.Share {
			noteOwnersPool(s, all, args[0], *reader)
		}
		if err == nil && action == tenant.Unshare {
			s.Say("The groups of %s lose their offsets in the topic.", *reader)
		}
		return s.DoneUnless(err, "TOPIC", status, args[0])
	}
	return spec
}

// suggestSharedTopic looks the topic up itself, because the cluster's refusal is only a text.
func suggestSharedTopic(ctx context.Context, s *session.Session, written string) string {
	topic, err := s.Admin.ResolveName(ctx)(tenantname.Topic, written)
	if err != nil {
		return ""
	}
	_, missing := s.Admin.Topics(ctx, topic)
	s.ShownTenants = s.AllTenants(s.Cmd.Context())
	return strings.TrimSpace(s.SuggestTopic(missing))
}

func tenantsShares(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "shares", Short: "List the shared topics", Examples: []string{"tenants shares"},
		Long: "An owner sees who reads its topics. A reader sees only its own names for them.",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			shares, err := report.Shares.Get(ctx, s.Client, report.Query{})
			return session.List(s, "shared topics", shares.Rows, err, "TOPIC READER AS", func(x report.Share) output.Row {
				return output.Row{x.Source(), x.Reader, x.As}
			})
		},
	}
}
