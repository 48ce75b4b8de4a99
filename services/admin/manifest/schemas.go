package manifest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/sr"
	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lists"
)

// This file handles the section "schemas": the subjects of a schema registry, each with its latest schema and its level of
// compatibility. Unlike other resources, a schema cannot be compared by its text, because the registry takes different texts for the
// same schema.

// The settings of a subject. The value of schemaKey only says where the text is.
const (
	schemaKey = "schema"
	levelKey  = "compatibility"
)

var errNoRegistry = errors.New("the cluster serves no schema registry: set schema.registry.listeners on its gateways, " +
	"or the property schema.registry.url")

// schema reads a subject from a file.
func (p *parser) schema(r *resource, n *yaml.Node) {
	o := p.object(n, r.String(), "file", schemaKey, "format", levelKey, "references")
	r.schema = browse.Version{Subject: r.name, Text: o.text(schemaKey)}
	r.schemaFile = o.text("file")
	r.settings[schemaKey] = value{text: cmp.Or(r.schemaFile, "inline"), at: r.at}
	var err error
	r.schema.Format, err = browse.FormatOf(o.text("format"), r.schemaFile)
	if (r.schema.Text == "") == (r.schemaFile == "") {
		err = errors.New("expected either a file, or the text as schema")
	}
	if err != nil {
		p.fail(&yaml.Node{Line: r.at.Line}, "%s: %v", r, err)
	}
	if level := strings.ToUpper(o.text(levelKey)); slices.Contains(browse.Levels(), level) {
		r.settings[levelKey] = value{text: level, at: p.place(o.at(levelKey))}
	} else if o.has(levelKey) {
		o.fail(levelKey, "%s is %.40q: expected one of %s", levelKey, level, strings.Join(browse.Levels(), ", "))
	}
	what := o.what + ": references"
	for e := range p.entries(o.at("references"), what) {
		subject, version := browse.SplitVersion(p.text(e.value, what))
		r.schema.References = append(r.schema.References, sr.SchemaReference{Name: e.name, Subject: subject, Version: version})
	}
}

func (t Target) listSchemas(ctx context.Context, found resources, s selection) error {
	if t.Registry == nil {
		return errNoRegistry
	}
	all, err := t.Registry.Subjects(ctx)
	latest := lists.Index(all, func(v browse.Version) (string, int) { return v.Subject, v.Version })
	for _, v := range all {
		r := found.add(Schema, v.Subject)
		if !s.has(r) {
			continue
		}
		for i, ref := range v.References { // So that an export fits a cluster with fewer versions.
			if ref.Version == latest[ref.Subject] {
				v.References[i].Version = browse.Latest
			}
		}
		r.schema = v
		r.settings[schemaKey] = value{text: fmt.Sprint("version ", v.Version)}
		level, err := t.Registry.Level(ctx, v.Subject)
		if err != nil {
			return err
		}
		if level != "" {
			r.settings[levelKey] = value{text: level}
		}
	}
	return err
}

// rank orders subjects by their references. A subject's rank is the length of its longest chain of references, counting itself, times
// direction. With 1 the subjects that others refer to come first, as registering needs. With -1 they come last, as deleting needs.
func (all resources) rank(direction int) {
	var visit func(r *resource) int
	visit = func(r *resource) int {
		if r.rank == 0 {
			r.rank = direction // This also ends a cycle, which the registry refuses.
			for _, ref := range r.schema.References {
				if inner := all[id{Schema, ref.Subject}]; inner != nil {
					r.rank = direction * max(direction*r.rank, direction*visit(inner)+1)
				}
			}
		}
		return r.rank
	}
	for _, r := range all.of(Schema) {
		visit(r)
	}
}

