package configs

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
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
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

// Header has the titles of a table of configs.
const Header = "CONFIG VALUE SOURCE | DEFAULT READ-ONLY"

// Row returns a config's line below Header.
func Row(c kafkaadmin.Config) output.Row {
	c.Value = readable(c.Name, c.Value)
	c.Default = readable(c.Name, c.Default)
	return plainConfigRow(c)
}

// configRowFor leaves the units out with --all, which is a dump that scripts read and compare with that of kafka-configs.sh.
func configRowFor(all bool) func(kafkaadmin.Config) output.Row {
	if all {
		return plainConfigRow
	}
	return Row
}

func plainConfigRow(c kafkaadmin.Config) output.Row {
	if c.Sensitive && c.Source != kafkaadmin.DefaultSource {
		c.Value = new("[hidden]")
	}
	return output.Row{c.Name, c.Value, c.Source, c.Default, c.ReadOnly}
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
	return "", session.Usagef("%q is not a kind of resource: expected %s", word, flags.OneOf(kafkaadmin.ResourceKinds()))
}

func parseResource(args []string) (r kafkaadmin.Resource, rest []string, err error) {
	r.Kind, err = parseKind(args[0])
	if err != nil || r.Kind == kafkaadmin.ClusterResource {
		return r, args[1:], err
	}
	if len(args) < 2 || args[1] == "" {
		return r, nil, session.Usagef("missing the name or id of the %s", r.Kind)
	}
	r.Name = args[1]
	return r, args[2:], nil
}

// findResources returns the names that a resource stands for. A group's name may contain commas.
func findResources(ctx context.Context, s *session.Session, r kafkaadmin.Resource) (session.Found, error) {
	switch r.Kind {
	case kafkaadmin.TopicResource:
		return s.FindTopics(ctx, strings.Split(r.Name, ",")...)
	case kafkaadmin.GroupResource:
		f, unmatched, err := s.Expand([]string{r.Name}, "group", kerr.GroupIDNotFound, func() ([]string, error) {
			configured, _ := s.Admin.ConfigResources(ctx, r.Kind) // older brokers cannot list them
			groups, err := s.Admin.Groups(ctx)
			return append(output.Map(groups, session.GroupName), configured...), err
		})
		if err != nil {
			return f, err
		}
		return f, unmatched
	}
	return session.Found{Names: []string{r.Name}}, nil
}

// resourceConfig is a config of one of several resources.
type resourceConfig struct {
	Resource string `json:"resource"`
	kafkaadmin.Config
}

// listConfigs prints the configs of several resources in one table.
func listConfigs(ctx context.Context, s *session.Session, kind string, names, keys []string, all bool) error {
	byName, err := s.Admin.ConfigsOf(ctx, kind, names)
	var rows []resourceConfig
	for _, name := range names {
		configs := session.Matching(nil, byName[name], keys, configName)
		if len(keys) == 0 && !all {
			configs = kafkaadmin.Changed(configs)
		}
		rows = append(rows, output.Map(configs, func(c kafkaadmin.Config) resourceConfig { return resourceConfig{name, c} })...)
	}
	return session.List(s, "such configs are set", rows, err, strings.ToUpper(kind)+" "+Header, func(c resourceConfig) output.Row {
		return append(output.Row{tenantname.Name(c.Resource)}, configRowFor(all)(c.Config)...)
	})
}

func completeConfigs(ctx context.Context, s *session.Session, args []string) []string {
	if len(args) == 0 {
		return kafkaadmin.ResourceKinds()
	}
	r, _, err := parseResource(args)
	if err == nil {
		configs, _ := s.Admin.Configs(ctx, r)
		return output.Map(configs, configName)
	}
	names, _ := s.Admin.ConfigResources(ctx, r.Kind)
	if r.Kind == kafkaadmin.GroupResource {
		names = append(names, session.GroupNames(ctx, s, nil)...)
	}
	return names
}

