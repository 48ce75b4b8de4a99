package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/term"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func credentialUser(c kafkaadmin.Credential) string { return c.User }

func usersList(*pflag.FlagSet) command {
	return command{
		use: "list [PATTERN...]", short: "List users with their mechanisms", examples: []string{"users list"}, complete: userNames,
		run: func(ctx context.Context, s *session, args []string) error {
			all, err := s.admin.Credentials(ctx)
			sortByShownName(s, all, credentialUser)
			all = matching(s.shownTenants, all, args, credentialUser)
			return list(s, "users", all, err, "USER MECHANISM ITERATIONS", func(c kafkaadmin.Credential) row {
				return row{tenantname.Name(c.User), c.Mechanism, c.Iterations}
			})
		},
	}
}

func usersSet(f *pflag.FlagSet) command {
	var only string
	choiceFlag(f, &only, "mechanism", "", "only for one `MECHANISM`", kafkaadmin.ScramMechanisms()...)
	iterations := f.Int32("iterations", kafkaadmin.DefaultIterations, "hash the password `N` times")
	revoke := f.Bool("close-connections", false, "also close the user's connections and end its delegation tokens, as after a leak; the user must exist")
	return command{
		use: "set USER", short: "Create a user, or change a password", risky: true, exclusive: []string{"close-connections", "mechanism"},
		long:     "It asks for the password, or reads it from standard input, and sets it for both SCRAM mechanisms.",
		examples: []string{"users set alice", "users set alice --mechanism SCRAM-SHA-512 < password.txt"}, unbounded: true, complete: userNames,
		run: func(ctx context.Context, s *session, args []string) error {
			if *iterations < 4096 || *iterations > 16384 {
				return usagef("--iterations %d: expected 4096 to 16384", *iterations)
			}
			password, err := s.readPassword(ctx)
			if err != nil {
				return err
			}
			if err := kafkaadmin.CheckPassword(password); err != nil {
				return fmt.Errorf("%w on standard input", err)
			}
			ctx, cancel := s.step(ctx)
			defer cancel()
			s.warnOfNamesakes(ctx, args)
			if *revoke {
				return s.revokePassword(ctx, args[0], password, *iterations)
			}
			s.warn(kafkaadmin.CheckUserName(args[0]))
			if s.dryRun {
				return s.doneUnless(s.foreseeUser(ctx, args[0]), "USER", statusValid, args[0])
			}
			for _, mechanism := range slices.DeleteFunc(kafkaadmin.ScramMechanisms(), func(m string) bool { return only != "" && m != only }) {
				if err := s.admin.SetCredential(ctx, kafkaadmin.Credential{User: args[0], Mechanism: mechanism, Iterations: *iterations}, password); err != nil {
					return fmt.Errorf("%s: %w", mechanism, err)
				}
			}
			s.noteLogin(ctx, args[0])
			return s.done("USER", "set", nil, args[0])
		},
	}
}

// noteLogin tells a tenant its user's full name. The operator has had to type that name.
func (s *session) noteLogin(ctx context.Context, user string) {
	if !s.forPeople() {
		return
	}
	if own := s.admin.TenantOf(ctx, ""); own != "" {
		s.say("The user logs in as @%s/%s.", own, user)
	}
}

func (s *session) revokePassword(ctx context.Context, written, password string, iterations int32) error {
	credentials, err := s.admin.UserToRevoke(ctx, written)
	if err != nil {
		return fmt.Errorf("nothing was revoked: %w", err)
	}
	user := credentials[0].User
	if !s.dryRun {
		if err := s.admin.RevokePassword(ctx, user, password, iterations); err != nil {
			return err
		}
		s.say("%s", s.admin.Remains(ctx, user))
	}
	return s.done("USER", "set", nil, user)
}

// foreseeUser fails if a user is new, and its tenant has no room for it.
func (s *session) foreseeUser(ctx context.Context, user string) error {
	if _, err := s.admin.Credentials(ctx, user); !errors.Is(err, kerr.ResourceNotFound) {
		return err
	}
	growth := kafkaadmin.Growth{}
	growth.Add(s.admin.TenantOf(ctx, tenant.PrefixOf(user)), tenant.Users, 1)
	return s.heed(s.admin.ForeseeGrowth(ctx, growth, nil))
}

// warnOfNamesakes finds those who are really called @acme/alice. A command means the tenant's user by that name, but a login means them.
func (s *session) warnOfNamesakes(ctx context.Context, users []string) {
	for _, user := range users {
		login := tenantname.Name(user).Show(s.shownTenants)
		if tenant.PrefixOf(user) == "" || login == user {
			continue
		}
		found, _ := s.admin.Credentials(ctx, login) // It fails if there is no such user.
		if len(found) > 0 {
			s.say("warning: this changes the tenant's user, but a login as %q means another user who really has that name; write %q for that one",
				tenantname.Name(user), tenantname.Name(login))
		}
	}
}

func (s *session) readPassword(ctx context.Context) (string, error) {
	tty, ok := s.cmd.InOrStdin().(*os.File)
	if !ok || !isTerminal(tty) {
		data, err := s.readUpTo(ctx, "-", 2*kafkaadmin.MaxPasswordBytes)
		return strings.TrimRight(string(data), "\r\n"), err
	}
	// In raw mode Ctrl-C is input, so the terminal is always restored.
	state, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(int(tty.Fd()), state) }()
	prompt := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{interruptible(ctx, tty), s.cmd.ErrOrStderr()}, "")
	password, err := prompt.ReadPassword("Password: ")
	if err != nil {
		return "", context.Canceled
	}
	if again, _ := prompt.ReadPassword("Again: "); again != password {
		return "", errors.New("the passwords differ")
	}
	return password, nil
}

func usersDelete(f *pflag.FlagSet) command {
	var only string
	choiceFlag(f, &only, "mechanism", "", "only for one `MECHANISM`", kafkaadmin.ScramMechanisms()...)
	return command{
		use: "delete USER...", short: "Delete the passwords of users",
		long:     "With its last password, a user loses its connections and delegation tokens. Its ACLs and quotas stay.",
		examples: []string{"users delete alice"}, destructive: true, complete: userNames,
		run: func(ctx context.Context, s *session, args []string) error {
			s.warnOfNamesakes(ctx, args)
			deleted, err := forEach(ctx, found{names: lists.Distinct(args)}, func(written string) (string, error) {
				return s.deletePasswords(ctx, written, only)
			})
			return s.done("USER", "deleted", err, lists.Filter(deleted, func(user string) bool { return user != "" })...)
		},
	}
}

// deletePasswords deletes a user's password for one mechanism, or for all. It returns the user's name if there was such a password.
func (s *session) deletePasswords(ctx context.Context, written, only string) (deleted string, _ error) {
	credentials, err := s.admin.UserToRevoke(ctx, written)
	if err != nil {
		return "", err
	}
	var kept []string
	for _, c := range credentials {
		if only != "" && c.Mechanism != only {
			kept = append(kept, c.Mechanism)
			continue
		}
		if err := s.unlessDryRun(func() error { return s.admin.DeleteCredential(ctx, c) }); err != nil {
			return "", fmt.Errorf("%s: %w", c.Mechanism, err)
		}
		deleted = c.User
	}
	if !s.dryRun {
		kept = slices.DeleteFunc(kept, func(mechanism string) bool {
			return s.admin.Lacks(ctx, kafkaadmin.Credential{User: credentials[0].User, Mechanism: mechanism})
		})
		s.say("%s", s.admin.Remains(ctx, credentials[0].User, kept...))
	}
	return deleted, nil
}
