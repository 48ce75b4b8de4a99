package mirrors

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
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func linkNames(ctx context.Context, s *session.Session, _ []string) []string {
	links, _, _ := s.Admin.Links(ctx)
	return output.Map(links, func(l report.MirrorLink) string { return l.Name })
}

// ageOf formats the time since Unix milliseconds, of which 0 or less means never.
func ageOf(ms int64) string {
	if ms <= 0 {
		return ""
	}
	return output.Since(new(time.UnixMilli(ms)))
}

func linksList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the links", Examples: []string{"links list"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			links, missing, err := s.Admin.Links(ctx)
			s.WarnMissing(missing)
			return session.List(s, "links", links, err, "LINK STATUS SOURCE TOPICS TENANT TENANTS | CREDENTIALS LAST-CONTACT ERROR", func(l report.MirrorLink) output.Row {
				return output.Row{l.Name, l.Status(), l.Source, l.Topics, l.Tenant, l.Tenants, l.Credentials, ageOf(l.ContactMs), l.Error}
			})
		},
	}
}

func linksDescribe(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "describe LINK", Short: "Show a link's settings, its topics, and what it leaves out", Complete: linkNames,
		Long:     "OFFSETS-AGE is how long ago the source had the oldest group offsets that are here. It is empty if that is not known.",
		Examples: []string{"links describe old"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			l, missing, err := s.Admin.Link(ctx, args[0])
			if err != nil {
				return err
			}
			s.WarnMissing(missing)
			mirrors, _, err := s.Admin.Mirrors(ctx, l.Name)
			if err != nil {
				return err
			}
			tenants, err := s.Admin.MirroredTenants(ctx, l.Name, "")
			if err != nil {
				return err
			}
			s.WarnMissing(kafkaadmin.UnknownLags(mirrors))
			standbys := kafkaadmin.Standbys(s.Admin.TenantRounds(ctx, []report.MirrorLink{l}), tenants, mirrors)
			session.SortByShownName(s, mirrors, mirrorName)
			rate := ""
			if l.BytesPerSec > 0 {
				rate = output.PerSecond(float64(l.BytesPerSec))
			}
			configs := output.Map(slices.Sorted(maps.Keys(l.Configs)), func(key string) string { return key + "=" + units.Readable(key, l.Configs[key]) })
			summary := output.Fields("LINK STATUS ERROR SOURCE SOURCE-CLUSTER CREDENTIALS TENANT TENANTS TOPICS GROUPS ACLS QUOTAS CONFIGS RATE LAST-CONTACT "+
				"GROUPS-REPLICATED OFFSETS-AGE USERS-WITHOUT-LOGIN USERS-ONLY-HERE", output.Row{
				l.Name, l.Status(), l.Error, l.Source, l.SourceClusterID, l.Credentials, l.Tenant, l.Tenants, l.Topics, l.Groups,
				l.ACLs, l.Quotas, configs, rate, ageOf(l.ContactMs), l.GroupsFollowed, ageOf(l.OffsetsMs), l.UsersWithoutLogin, l.UsersOnlyHere,
			})
			stale := output.TableOf(l.StaleGroups, "STALE-GROUP BEHIND", func(g report.StaleGroup) output.Row { return output.Row{tenantname.Name(g.Group), staleness(g)} })
			return s.Print(struct {
				report.MirrorLink
				Mirrors  []kafkaadmin.Mirror     `json:"mirrors"`
				Tenants  []report.MirroredTenant `json:"mirrored_tenants,omitempty"`
				Standbys []report.Standby        `json:"standbys,omitempty"`
			}{l, mirrors, tenants, standbys}, summary, tenantTable(tenants, standbys), mirrorTable(mirrors), skippedTable(l.Skipped), stale)
		},
	}
}

func skippedTable(skipped []report.Skipped) output.Table {
	return output.TableOf(skipped, "LEFT-OUT NAME REASON", func(k report.Skipped) output.Row {
		if k.Kind == report.SkippedOfTenant { // It has the tenant's name already.
			return output.Row{k.Kind, k.Name, tenantname.Message(k.Reason)}
		}
		return output.Row{k.Kind, tenantname.Name(k.Name), tenantname.Message(k.Reason)}
	})
}

func staleness(g report.StaleGroup) string {
	if g.Never {
		return "not copied in full"
	}
	return output.Age(float64(g.BehindMs) / 1000)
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
	setting("tenants", "", "copy the whole tenants that a `REGEXP` matches, from a Chancery"+repeatable)
	setting("exclude-tenants", "", "except those that a `REGEXP` matches"+repeatable)
	setting("topics", "", "mirror the topics that a `REGEXP` matches"+repeatable)
	setting("exclude-topics", "", "except those that a `REGEXP` matches"+repeatable)
	setting("groups", "", "copy the offsets of the groups that a `REGEXP` matches, '' for none (default: all)"+repeatable)
	setting("exclude-groups", "", "except those that a `REGEXP` matches"+repeatable)
	setting("acls", "", "copy the ACLs of the principals that a `REGEXP` matches, such as 'User:.*'"+repeatable)
	setting("quotas", "", "copy the quotas of the users and client ids that a `REGEXP` matches"+repeatable)
	setting("from", "", "where new mirrors begin: start, end or a `TIME`, such as -7d (default start)")
	setting("rate", "", "copy at most `BYTES` a second, such as 50MB; 0 for no limit")
	setting("replication-factor", "r", "`N` replicas for new mirrors (default: the source's, as far as the nodes allow)")
	flags.Pairs(f, l.configs, "config", "c", "a config of new mirrors as `KEY=VALUE`, in place of the source's")
	f.BoolVar(&l.unchecked, "unchecked", false, "do not connect to the source first")
	flags.AcceptCollisions(f, &l.acceptsCollisions)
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
				return session.AsUsage(err)
			}
		}
	}
	return nil
}