// matchSchemas asks the registry which of the declared schemas it has, and marks those as equal in live. It returns why the registry
// would refuse the others. That is judged here, because the registry knows neither the levels that the plan sets nor the schemas that
// it adds.
func (t Target) matchSchemas(ctx context.Context, declared, live resources) error {
	declared.rank(1)
	live.rank(-1)
	var errs []error
	// drafts has the schemas that the plan will register, by subject. A schema that refers to one of them is new too.
	drafts := map[string]browse.Version{}
	for _, r := range declared.of(Schema) {
		err := t.step(ctx, func(ctx context.Context) (err error) {
			if r.schema.Text == "" {
				r.schema.Text, err = t.ReadFile(Secret{File: r.schemaFile, At: r.at})
				if err != nil {
					return err
				}
			}
			isNew := func(ref sr.SchemaReference) bool {
				return ref.Version == browse.Latest && drafts[ref.Subject].Text != ""
			}
			if have := live[r.id]; have != nil && !slices.ContainsFunc(r.schema.References, isNew) {
				if found, err := t.Registry.Lookup(ctx, r.schema); err != nil || found.Version != 0 {
					have.settings[schemaKey] = r.settings[schemaKey]
					if latest := have.schema.Version; found.Version < latest {
						const text = "%s is version %d already, but version %d stays the latest, because a subject holds no schema twice"
						r.superseded = r.at.errorf(text, r, found.Version, latest)
					}
					return err
				}
			}
			drafts[r.name] = r.schema
			return t.judge(ctx, r, live[r.id], drafts)
		})
		if err != nil {
			errs = append(errs, r.at.errorf("%s: %w", r, err))
		}
	}
	return errors.Join(errs...)
}

// judge does what the registry will do with a new schema. It parses the schema, and checks its compatibility with the subject's latest
// version, or under a transitive level with all. have is nil for a new subject.
func (t Target) judge(ctx context.Context, want, have *resource, drafts map[string]browse.Version) error {
	if _, err := t.Registry.Parse(ctx, want.schema, drafts); err != nil || have == nil {
		return err
	}
	global, levelErr := t.Registry.Level(ctx, "")
	numbers, err := t.Registry.Versions(ctx, want.name)
	level := cmp.Or(want.settings[levelKey].text, have.settings[levelKey].text, global)
	if err := errors.Join(levelErr, err); err != nil || level == "NONE" {
		return err
	}
	if !strings.HasSuffix(level, "_TRANSITIVE") {
		numbers = numbers[max(0, len(numbers)-1):]
	}
	for _, number := range slices.Backward(numbers) {
		old, err := t.Registry.Version(ctx, want.name, number)
		if err != nil {
			return err
		}
		c, err := t.Registry.Compare(ctx, old, want.schema, drafts)
		if err != nil {
			return err
		}
		var reasons []string
		for _, d := range c.Backward {
			if !strings.HasPrefix(level, "FORWARD") {
				reasons = append(reasons, fmt.Sprintf("it cannot read version %d: %s", number, d))
			}
		}
		for _, d := range c.Forward {
			if !strings.HasPrefix(level, "BACKWARD") {
				reasons = append(reasons, fmt.Sprintf("version %d cannot read it: %s", number, d))
			}
		}
		if len(reasons) > 0 {
			return fmt.Errorf("the change is not compatible under %s:\n  %s", level, strings.Join(reasons, "\n  "))
		}
	}
	return nil
}

// schema makes one change of a subject. It relies on the order of the settings: the level is set before the schema that may need it.
func (r run) schema(ctx context.Context, c *Change) (err error) {
	for _, s := range c.Settings {
		switch {
		case err != nil || r.checkOnly:
		case s.Key == levelKey:
			err = r.Registry.SetLevel(ctx, c.Name, s.value)
		case c.Action == Delete:
			err = r.Registry.Delete(ctx, c.Name)
		default:
			err = r.Registry.Register(ctx, c.resource.schema)
		}
	}
	return err
}

func (r *resource) formatSchema(w *bytes.Buffer) {
	fmt.Fprintf(w, "  %s:\n    format: %s\n", scalar(r.name), strings.ToLower(string(r.schema.Format)))
	if level := r.settings[levelKey].text; level != "" {
		fmt.Fprintf(w, "    %s: %s\n", levelKey, scalar(level))
	}
	for i, ref := range r.schema.References {
		if i == 0 {
			w.WriteString("    references:\n")
		}
		fmt.Fprintf(w, "      %s: %s\n", scalar(ref.Name), scalar(strings.TrimSuffix(fmt.Sprint(ref.Subject, "@", ref.Version), "@-1")))
	}
	text := r.schema.Pretty()
	if strings.ContainsFunc(text, func(c rune) bool { return c != '\n' && !unicode.IsPrint(c) }) {
		fmt.Fprintf(w, "    %s: %s\n", schemaKey, scalar(text))
		return
	}
	fmt.Fprintf(w, "    %s: |\n", schemaKey)
	for line := range strings.Lines(text) {
		w.WriteString(strings.TrimRight("      "+line, " \n") + "\n")
	}
}
