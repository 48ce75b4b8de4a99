package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const resourceHelp = `A RESOURCE is one of:

  topic NAME              or several with commas between them; * and ? are wildcards
  group NAME              * and ? are wildcards
  node ID
  cluster                 the defaults of all nodes
  logger ID               a node's log levels
  client-metrics NAME     a subscription to client metrics`

const configHeader = "CONFIG VALUE SOURCE | DEFAULT READ-ONLY"

func configRow(c kafkaadmin.Config) row {
	c.Value = readable(c.Name, c.Value)
	c.Default = readable(c.Name, c.Default)
	return plainConfigRow(c)
}

// configRowFor leaves the units out with --all, which is a dump that scripts read and compare with that of kafka-configs.sh.
func configRowFor(all bool) func(kafkaadmin.Config) row {
	if all {
		return plainConfigRow
	}
	return configRow
}

func plainConfigRow(c kafkaadmin.Config) row {
	if c.Sensitive && c.Source != kafkaadmin.DefaultSource {
		c.Value = new("[hidden]")
	}
	return row{c.Name, c.Value, c.Source, c.Default, c.ReadOnly}
}

func readable(key string, value *string) *string {
	return new(units.Readable(key, *cmp.Or(value, new(""))))
}

func configName(c kafkaadmin.Config) string { return c.Name }

func parseKind(word string) (string, error) {
	for _, kind := range kafkaadmin.ResourceKinds() {
		if word := strings.Replace(word, "broker", kafkaadmin.NodeResource, 1); word == kind || word == kind+"s" {
			return kind, nil
		}
	}
	return "", usagef("%q is not a kind of resource: expected %s", word, oneOf(kafkaadmin.ResourceKinds()))
}

func parseResource(args []string) (r kafkaadmin.Resource, rest []string, err error) {
	r.Kind, err = parseKind(args[0])
	if err != nil || r.Kind == kafkaadmin.ClusterResource {
		return r, args[1:], err
	}
	if len(args) < 2 || args[1] == "" {
		return r, nil, usagef("missing the name or id of the %s", r.Kind)
	}
	r.Name = args[1]
	return r, args[2:], nil
}

// findResources returns the names that a resource stands for. A group's name may contain commas.
func (s *session) findResources(ctx context.Context, r kafkaadmin.Resource) (found, error) {
	switch r.Kind {
	case kafkaadmin.TopicResource:
		return s.findTopics(ctx, strings.Split(r.Name, ",")...)
	case kafkaadmin.GroupResource:
		f, unmatched, err := s.expand([]string{r.Name}, "group", kerr.GroupIDNotFound, func() ([]string, error) {
			configured, _ := s.admin.ConfigResources(ctx, r.Kind) // older brokers cannot list them
			groups, err := s.admin.Groups(ctx)
			return append(mapped(groups, groupName), configured...), err
		})
		return f, cmp.Or(err, unmatched)
	}
	return found{names: []string{r.Name}}, nil
}

// resourceConfig is a config of one of several resources.
type resourceConfig struct {
	Resource string `json:"resource"`
	kafkaadmin.Config
}

// listConfigs prints the configs of several resources in one table.
func (s *session) listConfigs(ctx context.Context, kind string, names, keys []string, all bool) error {
	byName, err := s.admin.ConfigsOf(ctx, kind, names)
	var rows []resourceConfig
	for _, name := range names {
		configs := matching(nil, byName[name], keys, configName)
		if len(keys) == 0 && !all {
			configs = kafkaadmin.Changed(configs)
		}
		rows = append(rows, mapped(configs, func(c kafkaadmin.Config) resourceConfig { return resourceConfig{name, c} })...)
	}
	return list(s, "such configs are set", rows, err, strings.ToUpper(kind)+" "+configHeader, func(c resourceConfig) row {
		return append(row{tenantname.Name(c.Resource)}, configRowFor(all)(c.Config)...)
	})
}

func completeConfigs(ctx context.Context, s *session, args []string) []string {
	if len(args) == 0 {
		return kafkaadmin.ResourceKinds()
	}
	r, _, err := parseResource(args)
	if err == nil {
		configs, _ := s.admin.Configs(ctx, r)
		return mapped(configs, configName)
	}
	names, _ := s.admin.ConfigResources(ctx, r.Kind)
	if r.Kind == kafkaadmin.GroupResource {
		names = append(names, groupNames(ctx, s, nil)...)
	}
	return names
}

