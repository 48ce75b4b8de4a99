package configs

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/kafka/configcheck"
)

func configsCheck(f *pflag.FlagSet) session.Command {
	service := "all"
	services := []string{"all", "gateway", "storaged", "controllerd", "coordinatord", "tiering", "mirroring"}
	flags.Choice(f, &service, "service", "", "the `COMMAND` that gets the file", services...)
	container := f.Bool("container", false, "the service runs with --container, as in the image")
	return session.Command{
		Use: "check FILE", Short: "Say whether each key of a properties file is applied, has no effect, or is refused", Local: true,
		Long: "It needs no cluster, and exits with 1 if the file would be refused. It reads the certificates and secrets that the file\n" +
			"names, but does not try ports, data directories or the object store. Without --service, a file such as gateway.properties\n" +
			"is checked for the service that it is named after.",
		Examples: []string{"configs check /etc/chancery/storaged.properties", "configs check server.properties --service gateway"},
		Adjust:   func(c *cobra.Command) { c.ValidArgsFunction = nil }, // The shell completes file names.
		Run: func(_ context.Context, s *session.Session, args []string) error {
			if !f.Changed("service") {
				service = serviceOfFile(args[0], services)
				s.Note("The file is checked for 'chancery %s'; --service chooses another command.", service)
			}
			verdicts, err := s.CheckFile(service, args[0], *container)
			return session.List(s, "settings", verdicts, err, "KEY VERDICT REASON | WHERE TAKES-EFFECT", func(v configcheck.Verdict) output.Row {
				return output.Row{v.Key, string(v.Outcome), v.Reason, v.Where, string(v.Effect)}
			})
		},
	}
}

// serviceOfFile returns the service that a file is named after. Only a number may follow, because a file such as
// tiering-enabled.properties may well be for all.
func serviceOfFile(path string, services []string) string {
	name := strings.TrimRight(strings.TrimSuffix(filepath.Base(path), ".properties"), "-_.0123456789")
	if slices.Contains(services, name) {
		return name
	}
	return "all"
}

// WarnOfNoEffect reports the changes that the cluster has accepted for some resources, and will not act on. It returns their keys.
func WarnOfNoEffect(ctx context.Context, s *session.Session, kind string, names []string, changes []kafkaadmin.ConfigChange) (keys []string) {
	for _, ignored := range s.Admin.WithoutEffect(ctx, kafkaadmin.Alterations(kind, names, changes)) {
		s.Say("warning: %s", ignored)
		keys = append(keys, ignored.Key)
	}
	return keys
}

// WarnOfVariables reports environment variables whose names are nearly ours. Others with our prefix may be Kubernetes' or the user's.
func WarnOfVariables(w io.Writer, environ []string) {
	const prefix = "CHANCERY_"
	known := []string{"BOOTSTRAP_SERVER", "CONFIG", "CONTEXT", "KAFKA_ENV"}
	for _, variable := range environ {
		name, _, _ := strings.Cut(variable, "=")
		rest, ours := strings.CutPrefix(name, prefix)
		if !ours || slices.Contains(known, rest) {
			continue
		}
		if near := spelling.Nearest(rest, known); near != "" {
			fmt.Fprintf(w, "warning: the variable %q has no effect, did you mean %s?\n", name, prefix+near)
		}
	}
}
