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
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

func linkNames(ctx context.Context, s *session, _ []string) []string {
	links, _, _ := s.admin.Links(ctx)
	return mapped(links, func(l report.MirrorLink) string { return l.Name })
}

func (s *session) warnMissing(sentences []string) {
	s.warn(errors.Join(mapped(sentences, errors.New)...))
}

// ageOf formats the time since Unix milliseconds, of which 0 or less means never.
func ageOf(ms int64) string {
	if ms <= 0 {
		return ""
	}
	return since(new(time.UnixMilli(ms)))
}

func linksList(*pflag.FlagSet) command {
	return command{
		use: "list", short: "List the links", examples: []string{"links list"},
		run: func(ctx context.Context, s *session, _ []string) error {
			links, missing, err := s.admin.Links(ctx)
			s.warnMissing(missing)
			return list(s, "links", links, err, "LINK STATUS SOURCE TOPICS TENANT | CREDENTIALS LAST-CONTACT ERROR", func(l report.MirrorLink) row {
				return row{l.Name, l.Status(), l.Source, l.Topics, l.Tenant, l.Credentials, ageOf(l.ContactMs), l.Error}
			})
		},
	}
}

func linksDescribe(*pflag.FlagSet) command {
	return command{
		use: "describe LINK", short: "Show a link's settings, its topics, and what it leaves out", complete: linkNames,
		long:     "OFFSETS-AGE is how long ago the source had the oldest group offsets that are here. It is empty if that is not known.",
		examples: []string{"links describe old"},
		run: func(ctx context.Context, s *session, args []string) error {
			l, missing, err := s.admin.Link(ctx, args[0])
			if err != nil {
				return err
			}
			s.warnMissing(missing)
			mirrors, _, err := s.admin.Mirrors(ctx, l.Name)
			if err != nil {
				return err
			}
			rate := ""
			if l.BytesPerSec > 0 {
				rate = perSecond(float64(l.BytesPerSec))
			}
			configs := mapped(slices.Sorted(maps.Keys(l.Configs)), func(key string) string { return key + "=" + units.Readable(key, l.Configs[key]) })
			summary := fields("LINK STATUS ERROR SOURCE SOURCE-CLUSTER CREDENTIALS TENANT TOPICS GROUPS ACLS QUOTAS CONFIGS RATE LAST-CONTACT "+
				"GROUPS-REPLICATED OFFSETS-AGE USERS-WITHOUT-LOGIN", row{
				l.Name, l.Status(), l.Error, l.Source, l.SourceClusterID, l.Credentials, l.Tenant, l.Topics, l.Groups,
				l.ACLs, l.Quotas, configs, rate, ageOf(l.ContactMs), l.GroupsFollowed, ageOf(l.OffsetsMs), l.UsersWithoutLogin,
			})
			stale := tableOf(l.StaleGroups, "STALE-GROUP BEHIND", func(g report.StaleGroup) row { return row{tenantname.Name(g.Group), staleness(g)} })
			return s.print(struct {
				report.MirrorLink
				Mirrors []kafkaadmin.Mirror `json:"mirrors"`
			}{l, mirrors}, summary, mirrorTable(mirrors), skippedTable(l.Skipped), stale)
		},
	}
}

func skippedTable(skipped []report.Skipped) table {
	return tableOf(skipped, "LEFT-OUT NAME REASON", func(k report.Skipped) row { return row{k.Kind, tenantname.Name(k.Name), tenantname.Message(k.Reason)} })
}

func staleness(g report.StaleGroup) string {
	if g.Never {
		return "not copied in full"
	}
	return age(float64(g.BehindMs) / 1000)
}

// linkFlags are the settings of a link, as changes to those that it has.
type linkFlags struct {
	settings map[string][]string
	// configs has an empty value for the removal of a key.
	configs           map[string]string
	unchecked         bool
	acceptsCollisions bool
}