func configsList(*pflag.FlagSet) command {
	return command{
		use: "list KIND", short: "List the resources of a kind that can have configs", complete: completeConfigs,
		long: "KIND is topic, group, node, logger or client-metrics.", examples: []string{"configs list client-metrics"},
		run: func(ctx context.Context, s *session, args []string) error {
			kind, err := parseKind(args[0])
			if err != nil {
				return err
			}
			if kind == kafkaadmin.ClusterResource {
				return usagef("there is only one cluster: see 'chancery configs get cluster'")
			}
			names, err := s.admin.ConfigResources(ctx, kind)
			sortByShownName(s, names, func(name string) string { return name })
			return list(s, "resources", names, err, "NAME", func(name string) row { return row{tenantname.Name(name)} })
		},
	}
}

func configsGet(f *pflag.FlagSet) command {
	all := f.BoolP("all", "a", false, "include the defaults, and print plain numbers")
	return command{
		use: "get RESOURCE [KEY...]", short: "Show the configs that are set, or the given ones", aliases: []string{"describe"},
		long:     "In a key, * and ? are wildcards. SOURCE says where the value is set.\n\n" + resourceHelp,
		examples: []string{"configs get topic orders", "configs get cluster", "configs get node 1 'log.retention.*'"}, complete: completeConfigs,
		run: func(ctx context.Context, s *session, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			if r.Kind == kafkaadmin.ClusterResource {
				return s.listClusterConfigs(ctx, keys, *all)
			}
			f, err := s.findResources(ctx, r)
			if err != nil {
				return err
			}
			if f.several {
				return s.listConfigs(ctx, r.Kind, f.names, keys, *all)
			}
			configs, err := s.admin.Configs(ctx, r)
			if err != nil {
				return err
			}
			if len(keys) == 0 && !*all {
				return list(s, "configs are set; --all shows the defaults", kafkaadmin.Changed(configs), nil, configHeader, configRow)
			}
			err = unknownKey(configs, slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
				return isPattern(key) || isListedOnlyWhenSet(r, key)
			}))
			return list(s, "such configs are set", matching(nil, configs, keys, configName), err, configHeader, configRowFor(*all))
		},
	}
}

func unknownKey(configs []kafkaadmin.Config, keys []string) error {
	names := mapped(configs, configName)
	for _, key := range keys {
		if slices.Contains(names, key) {
			continue
		}
		if near := spelling.Nearest(key, names); near != "" {
			return fmt.Errorf("unknown config %q, did you mean %s?", key, near)
		}
		return fmt.Errorf("unknown config %q: 'chancery configs get --all' lists them", key)
	}
	return nil
}

func configsSet(*pflag.FlagSet) command {
	return alterConfigs(command{
		use: "set RESOURCE KEY=VALUE...", short: "Set configs", long: "Sizes and times may have units, such as 1.5GiB or 7d. KEY+=VALUE adds to a list and KEY-=VALUE removes from it.\n\n" + resourceHelp,
		examples: []string{"configs set topic orders retention.ms=7d cleanup.policy+=compact", "configs set topic 'logs.*' retention.ms=3d --execute", "configs set cluster min.insync.replicas=2"},
	}, "set", func(arg string) (kafkaadmin.ConfigChange, bool) {
		key, value, ok := strings.Cut(arg, "=")
		c := kafkaadmin.ConfigChange{Name: strings.TrimRight(key, "+-"), Value: value}
		if strings.HasSuffix(key, "+") {
			c.Op = kmsg.IncrementalAlterConfigOpAppend
		} else if strings.HasSuffix(key, "-") {
			c.Op = kmsg.IncrementalAlterConfigOpSubtract
		}
		return c, ok
	})
}

func configsDelete(*pflag.FlagSet) command {
	return alterConfigs(command{
		use: "delete RESOURCE KEY...", short: "Return configs to their defaults", long: resourceHelp,
		examples: []string{"configs delete topic orders retention.ms"},
	}, "deleted", func(arg string) (kafkaadmin.ConfigChange, bool) {
		return kafkaadmin.ConfigChange{Name: arg, Op: kmsg.IncrementalAlterConfigOpDelete}, !strings.Contains(arg, "=")
	})
}

