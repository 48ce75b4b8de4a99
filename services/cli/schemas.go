package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

const registryFlagHelp = "the `URL` of a schema registry (default: the property schema.registry.url, or the cluster's own)"

// registry returns the schema registry at an address, or that of the properties, or the cluster's own; nil if there is none.
func (s *session) registry(ctx context.Context, address string) (*browse.Registry, error) {
	if registry, err := s.target.Registry(address); registry != nil || err != nil {
		return registry, err
	}
	ctx, cancel := s.step(ctx)
	defer cancel()
	// Other brokers and older releases refuse the question, each in its own way. A cluster that is down fails the next request too.
	found, _ := report.SchemaRegistry.Get(ctx, s.client, report.Query{})
	if len(found.Rows) == 0 {
		return nil, nil
	}
	registry, err := s.target.BuiltInRegistry(found.Rows[0].URL)
	if err != nil {
		return nil, err
	}
	shared, err := s.admin.SharedTopics(ctx)
	registry.AddShares(shared)
	return registry, err
}

type registryRun func(ctx context.Context, s *session, r *browse.Registry, args []string) error

func schemasCommand(f *pflag.FlagSet, spec command, run registryRun) command {
	address := f.String("schema-registry", "", registryFlagHelp)
	spec.run = func(ctx context.Context, s *session, args []string) error {
		// An unset shell variable must select neither another registry nor the whole of it.
		if s.cmd.Flags().Changed("schema-registry") && *address == "" || slices.Contains(args, "") {
			return usagef("--schema-registry or an argument is empty")
		}
		registry, err := s.registry(ctx, *address)
		if err != nil || registry == nil {
			return cmp.Or(err, errors.New("the cluster names no schema registry for this listener: "+
				"see schema.registry.listeners and schema.registry.listener.names on its gateways, or add --schema-registry URL"))
		}
		registry, err = s.enterTenant(registry, spec.use, args)
		if err != nil {
			return err
		}
		return run(ctx, s, registry, args)
	}
	return spec
}

const mixedTenants = "each tenant has its own registry: expected subjects of one tenant, or of none"

// enterTenant returns the registry that has the subjects among the arguments, and rewrites those as it knows them.
func (s *session) enterTenant(cluster *browse.Registry, usage string, args []string) (*browse.Registry, error) {
	subjects := args
	if strings.Contains(usage, " SUBJECT ") { // A file or a level follows.
		subjects = args[:1]
	}
	chosen := cluster
	for i, subject := range subjects {
		owner, name := cluster.Of(subject)
		switch {
		case name == "":
			return nil, usagef("a subject must follow the tenant, as in @acme/orders-value")
		case i > 0 && owner != chosen:
			return nil, usagef(mixedTenants)
		case owner == cluster && tenant.PrefixOf(subject) != "":
			s.say("warning: a registry that you name takes the tenant as a part of the subject; " +
				"leave it out there, and add /tenants/NAME to the URL")
		}
		chosen = owner
		subjects[i] = name
	}
	return chosen, nil
}

// referredSubject lets the references of a tenant's subject be written as that is, with the tenant.
func (s *session) referredSubject(ctx context.Context, r *browse.Registry, written string) (string, error) {
	if r.Owner() == "" {
		return written, nil
	}
	stored, err := s.stored(ctx, tenantname.Other, written)
	if err != nil {
		return "", err
	}
	switch tenant.PrefixOf(stored) {
	case "":
		return stored, nil
	case r.Owner():
		return r.Owner().Cut(stored), nil
	}
	return "", usagef(mixedTenants)
}

func versionRow(v browse.Version) row { return row{v.Subject, v.Version, v.ID, string(v.Format)} }

const versionHeader = "SUBJECT VERSION ID FORMAT"

func schemasList(f *pflag.FlagSet) command {
	return schemasCommand(f, command{
		use: "list [PATTERN...]", short: "List the subjects with their latest versions",
		examples: []string{"schemas list 'orders-*'", "schemas list '@acme/*'"},
	}, func(ctx context.Context, s *session, r *browse.Registry, patterns []string) error {
		all, err := r.Subjects(ctx)
		all = matching(s.shownTenants, all, patterns, func(v browse.Version) string { return v.Subject })
		return list(s, "subjects", all, err, versionHeader, versionRow)
	})
}

func (s *session) printLines(lines []string) error {
	_, err := fmt.Fprintln(s.cmd.OutOrStdout(), strings.Join(mapped(lines, browse.Escape), "\n"))
	return err
}

