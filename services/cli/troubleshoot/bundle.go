package troubleshoot

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/bundle"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

const bundleHelp = `The zip file holds the cluster's diagnosis, metadata, groups and configs, and whatever the flags add. A part that fails is a
line in errors.txt, so it works on a broken or stopped cluster too.

It holds no records. Of settings it shows only numbers, switches and a fixed list of keys. Logs are searched for secrets.
Names of topics, groups, users and hosts are included: look through it before you send it.`

// Bundle defines 'chancery bundle'.
func Bundle(f *pflag.FlagSet) session.Command {
	var o bundle.Options
	var ports session.Ports
	ports.Of = "a Chancery process"
	flags.Duration(f, &o.ScrapeInterval, "scrape-interval", 5*time.Second, "the time between the two scrapes of metrics")
	f.StringArrayVar(&o.Configs, "config", nil, "add the settings and disk use of the properties files that match `PATTERN`; repeatable")
	f.StringArrayVar(&o.Logs, "log", nil, "add the last 8 MiB of the logs that match `PATTERN`, or of standard input for -; repeatable")
	f.StringArrayVar(&o.DataDirs, "data", nil, "add the disk use of `DIR`; repeatable")
	return session.Command{
		Use: "bundle [FILE]", Short: "Collect what a bug report needs, without secrets", Long: bundleHelp, Unbounded: true,
		Examples: []string{
			"bundle --context prod", "bundle --admin 127.0.0.1:9644 --data ./data",
			"journalctl -u 'chancery@*' --since -1h | chancery bundle --config '/etc/chancery/*.properties' --log -",
		},
		Run: func(kafka context.Context, s *session.Session, args []string) error {
			path := append(args, time.Now().Format("chancery-bundle-20060102-150405.zip"))[0]
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			ctx := s.Cmd.Context() // the session's own ends when no bootstrap server answers
			_, err = s.FindPorts(ctx, &ports, session.AllServices()...)
			s.Warn(err) // The rest is still worth having.
			o.AdminPorts = ports.Addresses
			o.AdminClient = ports.Client
			o.Version = s.Version
			o.Timeout = s.Timeout
			o.ClientProperties = s.Target.Properties
			o.Connect = func() (*kafkaadmin.Admin, error) {
				step, cancel := s.Step(kafka)
				defer cancel()
				_, err := s.Admin.Cluster(step)
				return s.Admin, s.Explain(err)
			}
			if slices.Contains(o.Logs, "-") {
				o.Stdin = session.Interruptible(ctx, s.Cmd.InOrStdin())
			}
			if len(o.AdminPorts) > 0 && output.IsTerminal(s.Cmd.ErrOrStderr()) {
				s.Say("Reading the metrics twice, %v apart...", o.ScrapeInterval)
			}
			summary, err := bundle.Write(ctx, f, o)
			s.IgnoreConnectionFailures() // connection errors are in the summary, and must not hide a full disk
			if err := errors.Join(err, f.Close(), ctx.Err()); err != nil {
				return errors.Join(err, os.Remove(path))
			}
			s.Warn(errors.Join(output.Map(summary.Errors, errors.New)...))
			if len(o.AdminPorts) == 0 || len(o.Logs) == 0 {
				s.Note("A report is more useful with metrics and logs: see --admin and --log.")
			}
			return s.Print(struct {
				Path string `json:"path"`
				bundle.Summary
			}{path, summary}, output.Fields("BUNDLE FILES ERRORS", output.Row{path, len(summary.Files), len(summary.Errors)}))
		},
		Adjust: func(c *cobra.Command) {
			ports.AddFlags(c, "add metrics, goroutines and a heap profile from the admin ports `HOST:PORT,...` (default: all, if the context has the admin certificate)")
		},
	}
}
