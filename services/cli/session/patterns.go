package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// PatternHelp is the help of a command that takes patterns.
const PatternHelp = "In a name, * and ? are wildcards."

// IsPattern reports whether a name has a wildcard.
func IsPattern(name string) bool { return strings.ContainsAny(name, "*?") }

// Wildcards returns a test of whether a stored name matches a pattern. A tenant's name has three spellings, and the pattern's beginning
// says which it is for:
//   - "@acme/*" matches names as people write them.
//   - "_t4k3x9q-*" matches names as they are stored, with the tenant's prefix.
//   - "*orders" matches names without their prefix, in any tenant and outside.
//
// Any other pattern matches only names outside all tenants. So the tenant's name and the random letters of its prefix never match by
// accident.
func Wildcards(tenants *tenantname.Tenants, pattern string) func(stored string) bool {
	if strings.HasPrefix(pattern, "@") { // The second @ of @@acme/* was dropped when the argument was resolved.
		pattern = tenantname.Name(pattern).Show(tenants)
	}
	matches := kafkaadmin.Wildcards([]string{pattern})
	return func(stored string) bool {
		prefix := tenant.PrefixOf(stored)
		switch {
		case strings.HasPrefix(pattern, "@"): // @acme/orders
			return matches(tenantname.Name(stored).Show(tenants))
		case strings.HasPrefix(pattern, "_t"): // _t4k3x9q-orders
			return matches(stored)
		case strings.HasPrefix(strings.TrimLeft(pattern, "?"), "*"): // orders, in any tenant
			return matches(prefix.Cut(stored))
		}
		return prefix == "" && matches(stored)
	}
}

// Matching keeps the items whose name matches one of the patterns; no patterns keep all. Names that are no tenant's need no tenants.
func Matching[T any](tenants *tenantname.Tenants, items []T, patterns []string, name func(T) string) []T {
	if len(patterns) == 0 {
		return items
	}
	tests := output.Map(patterns, func(pattern string) func(string) bool { return Wildcards(tenants, pattern) })
	return slices.DeleteFunc(items, func(item T) bool {
		return !slices.ContainsFunc(tests, func(matches func(string) bool) bool { return matches(name(item)) })
	})
}

// Found is what the names and patterns of a command line stand for.
type Found struct {
	Names []string
	// ByPattern is set if the user may not know all the names.
	ByPattern bool
	// Several is set unless there was one plain name. It selects the shape of the output, which must not depend on what exists.
	Several bool
}

// Expand replaces each pattern by the names that it matches. A name that exists stands for itself, even with a wildcard in it.
// For a pattern that matches nothing it returns an error with the code missing, together with the other names.
func (s *Session) Expand(args []string, kind string, missing *kerr.Error, existing func() ([]string, error)) (f Found, unmatched, err error) {
	var all []string
	if slices.ContainsFunc(args, IsPattern) {
		all, err = existing()
		if err != nil {
			return f, nil, err
		}
	}
	seen := map[string]bool{}
	for _, arg := range args {
		names := []string{arg}
		if IsPattern(arg) && !slices.Contains(all, arg) {
			f.ByPattern = true
			names = lists.Filter(all, Wildcards(s.ShownTenants, arg))
		}
		if len(names) == 0 && unmatched == nil {
			unmatched = &kafkaadmin.Error{Code: missing, Message: fmt.Sprintf("no %s matches %q", kind, arg)}
		}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				f.Names = append(f.Names, name)
			}
		}
	}
	f.Several = f.ByPattern || len(args) > 1
	return f, unmatched, nil
}

// OrdinaryTopics lists the topics that patterns can match: internal ones must be named.
func (s *Session) OrdinaryTopics(ctx context.Context) func() ([]string, error) {
	return sync.OnceValues(func() ([]string, error) {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		topics, err := s.Admin.Topics(ctx)
		SortByShownName(s, topics, TopicName)
		return output.Map(slices.DeleteFunc(topics, func(t kafkaadmin.Topic) bool { return t.Internal }), TopicName), err
	})
}

// After lets a run begin with what its arguments stand for.
func After[T any](find func(*Session, context.Context, ...string) (T, error), run func(context.Context, *Session, T) error) Runner {
	return func(ctx context.Context, s *Session, args []string) error {
		subjects, err := find(s, ctx, args...)
		if err != nil {
			return err
		}
		return run(ctx, s, subjects)
	}
}

