package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/spelling"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/tenantname"
)

// habitualCommands has our commands for those of Kafka's scripts, rpk and kafkactl.
var habitualCommands = map[string]string{
	"topics consume":           "'chancery consume TOPIC'",
	"topics produce":           "'chancery produce TOPIC'",
	"topics alter":             "'chancery configs set topic TOPIC KEY=VALUE' or 'chancery topics add-partitions TOPIC --total N'",
	"topics alter-config":      "'chancery configs set topic TOPIC KEY=VALUE'",
	"configs alter":            "'chancery configs set' or 'chancery configs delete'",
	"configs describe":         "'chancery configs get'",
	"groups reset-offsets":     "'chancery groups reset'",
	"groups seek":              "'chancery groups reset'",
	"users create":             "'chancery users set'",
	"chancery consumer-groups": "'chancery groups'",
}

// flagSynonyms are other tools' names for flags that mean the same here.
var flagSynonyms = map[string]string{
	"brokers": "bootstrap-server", "broker-list": "bootstrap-server", "bootstrap-servers": "bootstrap-server",
	"consumer.config": "command-config", "producer.config": "command-config",
}

func ownFlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(cmp.Or(flagSynonyms[name], name))
}

// flagHints are other tools' flags, each with the flag that does their work here.
var flagHints = map[string]string{
	"zookeeper": "bootstrap-server", "max-messages": "limit", "offset": "from", "replicas": "replication-factor", "partitions": "total",
	"to-earliest": "to start", "to-latest": "to end", "to-offset": "to", "to-datetime": "to", "shift-by": "shift",
}

// explainFlagError covers the habits of Kafka's tools (topics --list), and names that start with a dash.
func explainFlagError(c *cobra.Command, err error) error {
	name, unknown := strings.CutPrefix(err.Error(), "unknown flag: --")
	meant, _, _ := strings.Cut(flagHints[name], " ")
	switch {
	case c.HasSubCommands():
		return fmt.Errorf("missing command: expected %s", oneOf(mapped(children(c), (*cobra.Command).Name)))
	case strings.HasPrefix(err.Error(), "unknown shorthand flag"):
		return fmt.Errorf("%w; an argument that starts with a dash goes after --", err)
	case unknown && c.Flags().Lookup(meant) != nil:
		return fmt.Errorf("%w, did you mean --%s?", err, flagHints[name])
	case unknown && slices.Contains([]string{"topic", "group", "partition", "entity-type", "entity-name"}, name):
		return fmt.Errorf("%w: expected %s", err, c.UseLine())
	}
	return err
}

// warnOfFlagsAfterDash only warns, because a record or a group may really be called --dry-run.
func (s *session) warnOfFlagsAfterDash(args []string) {
	dash := s.cmd.ArgsLenAtDash()
	if dash < 0 {
		return
	}
	for _, arg := range args[dash:] {
		flag, _, _ := strings.Cut(arg, "=")
		isLong := strings.HasPrefix(flag, "--") && s.cmd.Flags().Lookup(flag[2:]) != nil
		isShort := len(flag) == 2 && flag[0] == '-' && s.cmd.Flags().ShorthandLookup(flag[1:]) != nil
		if isLong || isShort {
			s.say("warning: %s comes after --, so it is taken as an argument; to use it as a flag, put it before --", flag)
		}
	}
}

// suggestionTimeout keeps a hint from holding an error back.
const suggestionTimeout = 5 * time.Second

// suggestTopic returns a question and a space if an error is about a missing topic whose name is nearly that of another.
func (s *session) suggestTopic(err error) string {
	missing, ok := errors.AsType[kafkaadmin.NoTopicError](err)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(s.cmd.Context(), min(s.timeout, suggestionTimeout))
	defer cancel()
	near := nearestTopic(missing.Topic, topicNames(ctx, s, nil))
	if near == "" {
		return ""
	}
	return fmt.Sprintf("Did you mean %q? ", tenantname.Name(near).Show(s.shownTenants))
}

// nearestTopic stays within the tenant of the name, and ignores case.
func nearestTopic(name string, topics []string) string {
	const shortest = 4 // A shorter name is near to all other short ones.
	prefix := tenant.PrefixOf(name)
	folded := func(topic string) string { return strings.ToLower(prefix.Cut(topic)) }
	if len(folded(name)) < shortest {
		return ""
	}
	others := lists.Filter(topics, func(topic string) bool { return topic != name && tenant.PrefixOf(topic) == prefix })
	near := spelling.Nearest(folded(name), mapped(others, folded))
	topic, _ := lists.Find(others, func(topic string) bool { return folded(topic) == near })
	return topic
}
