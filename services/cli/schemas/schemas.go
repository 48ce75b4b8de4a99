package schemas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

type registryRun func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error

func schemasCommand(f *pflag.FlagSet, spec session.Command, run registryRun) session.Command {
	address := f.String("schema-registry", "", flags.RegistryHelp)
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		// An unset shell variable must select neither another registry nor the whole of it.
		if (s.Cmd.Flags().Changed("schema-registry") && *address == "") || slices.Contains(args, "") {
			return session.Usagef("--schema-registry or an argument is empty")
		}
		registry, err := s.Registry(ctx, *address)
		if err != nil {
			return err
		}
		if registry == nil {
			return errors.New("the cluster names no schema registry for this listener: " +
				"see schema.registry.listeners and schema.registry.listener.names on its gateways, or add --schema-registry URL")
		}
		registry, err = enterTenant(s, registry, spec.Use, args)
		if err != nil {
			return err
		}
		return run(ctx, s, registry, args)
	}
	return spec
}

const mixedTenants = "each tenant has its own registry: expected subjects of one tenant, or of none"

// enterTenant returns the registry that has the subjects among the arguments, and rewrites them in args as that registry knows them. For
// @acme/orders-value it returns the registry of acme, and leaves orders-value.
func enterTenant(s *session.Session, cluster *browse.Registry, usage string, args []string) (*browse.Registry, error) {
	subjects := args
	if strings.Contains(usage, " SUBJECT ") { // A file or a level follows.
		subjects = args[:1]
	}
	chosen := cluster
	for i, subject := range subjects {
		owner, name := cluster.Of(subject)
		switch {
		case name == "":
			return nil, session.Usagef("a subject must follow the tenant, as in @acme/orders-value")
		case i > 0 && owner != chosen:
			return nil, session.Usagef(mixedTenants)
		case owner == cluster && tenant.PrefixOf(subject) != "":
			s.Say("warning: a registry that you name takes the tenant as a part of the subject; " +
				"leave it out there, and add /tenants/NAME to the URL")
		}
		chosen = owner
		subjects[i] = name
	}
	return chosen, nil
}

// referredSubject returns the name that a tenant's registry has for the subject of a reference. The user may write it with the tenant, like
// the subject that is being registered, or without: @acme/money and money both become money.
func referredSubject(ctx context.Context, s *session.Session, r *browse.Registry, written string) (string, error) {
	if r.Owner() == "" {
		return written, nil
	}
	stored, err := s.Stored(ctx, tenantname.Other, written)
	if err != nil {
		return "", err
	}
	switch tenant.PrefixOf(stored) {
	case "":
		return stored, nil
	case r.Owner():
		return r.Owner().Cut(stored), nil
	}
	return "", session.Usagef(mixedTenants)
}

func versionRow(v browse.Version) output.Row {
	return output.Row{v.Subject, v.Version, v.ID, string(v.Format)}
}

const versionHeader = "SUBJECT VERSION ID FORMAT"

func schemasList(f *pflag.FlagSet) session.Command {
	return schemasCommand(f, session.Command{
		Use: "list [PATTERN...]", Short: "List the subjects with their latest versions",
		Examples: []string{"schemas list 'orders-*'", "schemas list '@acme/*'"},
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, patterns []string) error {
		all, err := r.Subjects(ctx)
		all = session.Matching(s.ShownTenants, all, patterns, func(v browse.Version) string { return v.Subject })
		return session.List(s, "subjects", all, err, versionHeader, versionRow)
	})
}

func printLines(s *session.Session, lines []string) error {
	_, err := fmt.Fprintln(s.Cmd.OutOrStdout(), strings.Join(output.Map(lines, browse.Escape), "\n"))
	return err
}

