package tenants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/onboard"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The values of --client.
const (
	clientJava       = "java"
	clientLibrdkafka = "librdkafka"
)

// firstUser has the flags that create a tenant together with a user.
type firstUser struct {
	name, client, caFile, listener, passwordFile string
	update, keepPassword                         bool
}

func tenantsCreate(f *pflag.FlagSet) session.Command {
	u := &firstUser{client: clientJava}
	f.StringVar(&u.name, "user", "", "also create the super user `NAME`, and print the settings of its clients")
	flags.Choice(f, &u.client, "client", "", "print the settings for this `LIBRARY`", clientJava, clientLibrdkafka)
	f.StringVar(&u.caFile, "ca-file", "", "for librdkafka, write a private CA to this `FILE` instead of TENANT-ca.pem")
	f.StringVar(&u.listener, "listener", "", "print the settings for the listener `NAME`, if there are several for tenants")
	f.StringVar(&u.passwordFile, "password-file", "", "read the password from a `FILE`, or - for standard input, instead of generating one")
	f.BoolVar(&u.update, "update", false, "if the tenant exists, change its settings and replace the user's password")
	f.BoolVar(&u.keepPassword, "keep-password", false, "with --update, leave a user alone that has ever had a password")
	spec := configureTenant(tenant.Create, session.Command{
		Use: "create NAME [KEY=VALUE...]", Short: "Create a tenant, and with --user its first user",
		Long: "With --user it prints a client.properties, which has the only copy of the password. That needs a listener with SCRAM in\n" +
			"tenant.listener.names. If the command fails halfway, run it again.\n\n",
		Examples: []string{
			"tenants create acme --user admin max.local.bytes=100GiB > acme.properties",
			"tenants create acme --user admin --client librdkafka > acme.conf",
			"tenants create acme listeners=ACME max.topics=100",
		},
	})
	withoutUser := spec.Run
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		if f.Changed("user") {
			return u.create(ctx, s, args)
		}
		for _, flag := range []string{"client", "ca-file", "listener", "password-file", "update", "keep-password"} {
			if f.Changed(flag) {
				return session.Usagef("--%s needs --user", flag)
			}
		}
		return withoutUser(ctx, s, args)
	}
	return spec
}

// create is 'tenants create --user'. It creates the tenant and its first super user, and prints the settings file for that user's
// clients, which has the only copy of a generated password.
func (u *firstUser) create(ctx context.Context, s *session.Session, args []string) error {
	if s.Port.Used() {
		return session.Usagef("the admin port cannot create users: for --user, name the cluster with -b or a context")
	}
	if u.caFile != "" && u.client != clientLibrdkafka {
		return session.Usagef("--ca-file needs --client librdkafka, because the settings for Java include the CA")
	}
	if u.keepPassword && !u.update {
		return session.Usagef("--keep-password needs --update")
	}
	request, err := u.request(ctx, s, args)
	if err != nil {
		return err
	}
	plan, err := onboard.Prepare(ctx, s.Admin, request)
	if errors.Is(err, onboard.ErrExists) {
		return fmt.Errorf("%w; --update makes %s a super user there with a new password", err, u.name)
	}
	if err != nil {
		return err
	}
	if s.DryRun {
		s.WarnMissing(plan.Warnings)
		return s.DoneUnless(plan.Check(ctx, s.Admin), "TENANT", session.StatusValid, request.Tenant)
	}
	// The CA is written before the cluster is changed. If it failed afterward, the password would be set and never printed.
	caFile, err := u.writeCA(s, plan.Client)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w; choose another --ca-file", err)
	}
	if err := plan.Execute(ctx, s.Admin); err != nil {
		return err
	}
	warnOfUnusableListeners(ctx, s, request.Configs)
	for _, warning := range plan.Warnings {
		s.Say("warning: %s", warning)
	}
	if plan.KeepsPassword {
		s.Say("The password of %s stays as it is.", u.name)
		return s.DoneUnless(nil, "TENANT", "updated", request.Tenant)
	}
	if !s.ForPeople() {
		return s.Print(plan.Client, output.TableOf([]string{request.Tenant}, "NAME", func(name string) output.Row { return output.Row{name} }))
	}
	settings := plan.Client.Java()
	if u.client == clientLibrdkafka {
		settings = plan.Client.Librdkafka(caFile)
	}
	if _, err := io.WriteString(s.Cmd.OutOrStdout(), settings); err != nil {
		return fmt.Errorf("tenant %s is ready, but the password is lost; --update gives a new one: %w", request.Tenant, err)
	}
	s.Say("Tenant %s is ready. Its super user logs in as %s on listener %s.", request.Tenant, plan.Client.Username, plan.Client.Listener)
	if caFile != "" {
		s.Say("Give the tenant %s too. ssl.ca.location has its path on this machine, so the tenant must change that to its own copy.", caFile)
	}
	return nil
}

func (u *firstUser) request(ctx context.Context, s *session.Session, args []string) (r onboard.Request, err error) {
	r = onboard.Request{Tenant: args[0], User: u.name, Listener: u.listener, Update: u.update, KeepPassword: u.keepPassword}
	r.Configs, err = tenantConfigs(s, args[1:])
	if err != nil {
		return r, err
	}
	r.Password, err = u.password(ctx, s)
	if err != nil || !s.Target.Encrypts() {
		return r, err
	}
	own, err := s.Target.TLS()
	if err != nil {
		return r, err
	}
	r.Roots = own.RootCAs
	return r, nil
}

// password is empty if one is to be generated.
func (u *firstUser) password(ctx context.Context, s *session.Session) (string, error) {
	if !s.Cmd.Flags().Changed("password-file") {
		if s.Format == output.FormatName {
			return "", session.Usagef("-o name would not show the generated password: add --password-file")
		}
		return "", nil
	}
	data, err := s.ReadUpTo(ctx, u.passwordFile, 2*kafkaadmin.MaxPasswordBytes)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	password := strings.TrimRight(string(data), "\r\n")
	if password == "" || len(password) > kafkaadmin.MaxPasswordBytes || strings.ContainsAny(password, "\r\n") {
		return "", fmt.Errorf("--password-file %s: expected one line of 1 to %d bytes", u.passwordFile, kafkaadmin.MaxPasswordBytes)
	}
	if u.client == clientLibrdkafka && password != strings.TrimSpace(password) {
		return "", fmt.Errorf("--password-file %s: librdkafka's files cannot hold a password that begins or ends with a space", u.passwordFile)
	}
	return password, nil
}

// writeCA returns the path of the CA for librdkafka, if that needs one. It never replaces a file.
func (u *firstUser) writeCA(s *session.Session, client onboard.Client) (string, error) {
	if u.client != clientLibrdkafka || client.CA == "" {
		return "", nil
	}
	path, err := filepath.Abs(cmp.Or(u.caFile, client.CAFile()))
	if err != nil {
		return "", err
	}
	existing, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		s.Say("Writing the CA to %s.", path)
		return path, os.WriteFile(path, []byte(client.CA), 0o644)
	}
	if err != nil {
		return "", err
	}
	if !strings.Contains(string(existing), client.CA) {
		return "", fmt.Errorf("%s exists, and lacks the listener's CA", path)
	}
	return path, nil
}
