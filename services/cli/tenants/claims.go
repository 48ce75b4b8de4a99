package tenants

import (
	"context"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsRelease(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "release NAME KEY=VALUE...", Short: "Let the principals or listeners that a tenant has lost be used outside it",
		Destructive: true, AdminPort: true, Complete: tenantNames,
		Long: "A user who was in a tenant's principals can log in nowhere until another tenant lists it. Once released, it is the operator's user, " +
			"and is admitted by tenants without principals. A released listener admits anonymous clients to other tenants by their server names.\n\n" +
			"The keys are principals and listeners, as for 'chancery tenants alter'. The tenant may have been deleted.",
		Examples: []string{"tenants release acme principals=User:alice"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			configs, err := tenantConfigs(s, args[1:])
			if err == nil {
				_, err = changeTenant(ctx, s, args[0], tenant.Release, configs)
			}
			return s.DoneUnless(err, "TENANT", "released", args[0])
		},
	}
}

func tenantsOpen(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "open NAME", Short: "Let a tenant whose principals were all removed admit anyone on its listeners",
		Destructive: true, AdminPort: true, Complete: tenantNames,
		Long:     "It then admits the same clients as a tenant that never had principals. That includes anonymous clients with its server names.",
		Examples: []string{"tenants open acme"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			_, err := changeTenant(ctx, s, args[0], tenant.Open, nil)
			return s.DoneUnless(err, "TENANT", "opened", args[0])
		},
	}
}