func configsList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list KIND", Short: "List the resources of a kind that can have configs", Complete: completeConfigs,
		Long: "KIND is topic, group, node, logger or client-metrics.", Examples: []string{"configs list client-metrics"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			kind, err := parseKind(args[0])
			if err != nil {
				return err
			}
			if kind == kafkaadmin.ClusterResource {
				return session.Usagef("there is only one cluster: see 'chancery configs get cluster'")
			}
			names, err := s.Admin.ConfigResources(ctx, kind)
			session.SortByShownName(s, names, func(name string) string { return name })
			return session.List(s, "resources", names, err, "NAME", func(name string) output.Row { return output.Row{tenantname.Name(name)} })
		},
	}
}

func configsGet(f *pflag.FlagSet) session.Command {
	all := f.BoolP("all", "a", false, "include the defaults, and print plain numbers")
	return session.Command{
		Use: "get RESOURCE [KEY...]", Short: "Show the configs that are set, or the given ones", Aliases: []string{"describe"},
		Long:     "In a key, * and ? are wildcards. SOURCE says where the value is set.\n\n" + resourceHelp,
		Examples: []string{"configs get topic orders", "configs get cluster", "configs get node 1 'log.retention.*'"}, Complete: completeConfigs,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			if r.Kind == kafkaadmin.ClusterResource {
				return listClusterConfigs(ctx, s, keys, *all)
			}
			f, err := findResources(ctx, s, r)
			if err != nil {
				return err
			}
			if f.Several {
				return listConfigs(ctx, s, r.Kind, f.Names, keys, *all)
			}
			configs, err := s.Admin.Configs(ctx, r)
			if err != nil {
				return err
			}
			if len(keys) == 0 && !*all {
				return session.List(s, "configs are set; --all shows the defaults", kafkaadmin.Changed(configs), nil, Header, Row)
			}
			err = unknownKey(configs, slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
				return session.IsPattern(key) || isListedOnlyWhenSet(r, key)
			}))
			return session.List(s, "such configs are set", session.Matching(nil, configs, keys, configName), err, Header, configRowFor(*all))
		},
	}
}