func schemasShow(f *pflag.FlagSet) command {
	return schemasCommand(f, command{
		use: "show SUBJECT", short: "Show the latest schema of a subject, or that of SUBJECT@VERSION",
		examples: []string{"schemas show orders-value", "schemas show orders-value@1 > order.avsc"},
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		subject, number := browse.SplitVersion(args[0])
		v, err := r.Version(ctx, subject, number)
		if err != nil {
			return err
		}
		if !s.forPeople() {
			return s.print(v, table{rows: []row{versionRow(v)}})
		}
		s.say("%s is %s with id %d.", v, v.Format, v.ID)
		for _, ref := range v.References {
			s.say("It refers to %s@%d as %s.", ref.Subject, ref.Version, ref.Name)
		}
		return s.printLines(strings.Split(strings.TrimSpace(v.Pretty()), "\n"))
	})
}

// draftFlags describe a schema in a file.
type draftFlags struct {
	format     string
	references connect.Properties
}

func (d *draftFlags) add(f *pflag.FlagSet) {
	d.references = connect.Properties{}
	f.StringVar(&d.format, "format", "", "the `FORMAT`: avro, protobuf or json (default: by the file's extension, .avsc, .proto or .json)")
	pairsFlag(f, d.references, "reference", "", "a schema that it imports, as `NAME=SUBJECT` or NAME=SUBJECT@VERSION")
}

