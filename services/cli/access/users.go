package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func usersList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list [PATTERN...]", Short: "List users with their mechanisms", Examples: []string{"users list"}, Complete: session.UserNames,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			all, err := s.Admin.Credentials(ctx)
			session.SortByShownName(s, all, session.CredentialUser)
			all = session.Matching(s.ShownTenants, all, args, session.CredentialUser)
			return session.List(s, "users", all, err, "USER MECHANISM ITERATIONS", func(c kafkaadmin.Credential) output.Row {
				return output.Row{tenantname.Name(c.User), c.Mechanism, c.Iterations}
			})
		},
	}
}

func usersSet(f *pflag.FlagSet) session.Command {
	var only string
	flags.Choice(f, &only, "mechanism", "", "only for one `MECHANISM`", kafkaadmin.ScramMechanisms()...)
	iterations := f.Int32("iterations", kafkaadmin.DefaultIterations, "hash the password `N` times")
	revoke := f.Bool("close-connections", false, "also close the user's connections and end its delegation tokens, as after a leak; the user must exist")
	return session.Command{
		Use: "set USER", Short: "Create a user, or change a password", Risky: true, Exclusive: []string{"close-connections", "mechanism"},
		Long:     "It asks for the password, or reads it from standard input, and sets it for both SCRAM mechanisms.",
		Examples: []string{"users set alice", "users set alice --mechanism SCRAM-SHA-512 < password.txt"}, Unbounded: true, Complete: session.UserNames,
		RequiredRole: kafkaadmin.AccessAdmin,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if *iterations < 4096 || *iterations > 16384 {
				return session.Usagef("--iterations %d: expected 4096 to 16384", *iterations)
			}
			if isOwnUser(s, args[0]) {
				s.Say("warning: %s", ownPassword)
			}
			password, err := s.ReadPassword(ctx)
			if err != nil {
				return err
			}
			ctx, cancel := s.Step(ctx)
			defer cancel()
			warnOfNamesakes(ctx, s, args)
			if *revoke {
				return revokePassword(ctx, s, args[0], password, *iterations)
			}
			s.Warn(kafkaadmin.CheckNewUser(args[0]))
			if s.DryRun {
				return s.DoneUnless(precheckUser(ctx, s, args[0]), "USER", session.StatusValid, args[0])
			}
			for _, mechanism := range slices.DeleteFunc(kafkaadmin.ScramMechanisms(), func(m string) bool { return only != "" && m != only }) {
				if err := s.Admin.SetCredential(ctx, kafkaadmin.Credential{User: args[0], Mechanism: mechanism, Iterations: *iterations}, password); err != nil {
					return fmt.Errorf("%s: %w", mechanism, err)
				}
			}
			noteLogin(ctx, s, args[0])
			s.Warn(s.Admin.FilePassword(ctx, args[0]))
			return s.Done("USER", "set", nil, args[0])
		},
	}
}

const ownPassword = "this command logs in as that user, so its settings will need the new password too; " +
	"for a folder of 'chancery init', see 'chancery runbook lost-password'"

// errOwnUser asks before a command deletes the user that it logs in as. That is the only way to lock out the last administrator:
// whoever may delete another user may also create that user again.
var errOwnUser = errors.New("this command logs in as a user that it deletes; unless another user may set passwords, " +
	"only the operator can let anybody back in: see 'chancery runbook lost-password'")

// isOwnUser reports whether a name, as it was written, is that of the user whom the command logs in as. A tenant's users log in with
// their tenant, but name each other without it.
func isOwnUser(s *session.Session, written string) bool {
	own := s.Target.User()
	user := strings.TrimPrefix(written, "User:")
	owner := tenantname.TenantIn(own)
	return own != "" && (own == user || owner != "" && own == tenant.LoginName(owner, user))
}

// noteLogin tells a tenant its user's full name. The operator has had to type that name.
func noteLogin(ctx context.Context, s *session.Session, user string) {
	if !s.ForPeople() {
		return
	}
	if own := s.Admin.TenantOf(ctx, ""); own != "" {
		s.Say("The user logs in as @%s/%s.", own, user)
	}
}

func revokePassword(ctx context.Context, s *session.Session, written, password string, iterations int32) error {
	credentials, err := s.Admin.UserToRevoke(ctx, written)
	if err != nil {
		return fmt.Errorf("nothing was revoked: %w", err)
	}
	user := credentials[0].User
	if err := precheckServed(ctx, s, user, true); err != nil {
		return err
	}
	if !s.DryRun {
		if err := s.Admin.RevokePassword(ctx, user, password, iterations); err != nil {
			return err
		}
		s.Say("%s", s.Admin.Remains(ctx, user))
		s.Warn(s.Admin.FilePassword(ctx, user))
	}
	return s.Done("USER", "set", nil, user)
}

