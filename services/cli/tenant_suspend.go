package cli

import (
	"context"
	"net/url"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsSuspend(f *pflag.FlagSet) command {
	readOnly := f.Bool("read-only", false, "let its clients go on consuming and committing")
	return command{
		use: "suspend NAME", short: "Close a tenant's connections, and refuse new ones", destructive: true, adminPort: true,
		complete: tenantNames,
		long:     "Its topics keep their retention. Its offsets and transactional ids do not expire, and links into it go on copying.",
		examples: []string{"tenants suspend acme", "tenants suspend acme --read-only"},
		run: func(ctx context.Context, s *session, args []string) error {
			suspension := tenant.Suspended
			status := "suspended"
			if *readOnly {
				suspension = tenant.ReadOnly
				status = "read-only"
			}
			_, err := s.changeTenant(ctx, args[0], tenant.Alter, url.Values{tenant.SuspendedKey: {string(suspension)}})
			if err == nil {
				s.warnOfLinksInto(ctx, args[0])
			}
			return s.doneUnless(err, "TENANT", status, args[0])
		},
	}
}

// warnOfLinksInto leaves the choice to the operator, because a paused mirror loses what its source deletes meanwhile.
func (s *session) warnOfLinksInto(ctx context.Context, name string) {
	if s.port.used() {
		return
	}
	links, _ := report.Links.Get(ctx, s.client, report.Query{}) // The suspension does not depend on it.
	for _, l := range links.Rows {
		if l.Tenant == name {
			s.say("warning: link %s goes on copying into tenant %s; 'chancery mirrors pause' stops its mirrors", l.Name, name)
		}
	}
}

func tenantsResume(*pflag.FlagSet) command {
	return command{
		use: "resume NAME", short: "End a tenant's suspension", risky: true, adminPort: true, complete: tenantNames,
		long:     "The retention of its offsets and transactional ids starts again.",
		examples: []string{"tenants resume acme"},
		run: func(ctx context.Context, s *session, args []string) error {
			_, err := s.changeTenant(ctx, args[0], tenant.Alter, url.Values{tenant.SuspendedKey: {tenant.NotSuspended}})
			return s.doneUnless(err, "TENANT", "resumed", args[0])
		},
	}
}
