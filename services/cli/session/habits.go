package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file catches the mistakes that people make on a command line: commands and flags that they know from other Kafka tools, flags
// that were pasted with typographic dashes, unset shell variables, and misspelled topics. Most only get a better message. Those that
// would turn a dry run into a real one are refused.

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

// verbSynonyms are verbs that people guess, each with those that do their work under one noun or another.
var verbSynonyms = map[string][]string{
	"show": {"describe", "get", "list"}, "get": {"describe", "show", "list"}, "info": {"describe", "show"},
	"update": {"alter", "set"}, "edit": {"alter", "set"}, "modify": {"alter", "set"}, "alter": {"set"},
}

// meantCommand returns the command that does what a word means in other tools, in quotes; empty if there is none.
func meantCommand(c *cobra.Command, word string) string {
	if meant := habitualCommands[c.Name()+" "+word]; meant != "" {
		return meant
	}
	verbs := output.Map(Children(c), (*cobra.Command).Name)
	if verb, ok := lists.Find(verbSynonyms[word], func(verb string) bool { return slices.Contains(verbs, verb) }); ok {
		return fmt.Sprintf("'%s %s'", c.CommandPath(), verb)
	}
	return ""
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

// shorthandForName matches the flags with which kcat and rpk take a topic, a partition or a group.
var shorthandForName = regexp.MustCompile(`^[tpg]\d*$`)

// explainFlagError covers the habits of Kafka's tools (topics --list), and names that start with a dash.
func explainFlagError(c *cobra.Command, err error) error {
	if c.HasSubCommands() {
		return fmt.Errorf("missing command: expected %s", flags.OneOf(output.Map(Children(c), (*cobra.Command).Name)))
	}
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if !isUnknown {
		return err
	}
	name := unknown.GetSpecifiedName()
	shorthands := unknown.GetSpecifiedShortnames()
	meant, _, _ := strings.Cut(flagHints[name], " ")
	switch {
	case shorthandForName.MatchString(shorthands):
		return fmt.Errorf("%w: expected %s", err, c.UseLine())
	case shorthands != "":
		return fmt.Errorf("%w; an argument that starts with a dash goes after --", err)
	case c.Flags().Lookup(meant) != nil:
		return fmt.Errorf("%w, did you mean --%s?", err, flagHints[name])
	case slices.Contains([]string{"topic", "group", "partition", "entity-type", "entity-name"}, name):
		return fmt.Errorf("%w: expected %s", err, c.UseLine())
	}
	return err
}

var (
	// flagWord matches a flag, also if a word processor or a web page has turned its hyphens into a dash.
	flagWord  = regexp.MustCompile(`^[\p{Pd}\x{2212}]+([^=]+)`)
	anyDash   = regexp.MustCompile(`[\p{Pd}\x{2212}]`)
	zeroWidth = regexp.MustCompile(`\p{Cf}`)
)

// isPastedSpace reports whether a character looks like a space, but does not end a shell's word.
func isPastedSpace(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }

// pastedFlag returns the flag that a reader sees in an argument, or nil.
func pastedFlag(flags *pflag.FlagSet, arg string) *pflag.Flag {
	for word := range strings.FieldsFuncSeq(zeroWidth.ReplaceAllString(arg, ""), isPastedSpace) {
		match := flagWord.FindStringSubmatch(strings.TrimSpace(word))
		if match == nil {
			continue
		}
		flag := flags.Lookup(anyDash.ReplaceAllString(match[1], "-"))
		if len(match[1]) == 1 {
			flag = flags.ShorthandLookup(match[1])
		}
		if flag != nil {
			return flag
		}
	}
	return nil
}

// RefusePastedFlags stops a command that changes a cluster if an argument was meant as one of its flags, such as --dry-run.
func RefusePastedFlags(c *cobra.Command, args []string) error {
	if c.Flags().Lookup("dry-run") == nil {
		return nil
	}
	if dash := c.ArgsLenAtDash(); dash >= 0 {
		args = args[:dash]
	}
	for i, arg := range args {
		flag := pastedFlag(c.Flags(), arg)
		if flag == nil {
			continue
		}
		// An ordinary space is how scripts keep a record such as " -b" from being a flag. Only a dry run is too costly to mistake.
		isRecord := placeholder(c.Use, i) == "[VALUE...]" && strings.IndexAny(arg, " \t\r\n") == 0
		if isRecord && flag.Name != "dry-run" {
			continue
		}
		flaw := "has a space or an invisible character"
		if flagWord.MatchString(arg) {
			flaw = "begins with a typographic dash"
		}
		return Usagef("%q %s: write --%s for the flag, or put the argument after --", arg, flaw, flag.Name)
	}
	return nil
}

// checkNoneEmpty keeps an unset shell variable from failing a command after it has changed the other names.
func (s *Session) checkNoneEmpty(spec Command, args []string) error {
	if !spec.changesCluster() || len(args) < 2 || !strings.Contains(spec.Use, "...") {
		return nil
	}
	for i, arg := range args {
		if arg == "" && !verbatim.MatchString(placeholder(spec.Use, i)) {
			return Usagef("argument %d is empty: expected %s", i+1, s.Cmd.UseLine())
		}
	}
	return nil
}

// checkNoDryRunAfterDash refuses "groups delete -- billing --dry-run", which would delete billing.
func (s *Session) checkNoDryRunAfterDash(spec Command, args []string) error {
	dash := s.Cmd.ArgsLenAtDash()
	if spec.Destructive && dash >= 0 && len(args) > 1 && slices.Contains(args[dash:], "--dry-run") {
		return Usagef("--dry-run comes after --, where it is no flag: put it before --, or name it alone if something is really called so")
	}
	return nil
}

// warnOfFlagsAfterDash only warns, because a record or a group may really be called --dry-run.
func (s *Session) warnOfFlagsAfterDash(args []string) {
	dash := s.Cmd.ArgsLenAtDash()
	if dash < 0 {
		return
	}
	for _, arg := range args[dash:] {
		flag, _, _ := strings.Cut(arg, "=")
		isLong := strings.HasPrefix(flag, "--") && s.Cmd.Flags().Lookup(flag[2:]) != nil
		isShort := len(flag) == 2 && flag[0] == '-' && s.Cmd.Flags().ShorthandLookup(flag[1:]) != nil
		if isLong || isShort {
			s.Say("warning: %s comes after --, so it is taken as an argument; to use it as a flag, put it before --", flag)
		}
	}
}

// suggestionTimeout keeps a hint from holding an error back.
const suggestionTimeout = 5 * time.Second

// SuggestTopic returns a question and a space if an error is about a missing topic whose name is nearly that of another.
func (s *Session) SuggestTopic(err error) string {
	missing, ok := errors.AsType[kafkaadmin.NoTopicError](err)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(s.Cmd.Context(), min(s.Timeout, suggestionTimeout))
	defer cancel()
	near := nearestTopic(missing.Topic, TopicNames(ctx, s, nil))
	if near == "" {
		return ""
	}
	return fmt.Sprintf("Did you mean %q? ", tenantname.Name(near).Show(s.ShownTenants))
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
	near := spelling.Nearest(folded(name), output.Map(others, folded))
	topic, _ := lists.Find(others, func(topic string) bool { return folded(topic) == near })
	return topic
}