// linkOutcome is the output of a link's creation or change.
type linkOutcome struct {
	session.Outcome
	Tenants           []report.SelectedTenant `json:"tenants,omitempty"`
	Topics            []report.SourceTopic    `json:"topics"`
	Skipped           []report.Skipped        `json:"skipped,omitempty"`
	UsersWithoutLogin []string                `json:"users_without_login,omitempty"`
}

// leftOut counts the tenants and topics that the link would leave out, as in "1 tenant and 2 topics". Those that only wait for their reversal
// do not count.
func (o *linkOutcome) leftOut() string {
	var counts []string
	if tenants := lists.Filter(o.Tenants, func(t report.SelectedTenant) bool { return t.Skipped != "" && !t.TakenOver }); len(tenants) > 0 {
		counts = append(counts, phrase.Count(len(tenants), "tenant"))
	}
	if topics := leftOutOf(o.Topics); len(topics) > 0 {
		counts = append(counts, phrase.Count(len(topics), "topic"))
	}
	return strings.Join(counts, " and ")
}

// apply has the controller check the link before the source is dialled, and stores it only if the source answers.
func (l *linkFlags) apply(ctx context.Context, s *session.Session, action mirror.Action, link mirror.Link, status string) error {
	if err := l.change(&link); err != nil {
		return err
	}
	if action == mirror.CreateLink && l.settings["topics"] == nil && !link.CopiesTenants() {
		return session.Usagef("expected --topics REGEXP, or --tenants REGEXP")
	}
	if err := s.Admin.ChangeLink(ctx, action, link, true); err != nil {
		return err
	}
	out := linkOutcome{Outcome: session.Outcome{Name: link.Name, Status: session.StatusValid}}
	if !l.unchecked {
		round, err := s.Admin.CheckLink(ctx, link)
		if err != nil {
			return errors.Join(err, errors.New("nothing was changed; --unchecked stores a link whose source is unavailable"))
		}
		out.Tenants = round.Tenants
		out.Topics = round.Topics
		out.Skipped = round.Skipped
		out.UsersWithoutLogin = round.UsersWithoutLogin
		matchesShared := slices.ContainsFunc(out.Skipped, func(k report.Skipped) bool { return k.Kind == report.SkippedShared })
		if link.CopiesTenants() && len(out.Tenants) == 0 {
			s.Say("warning: the source serves no tenant that matches %s; it is a regular expression for the whole name", link.Tenants)
		}
		if len(out.Topics) == 0 && !matchesShared && (len(link.Topics.Include) > 0 || !link.CopiesTenants()) {
			s.Say("warning: no topic at the source matches %s; it is a regular expression for the whole name", link.Topics)
		}
	}
	if !l.unchecked && !l.acceptsCollisions {
		if err := s.HandleObjections(s.Admin.CheckLinkSchemas(ctx, link)); err != nil {
			return err
		}
	}
	var found error
	if leftOut := out.leftOut(); s.DryRun && leftOut != "" {
		out.Status = "incomplete"
		found = fmt.Errorf("%w %s that the link would leave out", session.ErrFound, leftOut)
	}
	if !s.DryRun {
		if err := s.Admin.ChangeLink(ctx, action, link, false); err != nil {
			return err
		}
		out.Status = status
		defer s.Note("To follow the copying: %s", s.Suggest("chancery mirrors list --link "+shell.Word(link.Name)))
	}
	if len(out.Tenants) > 0 { // This cluster may not have these tenants yet, so topics are shown by the source's prefixes.
		prefixes := lists.Index(out.Tenants, func(t report.SelectedTenant) (string, tenant.Prefix) { return t.Name, t.Prefix })
		s.ShownTenants = tenantname.NewTenants(func() map[string]tenant.Prefix { return prefixes })
	}
	session.SortByShownName(s, out.Topics, func(t report.SourceTopic) string { return t.Topic })
	tenants := output.TableOf(out.Tenants, "TENANT TOPICS LEFT-OUT", func(t report.SelectedTenant) output.Row {
		return output.Row{t.Name, t.Topics, t.Skipped}
	})
	topics := output.TableOf(out.Topics, "TOPIC PARTITIONS RECORDS LEFT-OUT", func(t report.SourceTopic) output.Row {
		return output.Row{tenantname.Name(t.Topic), t.Partitions, t.Records, t.Skipped}
	})
	users := output.TableOf(out.UsersWithoutLogin, "USER-WITHOUT-LOGIN", func(user string) output.Row { return output.Row{tenantname.Name(user)} })
	summary := output.Table{Header: "LINK STATUS", Rows: []output.Row{{out.Name, out.Status}}}
	return errors.Join(found, s.Print(out, summary, tenants, topics, skippedTable(out.Skipped), users))
}