func schemasShow(f *pflag.FlagSet) session.Command {
	return schemasCommand(f, session.Command{
		Use: "show SUBJECT", Short: "Show the latest schema of a subject, or that of SUBJECT@VERSION",
		Examples: []string{"schemas show orders-value", "schemas show orders-value@1 > order.avsc"},
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		subject, number := browse.SplitVersion(args[0])
		v, err := r.Version(ctx, subject, number)
		if err != nil {
			return err
		}
		if !s.ForPeople() {
			return s.Print(v, output.Table{Rows: []output.Row{versionRow(v)}})
		}
		s.Say("%s is %s with id %d.", v, v.Format, v.ID)
		for _, ref := range v.References {
			s.Say("It refers to %s@%d as %s.", ref.Subject, ref.Version, ref.Name)
		}
		return printLines(s, strings.Split(strings.TrimSpace(v.Pretty()), "\n"))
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
	flags.Pairs(f, d.references, "reference", "", "a schema that it imports, as `NAME=SUBJECT` or NAME=SUBJECT@VERSION")
}

// check reads a schema, and fails with the registry's reasons if that would refuse it. It also returns the version that has it already.
func (d *draftFlags) check(ctx context.Context, s *session.Session, r *browse.Registry, args []string) (draft, found browse.Version, err error) {
	draft.Subject = args[0]
	draft.Format, err = browse.FormatOf(d.format, args[1])
	if err != nil {
		return draft, found, session.Usagef("--format: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(d.references)) {
		written, number := browse.SplitVersion(d.references[name])
		subject, err := referredSubject(ctx, s, r, written)
		if err != nil {
			return draft, found, err
		}
		inner, err := r.Version(ctx, subject, number)
		if err != nil {
			return draft, found, fmt.Errorf("--reference %s: %w", name, err)
		}
		draft.References = append(draft.References, sr.SchemaReference{Name: name, Subject: subject, Version: inner.Version})
	}
	text, err := s.ReadFile(ctx, args[1], schema.MaxBytes)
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
		err = fmt.Errorf("%w %s of %s with %s:\n  %s", session.ErrFound, phrase.Count(len(reasons), "conflict"), args[1], draft.Subject, strings.Join(reasons, "\n  "))
	}
	return draft, found, err
}

func schemasRegister(f *pflag.FlagSet) session.Command {
	var d draftFlags
	d.add(f)
	return schemasCommand(f, session.Command{
		Use: "register SUBJECT FILE", Short: "Add a schema to a subject, unless it is there or is not compatible", Risky: true,
		Examples:  []string{"schemas register orders-value order.avsc", "schemas register orders-value order.proto --reference money.proto=money"},
		Unchecked: manifest.UncheckedInRegistry,
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		draft, found, err := d.check(ctx, s, r, args)
		switch {
		case found.Version != 0:
			s.Note("The subject has this schema already.")
		case s.DryRun:
			return s.DoneUnless(err, "SUBJECT", session.StatusValid, args[0])
		case err == nil:
			err = r.Register(ctx, draft)
			if err == nil {
				found, err = r.Lookup(ctx, draft)
			}
		}
		if err != nil {
			return err
		}
		return s.Print(found, output.Table{Header: versionHeader, Rows: []output.Row{versionRow(found)}})
	})
}

// noteNewSubject points out a subject without versions. Its name may be mistyped, and every schema would be compatible with it.
func noteNewSubject(ctx context.Context, s *session.Session, r *browse.Registry, subject string) {
	if versions, err := r.Versions(ctx, subject); err == nil && len(versions) == 0 {
		s.Note("The subject %s has no versions yet.", subject)
	}
}

func schemasCheck(f *pflag.FlagSet) session.Command {
	var d draftFlags
	d.add(f)
	return schemasCommand(f, session.Command{
		Use: "check SUBJECT FILE", Short: "Explain why a schema is not compatible with a subject; the exit code is then 3",
		Examples: []string{"schemas check orders-value order.avsc"},
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		_, found, err := d.check(ctx, s, r, args)
		switch {
		case err != nil:
			return err
		case found.Version != 0:
			return s.Done("SUBJECT", "registered", nil, args[0])
		}
		noteNewSubject(ctx, s, r, args[0])
		return s.Done("SUBJECT", "compatible", nil, args[0])
	})
}

func schemasCompare(f *pflag.FlagSet) session.Command {
	return schemasCommand(f, session.Command{
		Use: "compare FROM TO", Short: "Show what differs between two schemas, and whether each can read the other",
		Long: "Each is SUBJECT@VERSION, or a SUBJECT for its latest version.", Examples: []string{"schemas compare orders-value@1 orders-value"},
		Formats: []string{output.FormatTable, output.FormatJSON, output.FormatYAML},
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) (err error) {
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
		if !s.ForPeople() {
			return s.Print(c)
		}
		canRead := func(reader, writer browse.Version, found []schema.Difference) []string {
			if len(found) == 0 {
				return []string{fmt.Sprintf("%s can read %s.", reader, writer)}
			}
			reasons := output.Map(found, func(d schema.Difference) string { return "  " + d.String() })
			return append([]string{fmt.Sprintf("%s cannot read %s:", reader, writer)}, reasons...)
		}
		return printLines(s, slices.Concat(c.Lines, []string{""}, canRead(v[1], v[0], c.Backward), canRead(v[0], v[1], c.Forward)))
	})
}

func schemasSetLevel(f *pflag.FlagSet) session.Command {
	return schemasCommand(f, session.Command{
		Use: "set-level SUBJECT LEVEL", Short: "Set how compatible a subject's new versions must be", Risky: true,
		Long: "LEVEL is " + flags.OneOf(browse.Levels()) + ".", Examples: []string{"schemas set-level orders-value FULL"},
		Unchecked: manifest.UncheckedInRegistry,
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		level := strings.ToUpper(args[1])
		if !slices.Contains(browse.Levels(), level) {
			return session.Usagef("the level is %q: expected %s", args[1], flags.OneOf(browse.Levels()))
		}
		var err error
		if s.DryRun {
			_, err = r.Versions(ctx, args[0])
		} else {
			err = r.SetLevel(ctx, args[0], level)
		}
		if err != nil {
			return err
		}
		noteNewSubject(ctx, s, r, args[0])
		return s.Done("SUBJECT", level, nil, args[0])
	})
}

func schemasDelete(f *pflag.FlagSet) session.Command {
	permanent := f.Bool("permanent", false, "also remove the schemas, so that their records can no longer be decoded")
	return schemasCommand(f, session.Command{
		Use: "delete SUBJECT", Short: "Delete all versions of a subject, or SUBJECT@VERSION, after a preview", Risky: true, Previews: true,
		Long:     "Without --permanent the deletion is soft: consumers still find a schema by its id. The subject's level and mode stay.",
		Examples: []string{"schemas delete orders-value@1", "schemas delete orders-value --permanent --execute"}, Unbounded: true,
		Unchecked: manifest.UncheckedInRegistry,
	}, func(ctx context.Context, s *session.Session, r *browse.Registry, args []string) error {
		subject, number := browse.SplitVersion(args[0])
		if subject == args[0] {
			number = browse.AllVersions
		}
		plan, err := r.PlanDeletion(ctx, subject, number, *permanent)
		if err != nil {
			return err
		}
		if s.Execute {
			err = r.DeleteVersions(ctx, plan)
		}
		shown := output.TableOf(plan, "SUBJECT VERSION ID PERMANENT DONE", func(d browse.Deletion) output.Row {
			return output.Row{d.Subject, d.Version, d.ID, d.Permanent, d.Done}
		})
		err = errors.Join(err, s.Print(output.Changes[browse.Deletion]{Executed: s.Execute, Changes: plan}, shown))
		switch {
		case len(plan) == 0:
			s.Note("It is soft-deleted already. Add --permanent to remove it.")
			return err
		case *permanent:
			s.Note("Records with a deleted id cannot be decoded, unless another version has the same schema.")
		default:
			s.Note("Records of a soft-deleted version can still be read, but a topic that validates refuses new ones.")
		}
		s.PreviewNote(s.Execute)
		return err
	})
}