func alterConfigs(spec command, status string, parse changeParser) command {
	spec.complete = completeConfigs
	spec.patterns = true
	spec.asksItself = true
	spec.unbounded = true
	spec.run = func(ctx context.Context, s *session, args []string) error {
		r, changes, err := s.parseChanges(args, parse)
		if err != nil {
			return err
		}
		keys := mapped(changes, func(c kafkaadmin.ConfigChange) string { return c.Name })
		f, err := s.confirmConfigs(ctx, r, changes)
		if err != nil {
			return err
		}
		ctx, cancel := s.step(ctx)
		defer cancel()
		statusOfEach := "changed"
		if s.onlyPreview(f) {
			statusOfEach = statusValid
			defer s.previewNote(false)
		}
		unknownKeyOf := s.spellChecker(ctx, kafkaadmin.Resource{Kind: r.Kind, Name: f.names[0]})
		changed, err := s.admin.AlterEach(ctx, r.Kind, f.names, s.dryRun || s.onlyPreview(f), changes...)
		reported := s.warnOfNoEffect(ctx, r.Kind, changed, changes)
		others := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(reported, key) })
		s.warn(unknownKeyOf(others))
		if f.several || err != nil {
			return s.done(strings.ToUpper(r.Kind), statusOfEach, err, changed...)
		}
		return s.done("CONFIG", status, nil, keys...)
	}
	return spec
}

// confirmConfigs finds the resources, shows what the changes destroy there, and asks. The time for the answer is not limited.
func (s *session) confirmConfigs(ctx context.Context, r kafkaadmin.Resource, changes []kafkaadmin.ConfigChange) (found, error) {
	step, cancel := s.step(ctx)
	defer cancel()
	f, err := s.findResources(step, r)
	if err == nil && r.Kind == kafkaadmin.TopicResource {
		err = checkTopicNames(f.names)
	}
	if err != nil {
		return f, err
	}
	s.noteReadings(mapped(changes, kafkaadmin.ConfigChange.Reading)...)
	cost := s.showCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		return s.admin.ConfigCost(ctx, r.Kind, f.names, changes...), nil
	})
	if err := s.confirm(ctx); err != nil || s.onlyPreview(f) {
		return f, err
	}
	return f, s.confirmLoss(ctx, cost)
}

// changeParser reads one argument, and reports whether it has the right form.
type changeParser func(arg string) (kafkaadmin.ConfigChange, bool)

func (s *session) parseChanges(args []string, parse changeParser) (r kafkaadmin.Resource, changes []kafkaadmin.ConfigChange, err error) {
	r, rest, err := parseResource(args)
	if err != nil {
		return r, nil, err
	}
	if len(rest) == 0 {
		return r, nil, usagef("no configs after %s %q: expected %s", r.Kind, r.Name, s.cmd.UseLine())
	}
	for _, arg := range rest {
		c, ok := parse(arg)
		if !ok || c.Name == "" {
			return r, nil, usagef("unexpected argument %q: expected %s", arg, s.cmd.UseLine())
		}
		changes = append(changes, c)
	}
	return r, changes, nil
}

// spellChecker returns a search for typos, because brokers accept any key for a node, and the deletion of any key. It must be
// created before the change, since a broker describes whatever has been set.
func (s *session) spellChecker(ctx context.Context, r kafkaadmin.Resource) func(keys []string) error {
	if r.Kind == kafkaadmin.ClusterResource {
		if ids := nodeIDs(ctx, s, nil); len(ids) > 0 {
			r = kafkaadmin.Resource{Kind: kafkaadmin.NodeResource, Name: ids[0]}
		}
	}
	configs, _ := s.admin.Configs(ctx, r)
	return func(keys []string) error {
		if len(configs) == 0 {
			return nil
		}
		// The settings of a listener are also described only once they are set.
		return unknownKey(configs, slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			return strings.HasPrefix(key, "listener.name.") || isListedOnlyWhenSet(r, key)
		}))
	}
}

// isListedOnlyWhenSet reports whether a key is one that only Chancery has, or a throttle.
func isListedOnlyWhenSet(r kafkaadmin.Resource, key string) bool {
	var d *configdef.Def
	switch r.Kind {
	case kafkaadmin.NodeResource:
		d = configdef.Lookup(configdef.BrokerResource, key)
	case kafkaadmin.TopicResource:
		d = configdef.Lookup(configdef.TopicResource, key)
	case kafkaadmin.GroupResource:
		d = configdef.Lookup(configdef.GroupResource, key)
	}
	return d != nil && (d.Own || strings.HasSuffix(key, ".replication.throttled.rate"))
}
