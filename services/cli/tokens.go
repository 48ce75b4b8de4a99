package cli

import (
	"context"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const tokenHeader = "TOKEN OWNER RENEWERS EXPIRES | ENDS ISSUED"

func tokenRow(t kafkaadmin.Token) row {
	return row{t.ID, tenantname.Principal(t.Owner), tenantname.Join[tenantname.Principal](t.Renewers, ","), t.Expires, t.Ends, t.Issued}
}

func tokensList(*pflag.FlagSet) command {
	return command{
		use: "list", short: "List the tokens that you may see, without their passwords", examples: []string{"tokens list"},
		long: "A token can be renewed until ENDS.",
		run: func(ctx context.Context, s *session, _ []string) error {
			all, err := s.admin.Tokens(ctx)
			return list(s, "tokens", all, err, tokenHeader, tokenRow)
		},
	}
}

func tokensCreate(f *pflag.FlagSet) command {
	var lifetime time.Duration
	owner := f.String("owner", "", "the `PRINCIPAL` whose permissions it has (default: you)")
	renewers := f.StringArray("renewer", nil, "a `PRINCIPAL` that may renew and expire it beside the owner; repeatable")
	periodFlag(f, &lifetime, "lifetime", "the `TIME` until it ends for good (default and most: delegation.token.max.lifetime.ms)")
	return command{
		use: "create", short: "Create a token, and show its password", risky: true,
		long:     `A client logs in with SCRAM, the token as its user name, the password, and the JAAS option tokenauth="true".`,
		examples: []string{"tokens create", "tokens create --owner batch --renewer scheduler --lifetime 2d -o json"},
		run: func(ctx context.Context, s *session, _ []string) error {
			if s.dryRun {
				_, err := s.admin.Tokens(ctx) // It fails if tokens are off, or if this login cannot have any.
				return s.doneUnless(err, "NAME", statusValid, "token")
			}
			t, err := s.admin.CreateToken(ctx, *owner, *renewers, lifetime)
			if err != nil {
				return err
			}
			return s.print(t, fields(tokenHeader+" PASSWORD", append(tokenRow(t), t.Password)))
		},
	}
}

func tokensRenew(f *pflag.FlagSet) command {
	var period time.Duration
	periodFlag(f, &period, "for", "the `TIME` from now (default and most: delegation.token.expiry.time.ms)")
	return command{
		use: "renew TOKEN...", short: "Set when tokens expire, within their lifetime", risky: true,
		examples: []string{"tokens renew 4nTz8pX0Q7aVb1cKdE2fGw --for 12h"},
		run: func(ctx context.Context, s *session, args []string) error {
			renewed, err := forEach(ctx, found{names: args}, func(id string) (kafkaadmin.Token, error) {
				return s.setTokenExpiry(ctx, id, period)
			})
			return list(s, "tokens", renewed, err, tokenHeader, tokenRow)
		},
	}
}

func tokensExpire(*pflag.FlagSet) command {
	return command{
		use: "expire TOKEN...", short: "End tokens now", destructive: true, examples: []string{"tokens expire 4nTz8pX0Q7aVb1cKdE2fGw"},
		run: func(ctx context.Context, s *session, args []string) error {
			expired, err := forEach(ctx, found{names: args}, func(id string) (string, error) {
				_, err := s.setTokenExpiry(ctx, id, -time.Millisecond)
				return id, err
			})
			return s.done("TOKEN", "expired", err, expired...)
		},
	}
}

func (s *session) setTokenExpiry(ctx context.Context, id string, period time.Duration) (kafkaadmin.Token, error) {
	if s.dryRun {
		return s.admin.Token(ctx, id)
	}
	return s.admin.SetTokenExpiry(ctx, id, period)
}
