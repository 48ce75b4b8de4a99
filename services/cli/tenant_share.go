package cli

import (
	"context"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsShare(f *pflag.FlagSet) command {
	as := f.String("as", "", "the reader's `NAME` for the topic (default: the owner's)")
	var accepts bool
	acceptCollisionsFlag(f, &accepts)
	return shareCommand(f, tenant.Share, as, &accepts, "shared", command{
		use: "share TOPIC", short: "Let another tenant read a topic, without a copy",
		long: "The reader uses its own groups, ACLs and quotas, and cannot change the topic.\n" +
			"It finds the topic's schemas at its schema registry's URL followed by /shared/NAME. The command fails if one of\n" +
			"the topic's schema ids means another schema in the reader's own registry.",
		examples: []string{"tenants share @acme/orders --with globex", "tenants share @acme/orders --with globex --as acme.orders"},
	})
}

func tenantsUnshare(f *pflag.FlagSet) command {
	return shareCommand(f, tenant.Unshare, new(""), new(false), "unshared", command{
		use: "unshare TOPIC", short: "Stop sharing a topic with a tenant",
		long:     "For the reader, the topic is then deleted: its consumer groups lose their offsets in it.",
		examples: []string{"tenants unshare @acme/orders --with globex"},
	})
}

func shareCommand(f *pflag.FlagSet, action tenant.Action, as *string, accepts *bool, status string, spec command) command {
	reader := f.String("with", "", "the `TENANT` that reads the topic")
	spec.risky = true
	spec.adminPort = true
	spec.run = func(ctx context.Context, s *session, args []string) error {
		if *reader == "" {
			return usagef("name the tenant that reads the topic with --with")
		}
		_, err := s.changeTenant(ctx, *reader, action, tenant.ShareConfigs(args[0], *as, *accepts))
		if err != nil && !s.port.used() {
			return explained{err, s.suggestSharedTopic(ctx, args[0])}
		}
		if err == nil && action == tenant.Unshare {
			s.say("The groups of %s lose their offsets in the topic.", *reader)
		}
		return s.doneUnless(err, "TOPIC", status, args[0])
	}
	return spec
}

// suggestSharedTopic looks the topic up itself, because the cluster's refusal is only a text.
func (s *session) suggestSharedTopic(ctx context.Context, written string) string {
	topic, err := s.admin.ResolveName(ctx)(tenantname.Topic, written)
	if err != nil {
		return ""
	}
	_, missing := s.admin.Topics(ctx, topic)
	s.shownTenants = s.allTenants(s.cmd.Context())
	return strings.TrimSpace(s.suggestTopic(missing))
}

func tenantsShares(*pflag.FlagSet) command {
	return command{
		use: "shares", short: "List the shared topics", examples: []string{"tenants shares"},
		long: "An owner sees who reads its topics. A reader sees only its own names for them.",
		run: func(ctx context.Context, s *session, _ []string) error {
			shares, err := report.Shares.Get(ctx, s.client, report.Query{})
			return list(s, "shared topics", shares.Rows, err, "TOPIC READER AS", func(x report.Share) row {
				return row{x.Source(), x.Reader, x.As}
			})
		},
	}
}