func (l *linkFlags) add(f *pflag.FlagSet) {
	const repeatable = "; repeatable"
	l.settings = map[string][]string{}
	l.configs = map[string]string{}
	setting := func(name, short, usage string) {
		f.FuncP(name, short, usage, func(text string) error {
			if !strings.HasSuffix(usage, repeatable) {
				delete(l.settings, name)
			}
			l.settings[name] = append(l.settings[name], text)
			return kafkaadmin.SetLinkSetting(&mirror.Link{}, name, l.settings[name], time.Now())
		})
	}
	setting("source", "", "`HOST:PORT,...` of the other cluster")
	setting("credentials", "", "connect with the client properties in `NAME`.properties, in mirroring.credentials.dir")
	setting("topics", "", "mirror the topics that a `REGEXP` matches"+repeatable)
	setting("exclude-topics", "", "except those that a `REGEXP` matches"+repeatable)
	setting("groups", "", "copy the offsets of the groups that a `REGEXP` matches, '' for none (default: all)"+repeatable)
	setting("exclude-groups", "", "except those that a `REGEXP` matches"+repeatable)
	setting("acls", "", "copy the ACLs of the principals that a `REGEXP` matches, such as 'User:.*'"+repeatable)
	setting("quotas", "", "copy the quotas of the users and client ids that a `REGEXP` matches"+repeatable)
	setting("from", "", "where new mirrors begin: start, end or a `TIME`, such as -7d (default start)")
	setting("rate", "", "copy at most `BYTES` a second, such as 50MB; 0 for no limit")
	setting("replication-factor", "r", "`N` replicas for new mirrors (default: the source's, as far as the nodes allow)")
	pairsFlag(f, l.configs, "config", "c", "a config of new mirrors as `KEY=VALUE`, in place of the source's")
	f.BoolVar(&l.unchecked, "unchecked", false, "do not connect to the source first")
	acceptCollisionsFlag(f, &l.acceptsCollisions)
}

func (l *linkFlags) change(link *mirror.Link) (err error) {
	for name, texts := range l.settings {
		_ = kafkaadmin.SetLinkSetting(link, name, texts, time.Now()) // The flag has checked it.
	}
	if link.Configs == nil {
		link.Configs = map[string]string{}
	}
	for key, value := range l.configs {
		if value == "" {
			delete(link.Configs, key)
		} else {
			link.Configs[key], err = units.Plain(key, value)
			if err != nil {
				return usageError{err}
			}
		}
	}
	return nil
}

// linkOutcome is the output of a link's creation or change.
type linkOutcome struct {
	outcome
	Topics            []report.SourceTopic `json:"topics"`
	Skipped           []report.Skipped     `json:"skipped,omitempty"`
	UsersWithoutLogin []string             `json:"users_without_login,omitempty"`
}

// apply has the controller check the link before the source is dialled, and stores it only if the source answers.
func (l *linkFlags) apply(ctx context.Context, s *session, action mirror.Action, link mirror.Link, status string) error {
	if err := l.change(&link); err != nil {
		return err
	}
	if err := s.admin.ChangeLink(ctx, action, link, true); err != nil {
		return err
	}
	out := linkOutcome{outcome: outcome{link.Name, statusValid}}
	if !l.unchecked {
		round, err := s.admin.CheckLink(ctx, link)
		if err != nil {
			return errors.Join(err, errors.New("nothing was changed; --unchecked stores a link whose source is unavailable"))
		}
		out.Topics = round.Topics
		out.Skipped = round.Skipped
		out.UsersWithoutLogin = round.UsersWithoutLogin
		matchesShared := slices.ContainsFunc(out.Skipped, func(k report.Skipped) bool { return k.Kind == report.SkippedShared })
		if len(out.Topics) == 0 && !matchesShared {
			s.say("warning: no topic at the source matches %s; it is a regular expression for the whole name", link.Topics)
		}
	}
	if !l.unchecked && !l.acceptsCollisions {
		if err := s.heedObjections(s.admin.CheckLinkSchemas(ctx, link)); err != nil {
			return err
		}
	}
	var found error
	if n := len(leftOutOf(out.Topics)); s.dryRun && n > 0 {
		out.Status = "incomplete"
		found = fmt.Errorf("%w %s that the link would leave out", ErrFound, count(n, "topic"))
	}
	if !s.dryRun {
		if err := s.admin.ChangeLink(ctx, action, link, false); err != nil {
			return err
		}
		out.Status = status
		defer s.note("To follow the copying: %s", s.suggest("chancery mirrors list --link "+shell.Word(link.Name)))
	}
	topics := tableOf(out.Topics, "TOPIC PARTITIONS RECORDS LEFT-OUT", func(t report.SourceTopic) row {
		return row{tenantname.Name(t.Topic), t.Partitions, t.Records, t.Skipped}
	})
	users := tableOf(out.UsersWithoutLogin, "USER-WITHOUT-LOGIN", func(user string) row { return row{tenantname.Name(user)} })
	summary := table{header: "LINK STATUS", rows: []row{{out.Name, out.Status}}}
	return errors.Join(found, s.print(out, summary, topics, skippedTable(out.Skipped), users))
}