func linksCreate(f *pflag.FlagSet) session.Command {
	var flags linkFlags
	link := kafkaadmin.NewLink("")
	flags.add(f)
	f.StringVar(&link.Tenant, "tenant", "", "put the topics, groups and ACLs into the tenant `NAME`")
	return session.Command{
		Use: "create LINK --source HOST:PORT --topics REGEXP", Short: "Start to mirror the topics or the tenants of another cluster", Risky: true,
		Required: []string{"source"},
		Long: "The source is Apache Kafka 2.1 or later, or Chancery, and is only read. A REGEXP must match a whole name. Topics that match\n" +
			"later are mirrored too. The mirrors have the source's offsets, and are read-only until they are promoted.\n" +
			"--tenants copies whole tenants with their users, in place of --topics or beside it. The other flags that select are then\n" +
			"about the operator's own names. It needs TLS, and a user of the source who may change tenants.\n" +
			"--dry-run checks the source, and lists what would not be mirrored; the exit code is 3 if that is a topic or a tenant.",
		Examples: []string{
			"links create old --source kafka1:9092 --topics 'orders.*' --dry-run",
			"links create old --source kafka1:9093 --credentials old --topics '.*' --acls 'User:.*' --tenant acme",
			"links create east --source east:9097 --credentials east --tenants '.*'",
			"links create archive --source kafka1:9092 --topics events -c remote.storage.enable=true -c retention.ms=365d",
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			link.Name = args[0]
			// A relative start such as -7d means a later time on each run. If the link exists, its stored start is used, so that repeating
			// the command asks for the same link and does not fail.
			if strings.HasPrefix(cmp.Or(flags.settings["from"]...), "-") {
				if old, _, err := s.Admin.Link(ctx, link.Name); err == nil && old.StartMs > 0 {
					s.Say("warning: the link exists, and keeps its start at %s", time.UnixMilli(old.StartMs).UTC().Format(time.RFC3339))
					flags.settings["from"] = kafkaadmin.LinkSettings(old.Link)["from"]
				}
			}
			return flags.apply(ctx, s, mirror.CreateLink, link, "created")
		},
	}
}

func linksAlter(f *pflag.FlagSet) session.Command {
	var flags linkFlags
	flags.add(f)
	return session.Command{
		Use: "alter LINK", Short: "Change a link's settings", Risky: true, Complete: linkNames,
		Long:     "A flag replaces its whole list, and -c KEY= removes a config. Topics that are mirrored already stay so, with their configs.",
		Examples: []string{"links alter old --rate 20MB", "links alter old --topics 'orders.*' --topics payments"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if len(flags.settings)+len(flags.configs) == 0 {
				return session.Usagef("nothing to change: expected a flag such as --topics or --rate")
			}
			old, _, err := s.Admin.Link(ctx, args[0])
			if err != nil {
				return err
			}
			return flags.apply(ctx, s, mirror.AlterLink, old.Link, "altered")
		},
	}
}

func linksDelete(f *pflag.FlagSet) session.Command {
	ifExists := f.Bool("if-exists", false, "succeed if there is no such link")
	force := f.Bool("force", false, "even if the source has taken records since a promotion, which are not here")
	return session.Command{
		Use: "delete LINK", Short: "Delete a link", Destructive: true, Complete: linkNames,
		Long: "No record is deleted. The link's mirrors must have been promoted, failed over or deleted. To give a mirror up, first take it\n" +
			"out of the link with 'links alter --exclude-topics', and then delete the topic.",
		Examples: []string{"links delete old"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			l, _, err := s.Admin.Link(ctx, args[0])
			if *ifExists && errors.Is(err, kerr.ResourceNotFound) {
				return s.Done("LINK", "absent", nil, args[0])
			}
			if err == nil && !*force {
				err = kafkaadmin.CheckNothingLeftBehind(l)
				warnOfUnwatchedSource(ctx, s, l)
			}
			if err == nil {
				err = s.Admin.ChangeLink(ctx, mirror.DeleteLink, l.Link, s.DryRun)
			}
			if err != nil {
				return fmt.Errorf("link %q was not deleted: %w", args[0], err)
			}
			return s.Done("LINK", "deleted", nil, l.Name)
		},
	}
}

// warnOfUnwatchedSource says so if a link with promoted topics cannot know of records that were left behind. That is no refusal,
// because a link is usually deleted after its source has been shut down.
func warnOfUnwatchedSource(ctx context.Context, s *session.Session, link report.MirrorLink) {
	if link.IsConnected() {
		return
	}
	mirrors, _, err := s.Admin.Mirrors(ctx, link.Name)
	if err != nil || slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return m.State == mirror.Promoted }) {
		s.Say("warning: the link has no contact with its source, and cannot tell whether that has taken records since a promotion")
	}
}
