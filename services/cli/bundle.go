package cli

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
)

const bundleHelp = `The zip file holds the cluster's diagnosis, metadata, groups and configs, and whatever the flags add. A part that fails is a
line in errors.txt, so it works on a broken or stopped cluster too.

It holds no records. Of settings it shows only numbers, switches and a fixed list of keys. Logs are searched for secrets.
Names of topics, groups, users and hosts are included: look through it before you send it.`

func bundleCommand(f *pflag.FlagSet) command {
	var o bundle.Options
	o.AdminClient.Of = "a Chancery process"
	f.StringSliceVar(&o.AdminPorts, "admin", nil, "add metrics, goroutines and a heap profile from the admin ports `HOST:PORT,...`")
	f.StringVar(&o.AdminClient.Keystore, "keystore", "", "PEM `FILE` with a client key and certificate for the admin ports")
	f.StringVar(&o.AdminClient.Truststore, "truststore", "", "PEM `FILE` with the cluster's CA")
	DurationFlag(f, &o.ScrapeInterval, "scrape-interval", 5*time.Second, "the time between the two scrapes of metrics")
	f.StringArrayVar(&o.Configs, "config", nil, "add the settings and disk use of the properties files that match `PATTERN`; repeatable")
	f.StringArrayVar(&o.Logs, "log", nil, "add the last 8 MiB of the logs that match `PATTERN`, or of standard input for -; repeatable")
	f.StringArrayVar(&o.DataDirs, "data", nil, "add the disk use of `DIR`; repeatable")
	return command{
		use: "bundle [FILE]", short: "Collect what a bug report needs, without secrets", long: bundleHelp, unbounded: true,
		examples: []string{
			"bundle --admin 127.0.0.1:9644 --data ./data",
			"journalctl -u 'chancery@*' --since -1h | chancery bundle --config '/etc/chancery/*.properties' --log -",
		},
		run: func(kafka context.Context, s *session, args []string) error {
			path := append(args, time.Now().Format("chancery-bundle-20060102-150405.zip"))[0]
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			ctx := s.cmd.Context() // the session's own ends when no bootstrap server answers
			o.Version = s.Version
			o.Timeout = s.timeout
			o.ClientProperties = s.target.Properties
			o.Connect = func() (*kafkaadmin.Admin, error) {
				step, cancel := s.step(kafka)
				defer cancel()
				_, err := s.admin.Cluster(step)
				return s.admin, s.explain(err)
			}
			if slices.Contains(o.Logs, "-") {
				o.Stdin = interruptible(ctx, s.cmd.InOrStdin())
			}
			if len(o.AdminPorts) > 0 && isTerminal(s.cmd.ErrOrStderr()) {
				s.say("Reading the metrics twice, %v apart...", o.ScrapeInterval)
			}
			summary, err := bundle.Write(ctx, f, o)
			s.reach = nil // connection errors are in the summary, and must not hide a full disk
			if err := errors.Join(err, f.Close(), ctx.Err()); err != nil {
				return errors.Join(err, os.Remove(path))
			}
			s.warn(errors.Join(mapped(summary.Errors, errors.New)...))
			if len(o.AdminPorts) == 0 || len(o.Logs) == 0 {
				s.note("A report is more useful with metrics and logs: see --admin and --log.")
			}
			return s.print(struct {
				Path string `json:"path"`
				bundle.Summary
			}{path, summary}, fields("BUNDLE FILES ERRORS", row{path, len(summary.Files), len(summary.Errors)}))
		},
		adjust: func(c *cobra.Command) { c.MarkFlagsRequiredTogether("keystore", "truststore") },
	}
}