// FindTopics expands names and patterns of topics. It fails if a pattern matches nothing.
func (s *Session) FindTopics(ctx context.Context, args ...string) (Found, error) {
	f, unmatched, err := s.Expand(args, "topic", kerr.UnknownTopicOrPartition, s.OrdinaryTopics(ctx))
	if err != nil {
		return f, err
	}
	return f, unmatched
}

// CheckTopicNames keeps a stray argument from failing a command after it has changed the other topics.
func CheckTopicNames(names []string) error {
	if len(names) == 1 {
		return nil
	}
	for _, name := range names {
		if err := kafka.CheckTopicName(name); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	return nil
}

// FindGroups expands names and patterns of groups. It fails if a pattern matches nothing.
func (s *Session) FindGroups(ctx context.Context, args ...string) (Found, error) {
	f, unmatched, err := s.Expand(args, "group", kerr.GroupIDNotFound, func() ([]string, error) {
		groups, err := s.Admin.Groups(ctx)
		SortByShownName(s, groups, GroupName)
		return output.Map(groups, GroupName), err
	})
	if err != nil {
		return f, err
	}
	return f, unmatched
}

// ExpandSelections gives each topic that a pattern matches the partitions that follow the pattern. A topic that is named twice
// comes once, with the partitions of both.
func (s *Session) ExpandSelections(given []kafkaadmin.Selection, kind string, existing func() ([]string, error)) ([]kafkaadmin.Selection, error) {
	var expanded []kafkaadmin.Selection
	index := map[string]int{}
	for _, selection := range given {
		f, unmatched, err := s.Expand([]string{selection.Topic}, kind, kerr.UnknownTopicOrPartition, existing)
		if err != nil {
			return nil, err
		}
		if unmatched != nil {
			return nil, unmatched
		}
		for _, selection.Topic = range f.Names {
			switch i, seen := index[selection.Topic]; {
			case !seen:
				index[selection.Topic] = len(expanded)
				expanded = append(expanded, selection)
			case len(selection.Partitions) == 0 || len(expanded[i].Partitions) == 0:
				expanded[i].Partitions = nil
			default:
				expanded[i].Partitions = slices.Concat(expanded[i].Partitions, selection.Partitions)
			}
		}
	}
	return expanded, nil
}

// FindSelections expands the patterns among selections.
func (s *Session) FindSelections(ctx context.Context, selections []kafkaadmin.Selection) ([]kafkaadmin.Selection, error) {
	return s.ExpandSelections(selections, "topic", s.OrdinaryTopics(ctx))
}

// Selections reads arguments of the form TOPIC[:PARTITIONS].
func (s *Session) Selections(ctx context.Context, args ...string) ([]kafkaadmin.Selection, error) {
	selections, err := ParseSelections(args)
	if err != nil {
		return nil, err
	}
	return s.FindSelections(ctx, selections)
}

// OnlyPreview reports whether a command with patterns has to stop at showing the names.
func (s *Session) OnlyPreview(f Found) bool { return f.ByPattern && !s.Execute && !s.DryRun }

// PreviewDeletion shows the names that would be deleted.
func (s *Session) PreviewDeletion(kind string, names []string) error {
	defer s.PreviewNote(false)
	return s.Done(kind, "to delete", nil, names...)
}

// PrintEach prints one item as an object, and several as a list.
func PrintEach[T any](s *Session, f Found, items []T, tables func(T) []output.Table) error {
	if len(items) == 0 {
		return nil
	}
	if !f.Several {
		return s.Print(items[0], tables(items[0])...)
	}
	all := lists.Flat(items, tables)
	if s.Format == output.FormatName {
		all = []output.Table{{Rows: lists.Flat(items, func(item T) []output.Row { return tables(item)[0].Rows })}}
	}
	return s.Print(items, all...)
}

// ForEach returns the results of the names for which do succeeds, and the errors of the others.
func ForEach[T any](ctx context.Context, f Found, do func(name string) (T, error)) (results []T, err error) {
	var errs []error
	for i, name := range f.Names {
		if i > 0 && ctx.Err() != nil {
			errs = append(errs, fmt.Errorf("stopped before %q, with %d of %d left: %w", name, len(f.Names)-i, len(f.Names), ctx.Err()))
			break
		}
		result, err := do(name)
		errs = append(errs, err)
		if err == nil {
			results = append(results, result)
		}
	}
	return results, errors.Join(errs...)
}

// GroupName returns the name by which a group is matched and sorted.
func GroupName(g kafkaadmin.Group) string { return g.Name }

// TopicName returns the name by which a topic is matched and sorted.
func TopicName(t kafkaadmin.Topic) string { return t.Name }
