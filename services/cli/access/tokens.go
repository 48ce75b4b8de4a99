package access

import (
	"context"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const tokenHeader = "TOKEN OWNER RENEWERS EXPIRES | ENDS ISSUED"

func tokenRow(t kafkaadmin.Token) output.Row {
	return output.Row{t.ID, tenantname.Principal(t.Owner), tenantname.Join[tenantname.Principal](t.Renewers, ","), t.Expires, t.Ends, t.Issued}
}

func tokensList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the tokens that you may see, without their passwords", Examples: []string{"tokens list"},
		Long: "A token can be renewed until ENDS.",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			all, err := s.Admin.Tokens(ctx)
			return session.List(s, "tokens", all, err, tokenHeader, tokenRow)
		},
	}
}

func tokensCreate(f *pflag.FlagSet) session.Command {
	var lifetime time.Duration
	owner := f.String("owner", "", "the `PRINCIPAL` whose permissions it has (default: you)")
	renewers := f.StringArray("renewer", nil, "a `PRINCIPAL` that may renew and expire it beside the owner; repeatable")
	flags.Period(f, &lifetime, "lifetime", "the `TIME` until it ends for good (default and most: delegation.token.max.lifetime.ms)")
	return session.Command{
		Use: "create", Short: "Create a token, and show its password", Risky: true,
		Long:         `A client logs in with SCRAM, the token as its user name, the password, and the JAAS option tokenauth="true".`,
		Examples:     []string{"tokens create", "tokens create --owner batch --renewer scheduler --lifetime 2d -o json"},
		RequiredRole: kafkaadmin.Writer, Unchecked: "CreateTokens on another owner, and a tenant's max.tokens",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			if s.DryRun {
				_, err := s.Admin.Tokens(ctx) // It fails if tokens are off, or if this login cannot have any.
				return s.DoneUnless(err, "NAME", session.StatusValid, "token")
			}
			t, err := s.Admin.CreateToken(ctx, *owner, *renewers, lifetime)
			if err != nil {
				return err
			}
			return s.Print(t, output.Fields(tokenHeader+" PASSWORD", append(tokenRow(t), t.Password)))
		},
	}
}

const uncheckedInExpiry = "that you are the token's owner or one of its renewers, which even a super user must be"

func tokensRenew(f *pflag.FlagSet) session.Command {
	var period time.Duration
	flags.Period(f, &period, "for", "the `TIME` from now (default and most: delegation.token.expiry.time.ms)")
	return session.Command{
		Use: "renew TOKEN...", Short: "Set when tokens expire, within their lifetime", Risky: true,
		Examples:  []string{"tokens renew 4nTz8pX0Q7aVb1cKdE2fGw --for 12h"},
		Unchecked: uncheckedInExpiry,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			renewed, err := session.ForEach(ctx, session.Found{Names: args}, func(id string) (kafkaadmin.Token, error) {
				return setTokenExpiry(ctx, s, id, period)
			})
			return session.List(s, "tokens", renewed, err, tokenHeader, tokenRow)
		},
	}
}

func tokensExpire(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "expire TOKEN...", Short: "End tokens now", Destructive: true, Examples: []string{"tokens expire 4nTz8pX0Q7aVb1cKdE2fGw"},
		Unchecked: uncheckedInExpiry,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			expired, err := session.ForEach(ctx, session.Found{Names: args}, func(id string) (string, error) {
				_, err := setTokenExpiry(ctx, s, id, -time.Millisecond)
				return id, err
			})
			return s.Done("TOKEN", "expired", err, expired...)
		},
	}
}

func setTokenExpiry(ctx context.Context, s *session.Session, id string, period time.Duration) (kafkaadmin.Token, error) {
	if s.DryRun {
		return s.Admin.Token(ctx, id)
	}
	return s.Admin.SetTokenExpiry(ctx, id, period)
}