func linksCreate(f *pflag.FlagSet) command {
	var flags linkFlags
	link := kafkaadmin.NewLink("")
	flags.add(f)
	f.StringVar(&link.Tenant, "tenant", "", "put the topics, groups and ACLs into the tenant `NAME`")
	return command{
		use: "create LINK --source HOST:PORT --topics REGEXP", short: "Start to mirror the topics of another cluster", risky: true,
		required: []string{"source", "topics"},
		long: "The source is Apache Kafka 2.1 or later, or Chancery, and is only read. A REGEXP must match a whole name. Topics that match\n" +
			"later are mirrored too. The mirrors have the source's offsets, and are read-only until they are promoted.\n" +
			"--dry-run checks the source, and lists what would not be mirrored; the exit code is 3 if that is a topic.",
		examples: []string{
			"links create old --source kafka1:9092 --topics 'orders.*' --dry-run",
			"links create old --source kafka1:9093 --credentials old --topics '.*' --acls 'User:.*' --tenant acme",
			"links create archive --source kafka1:9092 --topics events -c remote.storage.enable=true -c retention.ms=365d",
		},
		run: func(ctx context.Context, s *session, args []string) error {
			link.Name = args[0]
			if strings.HasPrefix(cmp.Or(flags.settings["from"]...), "-") { // A repeated command must not fail because time has passed.
				if old, _, err := s.admin.Link(ctx, link.Name); err == nil && old.StartMs > 0 {
					s.say("warning: the link exists, and keeps its start at %s", time.UnixMilli(old.StartMs).UTC().Format(time.RFC3339))
					flags.settings["from"] = kafkaadmin.LinkSettings(old.Link)["from"]
				}
			}
			return flags.apply(ctx, s, mirror.CreateLink, link, "created")
		},
	}
}

func linksAlter(f *pflag.FlagSet) command {
	var flags linkFlags
	flags.add(f)
	return command{
		use: "alter LINK", short: "Change a link's settings", risky: true, complete: linkNames,
		long:     "A flag replaces its whole list, and -c KEY= removes a config. Topics that are mirrored already stay so, with their configs.",
		examples: []string{"links alter old --rate 20MB", "links alter old --topics 'orders.*' --topics payments"},
		run: func(ctx context.Context, s *session, args []string) error {
			if len(flags.settings)+len(flags.configs) == 0 {
				return usagef("nothing to change: expected a flag such as --topics or --rate")
			}
			old, _, err := s.admin.Link(ctx, args[0])
			if err != nil {
				return err
			}
			return flags.apply(ctx, s, mirror.AlterLink, old.Link, "altered")
		},
	}
}

func linksDelete(f *pflag.FlagSet) command {
	ifExists := f.Bool("if-exists", false, "succeed if there is no such link")
	return command{
		use: "delete LINK", short: "Delete a link", destructive: true, complete: linkNames,
		long: "No record is deleted. The link's mirrors must have been promoted, failed over or deleted. To give a mirror up, first take it\n" +
			"out of the link with 'links alter --exclude-topics', and then delete the topic.",
		examples: []string{"links delete old"},
		run: func(ctx context.Context, s *session, args []string) error {
			l, _, err := s.admin.Link(ctx, args[0])
			if *ifExists && errors.Is(err, kerr.ResourceNotFound) {
				return s.done("LINK", "absent", nil, args[0])
			}
			if err == nil {
				err = s.admin.ChangeLink(ctx, mirror.DeleteLink, l.Link, s.dryRun)
			}
			if err != nil {
				return fmt.Errorf("link %q was not deleted: %w", args[0], err)
			}
			return s.done("LINK", "deleted", nil, l.Name)
		},
	}
}
