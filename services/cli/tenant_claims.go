package cli

import (
	"context"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsRelease(*pflag.FlagSet) command {
	return command{
		use: "release NAME KEY=VALUE...", short: "Let the principals or listeners that a tenant has lost be used outside it",
		destructive: true, adminPort: true, complete: tenantNames,
		long: "A user who was in a tenant's principals can log in nowhere until another tenant lists it. Once released, it is the operator's user, " +
			"and is admitted by tenants without principals. A released listener admits anonymous clients to other tenants by their server names.\n\n" +
			"The keys are principals and listeners, as for 'chancery tenants alter'. The tenant may have been deleted.",
		examples: []string{"tenants release acme principals=User:alice"},
		run: func(ctx context.Context, s *session, args []string) error {
			configs, err := s.tenantConfigs(args[1:])
			if err == nil {
				_, err = s.changeTenant(ctx, args[0], tenant.Release, configs)
			}
			return s.doneUnless(err, "TENANT", "released", args[0])
		},
	}
}

func tenantsOpen(*pflag.FlagSet) command {
	return command{
		use: "open NAME", short: "Let a tenant whose principals were all removed admit anyone on its listeners",
		destructive: true, adminPort: true, complete: tenantNames,
		long:     "It then admits the same clients as a tenant that never had principals. That includes anonymous clients with its server names.",
		examples: []string{"tenants open acme"},
		run: func(ctx context.Context, s *session, args []string) error {
			_, err := s.changeTenant(ctx, args[0], tenant.Open, nil)
			return s.doneUnless(err, "TENANT", "opened", args[0])
		},
	}
}