// precheckServed fails in a dry run if another cluster serves a user's tenant, so that the change must be made there. revokes says that
// the change only takes access away, which a fenced tenant still accepts.
func precheckServed(ctx context.Context, s *session.Session, user string, revokes bool) error {
	if !s.DryRun {
		return nil
	}
	return s.HandlePrecheck(s.Admin.PrecheckServed(ctx, revokes, tenant.PrefixOf(user)))
}

// precheckUser also fails if a user is new, and its tenant has no room for it.
func precheckUser(ctx context.Context, s *session.Session, user string) error {
	if err := precheckServed(ctx, s, user, false); err != nil {
		return err
	}
	if _, err := s.Admin.Credentials(ctx, user); !errors.Is(err, kerr.ResourceNotFound) {
		return err
	}
	growth := kafkaadmin.Growth{}
	growth.Add(s.Admin.TenantOf(ctx, tenant.PrefixOf(user)), tenant.Users, 1)
	return s.HandlePrecheck(s.Admin.PrecheckGrowth(ctx, growth, nil))
}

// warnOfNamesakes warns if a tenant's user, such as @acme/alice, has a namesake: a user who literally has that whole name. A command
// means the tenant's user by the name, but a login means the namesake.
func warnOfNamesakes(ctx context.Context, s *session.Session, users []string) {
	for _, user := range users {
		login := tenantname.Name(user).Show(s.ShownTenants)
		if tenant.PrefixOf(user) == "" || login == user {
			continue
		}
		found, _ := s.Admin.Credentials(ctx, login) // It fails if there is no such user.
		if len(found) > 0 {
			s.Say("warning: this changes the tenant's user, but a login as %q means another user who really has that name; write %q for that one",
				tenantname.Name(user), tenantname.Name(login))
		}
	}
}

func usersDelete(f *pflag.FlagSet) session.Command {
	var only string
	flags.Choice(f, &only, "mechanism", "", "only for one `MECHANISM`", kafkaadmin.ScramMechanisms()...)
	return session.Command{
		Use: "delete USER...", Short: "Delete the passwords of users",
		Long:     "With its last password, a user loses its connections and delegation tokens. Its ACLs and quotas stay.",
		Examples: []string{"users delete alice"}, Destructive: true, Unbounded: true, Complete: session.UserNames,
		RequiredRole: kafkaadmin.AccessAdmin,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if slices.ContainsFunc(args, func(user string) bool { return isOwnUser(s, user) }) {
				if err := s.AskFirst(ctx, errOwnUser); err != nil {
					return err
				}
			}
			ctx, cancel := s.Step(ctx)
			defer cancel()
			warnOfNamesakes(ctx, s, args)
			deleted, err := session.ForEach(ctx, session.Found{Names: lists.Distinct(args)}, func(written string) (string, error) {
				return deletePasswords(ctx, s, written, only)
			})
			return s.Done("USER", "deleted", err, lists.Filter(deleted, func(user string) bool { return user != "" })...)
		},
	}
}

// deletePasswords deletes a user's password for one mechanism, or for all. It returns the user's name if there was such a password.
func deletePasswords(ctx context.Context, s *session.Session, written, only string) (deleted string, _ error) {
	credentials, err := s.Admin.UserToRevoke(ctx, written)
	if err != nil {
		return "", err
	}
	if err := precheckServed(ctx, s, credentials[0].User, true); err != nil {
		return "", err
	}
	s.Warn(s.Admin.FilePassword(ctx, credentials[0].User))
	var kept []string
	for _, c := range credentials {
		if only != "" && c.Mechanism != only {
			kept = append(kept, c.Mechanism)
			continue
		}
		if err := s.UnlessDryRun(func() error { return s.Admin.DeleteCredential(ctx, c) }); err != nil {
			return "", fmt.Errorf("%s: %w", c.Mechanism, err)
		}
		deleted = c.User
	}
	if !s.DryRun {
		kept = slices.DeleteFunc(kept, func(mechanism string) bool {
			return s.Admin.Lacks(ctx, kafkaadmin.Credential{User: credentials[0].User, Mechanism: mechanism})
		})
		s.Say("%s", s.Admin.Remains(ctx, credentials[0].User, kept...))
	}
	return deleted, nil
}
