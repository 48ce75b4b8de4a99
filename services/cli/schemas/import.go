package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func schemasImport(f *pflag.FlagSet) session.Command {
	var from connect.Context
	f.StringVar(&from.CommandConfig, "from-config", "", "a properties `FILE` with the credentials and certificates for the other registry")
	return schemasCommand(f, session.Command{
		Use: "import SOURCE", Short: "Copy another registry's schemas with their ids, versions and configs, after a preview",
		Long: "SOURCE is the registry's URL. Nobody else can register meanwhile, and after a failure until it is run again. It copies only\n" +
			"what is missing. SOURCE can also be a file that 'mirrors reverse' has saved, whose schemas return to their tenants' registries.",
		Examples: []string{
			"schemas import https://registry.example.com --from-config old.properties --execute", "schemas import surplus.jsonl --execute",
		},
		Unbounded: true, Risky: true, Previews: true, Unchecked: manifest.UncheckedInRegistry,
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		if !strings.Contains(args[0], "://") {
			return importFile(ctx, s, r, args[0])
		}
		properties, err := from.Load()
		if err != nil {
			return err
		}
		source, err := connect.Target{Properties: properties}.Registry(args[0])
		if err != nil {
			return err
		}
		return importRegistry(ctx, s, r, source)
	})
}

func importRegistry(ctx context.Context, s *session.Session, r, source *browse.Registry) error {
	steps, err := r.PlanImport(ctx, source)
	if err != nil {
		return err
	}
	if s.Execute {
		bar := s.Progress()
		err = browse.Import(ctx, steps, func(done int) {
			bar.Update(time.Now(), int64(len(steps)-done), fmt.Sprintf("%d of %s made", done, phrase.Count(len(steps), "change")))
		})
		bar.Clear()
		if err != nil {
			err = errors.Join(err, errors.New("the import is not complete; running it again goes on from there"))
		}
	}
	err = errors.Join(err, printImport(s, steps))
	if len(steps) == 0 {
		s.Note("The registry has all versions of the source, and the configs of their subjects.")
	}
	return err
}

func importFile(ctx context.Context, s *session.Session, cluster *browse.Registry, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("expected a URL such as https://host:8081, or a file of saved records: %w", err)
	}
	defer file.Close()
	all, err := importDropped(ctx, s, cluster, file)
	if err != nil && len(all) == 0 {
		return fmt.Errorf("%s: %w", path, err)
	}
	err = errors.Join(err, printImport(s, all))
	if err == nil && len(all) == 0 {
		s.Note("The file has no schema that is missing here.")
	}
	return err
}

// ImportSaved is 'schemas import' for lines that a reversal has saved, into the cluster's own registries. It prints nothing.
func ImportSaved(ctx context.Context, s *session.Session, lines io.Reader) error {
	cluster, err := s.Registry(ctx, "")
	if err != nil || cluster == nil {
		return cmp.Or(err, errors.New("the cluster names no schema registry for this listener: see schema.registry.listeners on its gateways"))
	}
	_, err = importDropped(ctx, s, cluster, lines)
	return err
}

// importDropped goes on with the other registries if one fails.
func importDropped(ctx context.Context, s *session.Session, cluster *browse.Registry, lines io.Reader) (all []browse.ImportStep, _ error) {
	dropped, err := browse.ReadDropped(lines)
	if err != nil {
		return nil, err
	}
	var failures []error
	for _, topic := range slices.Sorted(maps.Keys(dropped)) {
		r, name := cluster.Of(topic)
		if name != configdef.SchemaTopic {
			return nil, session.Usagef("the file has a tenant's schemas, which go to the cluster's own registries: name no other")
		}
		steps, err := r.PlanDropped(ctx, dropped[topic])
		if err == nil && s.Execute {
			err = browse.ImportDropped(ctx, steps)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("the schemas of %q: %w", topic, err))
		}
		for _, step := range steps {
			step.Subject = r.Owner().Add(step.Subject)
			all = append(all, step)
		}
	}
	return all, errors.Join(failures...)
}

func printImport(s *session.Session, steps []browse.ImportStep) error {
	if len(steps) > 0 {
		defer s.PreviewNote(s.Execute)
	}
	table := output.TableOf(steps, "ACTION SUBJECT DETAIL DONE", func(i browse.ImportStep) output.Row {
		return output.Row{i.Action, tenantname.Name(i.Subject), i.Detail, i.Done}
	})
	return s.Print(output.Changes[browse.ImportStep]{Executed: s.Execute, Changes: steps}, table)
}
