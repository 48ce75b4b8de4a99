package tenants

import (
	"context"
	"net/url"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsSuspend(f *pflag.FlagSet) session.Command {
	readOnly := f.Bool("read-only", false, "let its clients go on consuming and committing")
	return session.Command{
		Use: "suspend NAME", Short: "Close a tenant's connections, and refuse new ones", Destructive: true, AdminPort: true,
		Complete: tenantNames,
		Long:     "Its topics keep their retention. Its offsets and transactional ids do not expire, and links into it go on copying.",
		Examples: []string{"tenants suspend acme", "tenants suspend acme --read-only"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			suspension := tenant.Suspended
			status := "suspended"
			if *readOnly {
				suspension = tenant.ReadOnly
				status = "read-only"
			}
			_, err := changeTenant(ctx, s, args[0], tenant.Alter, url.Values{tenant.SuspendedKey: {string(suspension)}})
			if err == nil {
				warnOfLinksInto(ctx, s, args[0])
			}
			return s.DoneUnless(err, "TENANT", status, args[0])
		},
	}
}

// warnOfLinksInto leaves the choice to the operator, because a paused mirror loses what its source deletes meanwhile.
func warnOfLinksInto(ctx context.Context, s *session.Session, name string) {
	if s.Port.Used() {
		return
	}
	links, _ := report.Links.Get(ctx, s.Client, report.LinkQuery{}) // The suspension does not depend on it.
	for _, l := range links.Rows {
		if l.Tenant == name {
			s.Say("warning: link %s goes on copying into tenant %s; 'chancery mirrors pause' stops its mirrors", l.Name, name)
		}
	}
}

func tenantsResume(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "resume NAME", Short: "End a tenant's suspension", Risky: true, AdminPort: true, Complete: tenantNames,
		Long:     "The retention of its offsets and transactional ids starts again.",
		Examples: []string{"tenants resume acme"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			_, err := changeTenant(ctx, s, args[0], tenant.Alter, url.Values{tenant.SuspendedKey: {tenant.NotSuspended}})
			return s.DoneUnless(err, "TENANT", "resumed", args[0])
		},
	}
}