func unknownKey(configs []kafkaadmin.Config, keys []string) error {
	names := output.Map(configs, configName)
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

func configsSet(*pflag.FlagSet) session.Command {
	return alterConfigs(session.Command{
		Use: "set RESOURCE KEY=VALUE...", Short: "Set configs", Long: "Sizes and times may have units, such as 1.5GiB or 7d. KEY+=VALUE adds to a list and KEY-=VALUE removes from it.\n\n" + resourceHelp,
		Examples: []string{"configs set topic orders retention.ms=7d cleanup.policy+=compact", "configs set topic 'logs.*' retention.ms=3d --execute", "configs set cluster min.insync.replicas=2"},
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

func configsDelete(*pflag.FlagSet) session.Command {
	return alterConfigs(session.Command{
		Use: "delete RESOURCE KEY...", Short: "Return configs to their defaults", Long: resourceHelp,
		Examples: []string{"configs delete topic orders retention.ms"},
	}, "deleted", func(arg string) (kafkaadmin.ConfigChange, bool) {
		return kafkaadmin.ConfigChange{Name: arg, Op: kmsg.IncrementalAlterConfigOpDelete}, !strings.Contains(arg, "=")
	})
}

// alterConfigs completes the commands set and delete. status is the word that the output has for each changed key.
func alterConfigs(spec session.Command, status string, parse changeParser) session.Command {
	spec.Complete = completeConfigs
	spec.Patterns = true
	spec.AsksItself = true
	spec.Unbounded = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		r, changes, err := parseChanges(s, args, parse)
		if err != nil {
			return err
		}
		keys := output.Map(changes, func(c kafkaadmin.ConfigChange) string { return c.Name })
		f, err := confirmConfigs(ctx, s, r, changes)
		if err != nil {
			return err
		}
		ctx, cancel := s.Step(ctx)
		defer cancel()
		statusOfEach := "changed"
		if s.OnlyPreview(f) {
			statusOfEach = session.StatusValid
			defer s.PreviewNote(false)
		}
		unknownKeyOf := spellChecker(ctx, s, kafkaadmin.Resource{Kind: r.Kind, Name: f.Names[0]})
		changed, err := s.Admin.AlterEach(ctx, r.Kind, f.Names, s.DryRun || s.OnlyPreview(f), changes...)
		reported := WarnOfNoEffect(ctx, s, r.Kind, changed, changes)
		others := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(reported, key) })
		s.Warn(unknownKeyOf(others))
		if f.Several || err != nil {
			return s.Done(strings.ToUpper(r.Kind), statusOfEach, err, changed...)
		}
		return s.Done("CONFIG", status, nil, keys...)
	}
	return spec
}

// confirmConfigs finds the resources, shows what the changes destroy there, and asks. The time for the answer is not limited.
func confirmConfigs(ctx context.Context, s *session.Session, r kafkaadmin.Resource, changes []kafkaadmin.ConfigChange) (session.Found, error) {
	step, cancel := s.Step(ctx)
	defer cancel()
	f, err := findResources(step, s, r)
	if err == nil && r.Kind == kafkaadmin.TopicResource {
		err = session.CheckTopicNames(f.Names)
	}
	if err != nil {
		return f, err
	}
	s.NoteReadings(output.Map(changes, kafkaadmin.ConfigChange.Reading)...)
	cost := s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		return s.Admin.ConfigCost(ctx, r.Kind, f.Names, changes...), nil
	})
	lasting := s.Admin.LastingTierings(ctx, kafkaadmin.Alterations(r.Kind, f.Names, changes))
	for _, topic := range lasting {
		s.Say("warning: %s", topic)
	}
	if err := s.Confirm(ctx); err != nil || s.OnlyPreview(f) {
		return f, err
	}
	if len(lasting) > 0 && !cost.NeedsConsent() {
		return f, s.ConfirmLasting(ctx, "tier")
	}
	return f, s.ConfirmLoss(ctx, cost)
}

// changeParser reads one argument, and reports whether it has the right form.
type changeParser func(arg string) (kafkaadmin.ConfigChange, bool)

func parseChanges(s *session.Session, args []string, parse changeParser) (r kafkaadmin.Resource, changes []kafkaadmin.ConfigChange, err error) {
	r, rest, err := parseResource(args)
	if err != nil {
		return r, nil, err
	}
	if len(rest) == 0 {
		return r, nil, session.Usagef("no configs after %s %q: expected %s", r.Kind, r.Name, s.Cmd.UseLine())
	}
	for _, arg := range rest {
		c, ok := parse(arg)
		if !ok || c.Name == "" {
			return r, nil, session.Usagef("unexpected argument %q: expected %s", arg, s.Cmd.UseLine())
		}
		changes = append(changes, c)
	}
	return r, changes, nil
}

// spellChecker returns a function that finds mistyped keys. Brokers do not: they accept any key for a node, and the deletion of any key. Call
// spellChecker before the change, because afterwards the broker describes the mistyped key like any other.
func spellChecker(ctx context.Context, s *session.Session, r kafkaadmin.Resource) func(keys []string) error {
	if r.Kind == kafkaadmin.ClusterResource {
		if ids := session.NodeIDs(ctx, s, nil); len(ids) > 0 {
			r = kafkaadmin.Resource{Kind: kafkaadmin.NodeResource, Name: ids[0]}
		}
	}
	configs, _ := s.Admin.Configs(ctx, r)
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

// isListedOnlyWhenSet reports whether DescribeConfigs leaves a key out until it is set, so that its absence does not show a typo. That holds
// for the keys that only Chancery has, and for the replication throttles.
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
