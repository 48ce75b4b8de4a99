package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const patternHelp = "In a name, * and ? are wildcards."

func isPattern(name string) bool { return strings.ContainsAny(name, "*?") }

// wildcards returns a test of whether a stored name matches a pattern. The pattern's beginning says which spelling of a tenant's
// names it is for, so the tenant's name and the random letters of its prefix count only where they are asked for.
func wildcards(tenants *tenantname.Tenants, pattern string) func(stored string) bool {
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

// matching keeps the items whose name matches one of the patterns; no patterns keep all. Names that are no tenant's need no tenants.
func matching[T any](tenants *tenantname.Tenants, items []T, patterns []string, name func(T) string) []T {
	if len(patterns) == 0 {
		return items
	}
	tests := mapped(patterns, func(pattern string) func(string) bool { return wildcards(tenants, pattern) })
	return slices.DeleteFunc(items, func(item T) bool {
		return !slices.ContainsFunc(tests, func(matches func(string) bool) bool { return matches(name(item)) })
	})
}

// found is what the names and patterns of a command line stand for.
type found struct {
	names []string
	// byPattern is set if the user may not know all the names.
	byPattern bool
	// several is set unless there was one plain name. It selects the shape of the output, which must not depend on what exists.
	several bool
}

// expand replaces each pattern by the names that it matches. A name that exists stands for itself, even with a wildcard in it.
// For a pattern that matches nothing it returns an error with the code missing, together with the other names.
func (s *session) expand(args []string, kind string, missing *kerr.Error, existing func() ([]string, error)) (f found, unmatched, err error) {
	var all []string
	if slices.ContainsFunc(args, isPattern) {
		all, err = existing()
		if err != nil {
			return f, nil, err
		}
	}
	seen := map[string]bool{}
	for _, arg := range args {
		names := []string{arg}
		if isPattern(arg) && !slices.Contains(all, arg) {
			f.byPattern = true
			names = lists.Filter(all, wildcards(s.shownTenants, arg))
		}
		if len(names) == 0 && unmatched == nil {
			unmatched = &kafkaadmin.Error{Code: missing, Message: fmt.Sprintf("no %s matches %q", kind, arg)}
		}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				f.names = append(f.names, name)
			}
		}
	}
	f.several = f.byPattern || len(args) > 1
	return f, unmatched, nil
}

// ordinaryTopics lists the topics that patterns can match: internal ones must be named.
func (s *session) ordinaryTopics(ctx context.Context) func() ([]string, error) {
	return sync.OnceValues(func() ([]string, error) {
		ctx, cancel := s.step(ctx)
		defer cancel()
		topics, err := s.admin.Topics(ctx)
		sortByShownName(s, topics, topicName)
		return mapped(slices.DeleteFunc(topics, func(t kafkaadmin.Topic) bool { return t.Internal }), topicName), err
	})
}

// after lets a run begin with what its arguments stand for.
func after[T any](find func(*session, context.Context, ...string) (T, error), run func(context.Context, *session, T) error) runner {
	return func(ctx context.Context, s *session, args []string) error {
		subjects, err := find(s, ctx, args...)
		if err != nil {
			return err
		}
		return run(ctx, s, subjects)
	}
}

func (s *session) findTopics(ctx context.Context, args ...string) (found, error) {
	f, unmatched, err := s.expand(args, "topic", kerr.UnknownTopicOrPartition, s.ordinaryTopics(ctx))
	return f, cmp.Or(err, unmatched)
}

// checkTopicNames keeps a stray argument from failing a command after it has changed the other topics.
func checkTopicNames(names []string) error {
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

func (s *session) findGroups(ctx context.Context, args ...string) (found, error) {
	f, unmatched, err := s.expand(args, "group", kerr.GroupIDNotFound, func() ([]string, error) {
		groups, err := s.admin.Groups(ctx)
		sortByShownName(s, groups, groupName)
		return mapped(groups, groupName), err
	})
	return f, cmp.Or(err, unmatched)
}

// expandSelections gives each topic that a pattern matches the partitions that follow the pattern. A topic that is named twice
// comes once, with the partitions of both.
func (s *session) expandSelections(given []kafkaadmin.Selection, kind string, existing func() ([]string, error)) ([]kafkaadmin.Selection, error) {
	var expanded []kafkaadmin.Selection
	index := map[string]int{}
	for _, selection := range given {
		f, unmatched, err := s.expand([]string{selection.Topic}, kind, kerr.UnknownTopicOrPartition, existing)
		err = cmp.Or(err, unmatched)
		if err != nil {
			return nil, err
		}
		for _, selection.Topic = range f.names {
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

func (s *session) findSelections(ctx context.Context, selections []kafkaadmin.Selection) ([]kafkaadmin.Selection, error) {
	return s.expandSelections(selections, "topic", s.ordinaryTopics(ctx))
}

// selections reads arguments of the form TOPIC[:PARTITIONS].
func (s *session) selections(ctx context.Context, args ...string) ([]kafkaadmin.Selection, error) {
	selections, err := parseSelections(args)
	if err != nil {
		return nil, err
	}
	return s.findSelections(ctx, selections)
}

// onlyPreview reports whether a command with patterns has to stop at showing the names.
func (s *session) onlyPreview(f found) bool { return f.byPattern && !s.execute && !s.dryRun }

// previewDeletion shows the names that would be deleted.
func (s *session) previewDeletion(kind string, names []string) error {
	defer s.previewNote(false)
	return s.done(kind, "to delete", nil, names...)
}

// printEach prints one item as an object, and several as a list.
func printEach[T any](s *session, f found, items []T, tables func(T) []table) error {
	if len(items) == 0 {
		return nil
	}
	if !f.several {
		return s.print(items[0], tables(items[0])...)
	}
	all := lists.Flat(items, tables)
	if s.format == formatName {
		all = []table{{rows: lists.Flat(items, func(item T) []row { return tables(item)[0].rows })}}
	}
	return s.print(items, all...)
}

// forEach returns the results of the names for which do succeeds, and the errors of the others.
func forEach[T any](ctx context.Context, f found, do func(name string) (T, error)) (results []T, err error) {
	var errs []error
	for i, name := range f.names {
		if i > 0 && ctx.Err() != nil {
			errs = append(errs, fmt.Errorf("stopped before %q, with %d of %d left: %w", name, len(f.names)-i, len(f.names), ctx.Err()))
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