// check reads a schema, and fails with the registry's reasons if that would refuse it. It also returns the version that has it already.
func (d *draftFlags) check(ctx context.Context, s *session, r *browse.Registry, args []string) (draft, found browse.Version, err error) {
	draft.Subject = args[0]
	draft.Format, err = browse.FormatOf(d.format, args[1])
	if err != nil {
		return draft, found, usagef("--format: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(d.references)) {
		written, number := browse.SplitVersion(d.references[name])
		subject, err := s.referredSubject(ctx, r, written)
		if err != nil {
			return draft, found, err
		}
		inner, err := r.Version(ctx, subject, number)
		if err != nil {
			return draft, found, fmt.Errorf("--reference %s: %w", name, err)
		}
		draft.References = append(draft.References, sr.SchemaReference{Name: name, Subject: subject, Version: inner.Version})
	}
	text, err := s.readFile(ctx, args[1], schema.MaxBytes)
	if err != nil {
		return draft, found, err
	}
	draft.Text = string(text)
	found, err = r.Lookup(ctx, draft)
	if err != nil || found.Version != 0 {
		return draft, found, err
	}
	reasons, err := r.Check(ctx, draft)
	if len(reasons) > 0 {
		err = fmt.Errorf("%w %s of %s with %s:\n  %s", ErrFound, count(len(reasons), "conflict"), args[1], draft.Subject, strings.Join(reasons, "\n  "))
	}
	return draft, found, err
}

func schemasRegister(f *pflag.FlagSet) command {
	var d draftFlags
	d.add(f)
	return schemasCommand(f, command{
		use: "register SUBJECT FILE", short: "Add a schema to a subject, unless it is there or is not compatible", risky: true,
		examples: []string{"schemas register orders-value order.avsc", "schemas register orders-value order.proto --reference money.proto=money"},
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		draft, found, err := d.check(ctx, s, r, args)
		switch {
		case found.Version != 0:
			s.note("The subject has this schema already.")
		case s.dryRun:
			return s.doneUnless(err, "SUBJECT", statusValid, args[0])
		case err == nil:
			err = r.Register(ctx, draft)
			if err == nil {
				found, err = r.Lookup(ctx, draft)
			}
		}
		if err != nil {
			return err
		}
		return s.print(found, table{header: versionHeader, rows: []row{versionRow(found)}})
	})
}

// noteNewSubject shows a mistyped name, with which every schema is compatible.
func (s *session) noteNewSubject(ctx context.Context, r *browse.Registry, subject string) {
	if versions, err := r.Versions(ctx, subject); err == nil && len(versions) == 0 {
		s.note("The subject %s has no versions yet.", subject)
	}
}

func schemasCheck(f *pflag.FlagSet) command {
	var d draftFlags
	d.add(f)
	return schemasCommand(f, command{
		use: "check SUBJECT FILE", short: "Explain why a schema is not compatible with a subject; the exit code is then 3",
		examples: []string{"schemas check orders-value order.avsc"},
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		_, found, err := d.check(ctx, s, r, args)
		switch {
		case err != nil:
			return err
		case found.Version != 0:
			return s.done("SUBJECT", "registered", nil, args[0])
		}
		s.noteNewSubject(ctx, r, args[0])
		return s.done("SUBJECT", "compatible", nil, args[0])
	})
}

func schemasCompare(f *pflag.FlagSet) command {
	return schemasCommand(f, command{
		use: "compare FROM TO", short: "Show what differs between two schemas, and whether each can read the other",
		long: "Each is SUBJECT@VERSION, or a SUBJECT for its latest version.", examples: []string{"schemas compare orders-value@1 orders-value"},
		formats: []string{formatTable, formatJSON, formatYAML},
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) (err error) {
		var v [2]browse.Version
		for i, name := range args {
			subject, number := browse.SplitVersion(name)
			v[i], err = r.Version(ctx, subject, number)
			if err != nil {
				return err
			}
		}
		c, err := r.Compare(ctx, v[0], v[1], nil)
		if err != nil {
			return err
		}
		if !s.forPeople() {
			return s.print(c)
		}
		verdict := func(reader, writer browse.Version, found []schema.Difference) []string {
			if len(found) == 0 {
				return []string{fmt.Sprintf("%s can read %s.", reader, writer)}
			}
			reasons := mapped(found, func(d schema.Difference) string { return "  " + d.String() })
			return append([]string{fmt.Sprintf("%s cannot read %s:", reader, writer)}, reasons...)
		}
		return s.printLines(slices.Concat(c.Lines, []string{""}, verdict(v[1], v[0], c.Backward), verdict(v[0], v[1], c.Forward)))
	})
}

func schemasSetLevel(f *pflag.FlagSet) command {
	return schemasCommand(f, command{
		use: "set-level SUBJECT LEVEL", short: "Set how compatible a subject's new versions must be", risky: true,
		long: "LEVEL is " + oneOf(browse.Levels()) + ".", examples: []string{"schemas set-level orders-value FULL"},
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		level := strings.ToUpper(args[1])
		if !slices.Contains(browse.Levels(), level) {
			return usagef("the level is %q: expected %s", args[1], oneOf(browse.Levels()))
		}
		var err error
		if s.dryRun {
			_, err = r.Versions(ctx, args[0])
		} else {
			err = r.SetLevel(ctx, args[0], level)
		}
		if err != nil {
			return err
		}
		s.noteNewSubject(ctx, r, args[0])
		return s.done("SUBJECT", level, nil, args[0])
	})
}

func schemasDelete(f *pflag.FlagSet) command {
	permanent := f.Bool("permanent", false, "also remove the schemas, so that their records can no longer be decoded")
	return schemasCommand(f, command{
		use: "delete SUBJECT", short: "Delete all versions of a subject, or SUBJECT@VERSION, after a preview", risky: true, previews: true,
		long:     "Without --permanent the deletion is soft: consumers still find a schema by its id. The subject's level and mode stay.",
		examples: []string{"schemas delete orders-value@1", "schemas delete orders-value --permanent --execute"}, unbounded: true,
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		subject, number := browse.SplitVersion(args[0])
		if subject == args[0] {
			number = browse.AllVersions
		}
		plan, err := r.PlanDeletion(ctx, subject, number, *permanent)
		if err != nil {
			return err
		}
		if s.execute {
			err = r.DeleteVersions(ctx, plan)
		}
		shown := tableOf(plan, "SUBJECT VERSION ID PERMANENT DONE", func(d browse.Deletion) row {
			return row{d.Subject, d.Version, d.ID, d.Permanent, d.Done}
		})
		err = errors.Join(err, s.print(change[browse.Deletion]{s.execute, plan}, shown))
		switch {
		case len(plan) == 0:
			s.note("It is soft-deleted already. Add --permanent to remove it.")
			return err
		case *permanent:
			s.note("Records with a deleted id cannot be decoded, unless another version has the same schema.")
		default:
			s.note("Records of a soft-deleted version can still be read, but a topic that validates refuses new ones.")
		}
		s.previewNote(s.execute)
		return err
	})
}

func schemasImport(f *pflag.FlagSet) command {
	var from connect.Context
	f.StringVar(&from.CommandConfig, "from-config", "", "a properties `FILE` with the credentials and certificates for the other registry")
	return schemasCommand(f, command{
		use: "import URL", short: "Copy another registry's schemas with their ids, versions and configs, after a preview",
		long:     "Nobody else can register meanwhile, and after a failure until it is run again. It copies only what is missing.",
		examples: []string{"schemas import https://registry.example.com --from-config old.properties --execute"}, unbounded: true, risky: true,
		previews: true,
	}, func(ctx context.Context, s *session, r *browse.Registry, args []string) error {
		properties, err := from.Load()
		if err != nil {
			return err
		}
		source, err := connect.Target{Properties: properties}.Registry(args[0])
		if err != nil {
			return err
		}
		steps, err := r.PlanImport(ctx, source)
		if err != nil {
			return err
		}
		if s.execute {
			bar := s.progress()
			err = browse.Import(ctx, steps, func(done int) {
				bar.update(time.Now(), int64(len(steps)-done), fmt.Sprintf("%d of %s made", done, count(len(steps), "change")))
			})
			bar.clear()
			if err != nil {
				err = errors.Join(err, errors.New("the import is not complete; running it again goes on from there"))
			}
		}
		err = errors.Join(err, s.print(change[browse.ImportStep]{s.execute, steps}, tableOf(steps, "ACTION SUBJECT DETAIL DONE", func(i browse.ImportStep) row {
			return row{i.Action, i.Subject, i.Detail, i.Done}
		})))
		if len(steps) == 0 {
			s.note("The registry has all versions of the source, and the configs of their subjects.")
		} else {
			s.previewNote(s.execute)
		}
		return err
	})
}
