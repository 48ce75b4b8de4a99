package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// reversal is the command 'mirrors reverse'. After a promotion or a failover, another cluster is the primary of some topics or whole
// tenants. The command runs on the old primary, and turns them into mirrors of the new one, which is the link's source. For that it
// fences them, so that they take no more writes, and drops the records that the new primary never got. A tenant that cannot be reversed
// holds back no other.
type reversal struct {
	repairing
	scope mirrorScope
	// topics has those of the tenants too.
	topics  []string
	tenants []report.SelectedTenant
	// failures are about the tenants that were taken out.
	failures []error
}

func mirrorsReverse(f *pflag.FlagSet) session.Command {
	var r reversal
	f.StringVar(&r.scope.link, "link", "", "the link `NAME` to the new primary")
	f.StringVar(&r.scope.tenant, "tenant", "", "only the tenant `NAME`")
	r.flags(f)
	return session.Command{
		Use: "reverse [TOPIC...] --link LINK", Short: "Turn topics and tenants into mirrors of the cluster that has taken them over, after a preview",
		Long: "Run it on the old primary, with a link to the new one. The topics stop taking writes, and the records that never reached the\n" +
			"new primary are dropped. The committed ones are saved first, with those of transactions that the failover aborted although they\n" +
			"were committed here. Only what the new primary has written since is then copied. A link with --tenants needs no topics: it\n" +
			"reverses all that its source has taken over.\n" + repairColumns + session.PatternHelp,
		Examples: []string{
			"mirrors reverse orders --link standby", "mirrors reverse --link standby --save surplus.jsonl --execute",
			"mirrors reverse --link standby --tenant acme --execute",
		},
		Destructive: true, Previews: true, Unbounded: true, Complete: session.TopicNames,
		Required: []string{"link"}, Exclusive: []string{"save", "discard"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			r.scope.topics = args
			err := r.run(ctx, s)
			return errors.Join(append(r.failures, err)...)
		},
	}
}

// run plans twice. The first plan is made while producers can still write, so it only shows that the topics can be reversed, before
// anybody is disturbed. Then the topics are fenced, and the second plan is the one that is carried out. A preview ends after the first
// plan. If all is fenced already, the first plan is final.
func (r *reversal) run(ctx context.Context, s *session.Session) error {
	if err := r.choose(ctx, s); err != nil {
		return err
	}
	// If all is fenced already, fencing it again disturbs nobody, and waits for the open transactions.
	isFenced := s.Execute && r.isFenced(ctx, s)
	if isFenced {
		if err := r.fence(ctx, s); err != nil {
			return err
		}
	}
	plans, err := r.plan(ctx, s)
	if err != nil {
		return err
	}
	if s.Execute {
		if err := r.check(ctx, s, plans); err != nil {
			return err
		}
	}
	if s.Execute && !isFenced {
		err = r.fence(ctx, s)
		if err == nil {
			plans, err = r.plan(ctx, s)
		}
	}
	if err == nil {
		r.note(s, plans)
		err = r.repairing.run(ctx, s, plans, r.changes(mirror.Reverse))
	}
	if err != nil && s.Execute {
		return errors.Join(err, errors.New("the topics may be fenced: run this command again, or let them take writes with 'chancery mirrors resume'"))
	}
	return err
}

func (r *reversal) changes(action mirror.Action) []mirror.Change {
	return lists.Map(r.tenants, func(t report.SelectedTenant) mirror.Change {
		return mirror.Change{Action: action, Tenant: t.Prefix, LinkName: r.scope.link}
	})
}

// choose finds the topics and tenants. It leaves out those that the link mirrors, so that the command can be repeated.
func (r *reversal) choose(ctx context.Context, s *session.Session) error {
	if err := r.scope.resolve(ctx, s); err != nil {
		return err
	}
	link, err := r.scope.readLink(ctx, s)
	if err != nil {
		return err
	}
	if !link.CopiesTenants() && len(r.scope.topics) == 0 && r.scope.tenant == "" {
		return session.Usagef("expected topics, or '*' for all")
	}
	step, cancel := s.Step(ctx)
	defer cancel()
	var names []string
	if r.scope.isWhole() && link.CopiesTenants() {
		names, err = s.OrdinaryTopics(step)()
	} else {
		var found session.Found
		// The patterns are the named topics, or "*" if none is named.
		found, err = s.FindTopics(step, append(slices.Clone(r.scope.topics), "*")[:max(len(r.scope.topics), 1)]...)
		names = found.Names
	}
	if err != nil {
		return err
	}
	mirrors, _, err := s.Admin.Mirrors(step, link.Name)
	session.SortByShownName(s, names, func(name string) string { return name })
	reversed := lists.Index(mirrors, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, m.IsMirror() })
	r.topics = lists.Filter(names, func(topic string) bool { return !reversed[topic] && r.scope.prefix.Owns(topic) })
	if err != nil || !r.scope.isWhole() || !link.CopiesTenants() {
		return err
	}
	return r.chooseTakenOver(ctx, s)
}

// chooseTakenOver keeps what the link's source has taken over. A tenant that is named need only be served there.
func (r *reversal) chooseTakenOver(ctx context.Context, s *session.Session) error {
	round, err := freshRound(ctx, s, r.scope.link)
	if err != nil {
		return err
	}
	r.tenants = lists.Filter(round.Tenants, func(t report.SelectedTenant) bool {
		return t.TakenOver && r.scope.tenant == "" || t.Reversible && t.Name == r.scope.tenant
	})
	chosen := lists.Index(r.tenants, func(t report.SelectedTenant) (tenant.Prefix, bool) { return t.Prefix, true })
	selected := lists.Index(round.Topics, func(t report.SourceTopic) (string, bool) { return t.Topic, tenant.PrefixOf(t.Topic) == "" })
	r.topics = lists.Filter(r.topics, func(topic string) bool { return chosen[tenant.PrefixOf(topic)] || selected[topic] })
	if r.scope.tenant == "" || len(r.tenants) > 0 {
		return nil
	}
	states, err := r.scope.readTenants(ctx, s)
	if err == nil && !slices.ContainsFunc(states, func(t report.MirroredTenant) bool { return t.IsCopied() }) {
		err = fmt.Errorf("link %q does not select tenant %s, or its source does not serve it: run this command on the old primary, "+
			"after the promotion or the failover", r.scope.link, r.scope.tenant)
	}
	return err
}

// freshRound waits until a link has read its source's topics and tenants again, and returns that reading, which is called a round. A
// round that began before the call might not show a promotion that has just ended.
func freshRound(ctx context.Context, s *session.Session, link string) (report.Round, error) {
	began := time.Now()
	for {
		waited := time.Since(began)
		step, cancel := s.Step(ctx)
		rounds, err := s.Admin.LinkRounds(step, link)
		cancel()
		if err != nil || len(rounds) == 0 {
			return report.Round{}, cmp.Or(err, fmt.Errorf("there is no link %q", link))
		}
		if r := rounds[0]; r.AgeMs >= 0 && r.AgeMs <= waited.Milliseconds() {
			return r, nil
		} else if waited > s.Timeout || r.Error != "" && waited > settleTime {
			return r, fmt.Errorf("link %q has not read its source: %s", link, cmp.Or(r.Error, "there is no answer yet"))
		}
		if err := lifecycle.Sleep(ctx, mirrorPoll); err != nil {
			return report.Round{}, err
		}
	}
}

// isFenced reports whether everything to be reversed belongs to tenants that are fenced already. The new primary's link leaves a tenant
// so after its promotion.
func (r *reversal) isFenced(ctx context.Context, s *session.Session) bool {
	all := mirrorScope{tenant: r.scope.tenant}
	states, _ := all.readTenants(ctx, s) // Without them it only takes longer.
	fenced := lists.Index(states, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, t.Is(mirror.Fenced) })
	return len(r.tenants) > 0 && !slices.ContainsFunc(r.tenants, func(t report.SelectedTenant) bool { return !fenced[t.Prefix] }) &&
		!slices.ContainsFunc(r.topics, func(topic string) bool { return !fenced[tenant.PrefixOf(topic)] })
}

// compare returns a plan or an error for each topic.
func (r *reversal) compare(ctx context.Context, s *session.Session) (map[string]kafkaadmin.RepairPlan, map[string]error) {
	plans := map[string]kafkaadmin.RepairPlan{}
	errs := map[string]error{}
	for left := r.topics; len(left) > 0 && ctx.Err() == nil; {
		step, cancel := s.Step(ctx)
		planned, failed := s.Admin.PlanReversals(step, left, r.scope.link)
		cancel()
		maps.Copy(plans, planned)
		maps.Copy(errs, failed)
		left = lists.Filter(left, func(topic string) bool { return plans[topic].Change.Topic == "" && errs[topic] == nil })
	}
	return plans, errs
}

// plan compares the topics with the source's. If that fails for a tenant's topic, the whole tenant is taken out of the reversal and
// noted in r.failures. A tenant's topic that the source merely lacks is left out with a warning. A failure of any other topic is the
// error.
func (r *reversal) plan(ctx context.Context, s *session.Session) ([]kafkaadmin.RepairPlan, error) {
	plans, errs := r.compare(ctx, s)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	names := lists.Index(r.tenants, func(t report.SelectedTenant) (tenant.Prefix, string) { return t.Prefix, t.Name })
	failed := map[tenant.Prefix]bool{}
	var others []error
	for _, topic := range r.topics {
		switch p := tenant.PrefixOf(topic); {
		case errs[topic] == nil:
		case names[p] == "":
			others = append(others, errs[topic])
		case errors.Is(errs[topic], kafkaadmin.ErrNotAtSource):
			s.Say("warning: the new primary lacks topic %q, which stays here as it is until its tenant returns; delete it if it is not wanted",
				tenantname.Name(topic))
		default:
			failed[p] = true
			r.failures = append(r.failures, fmt.Errorf("tenant %s was not reversed: %w", names[p], errs[topic]))
		}
	}
	r.tenants = slices.DeleteFunc(r.tenants, func(t report.SelectedTenant) bool { return failed[t.Prefix] })
	r.topics = lists.Filter(r.topics, func(topic string) bool { return errs[topic] == nil && !failed[tenant.PrefixOf(topic)] })
	return lists.Map(r.topics, func(topic string) kafkaadmin.RepairPlan { return plans[topic] }), errors.Join(others...)
}

// check finds the mistakes that would otherwise leave the topics fenced.
func (r *reversal) check(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if err := s.Admin.CheckReverse(ctx, plans); err != nil {
		return err
	}
	return r.checkSaving(ctx, s, plans)
}

// fence stops the writes. The records to save are known only when the open transactions have ended, which the fence brings about.
func (r *reversal) fence(ctx context.Context, s *session.Session) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	fences := output.Map(r.topics, func(topic string) mirror.Change { return mirror.Change{Action: mirror.Fence, Topic: topic} })
	if _, err := s.Admin.ChangeMirrors(ctx, false, kafkaadmin.WithTenants(fences, r.changes(mirror.Fence))...); err != nil || r.discard || len(r.topics) == 0 {
		return err
	}
	return s.Admin.AwaitTransactions(ctx, r.topics)
}

func (r *reversal) note(s *session.Session, plans []kafkaadmin.RepairPlan) {
	for _, p := range withLosses(plans) {
		if topic := p.Change.Topic; tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic {
			s.Say("warning: %q has changes of schemas that the new primary lacks. They are saved with the records, and "+
				"'chancery schemas import FILE' there brings the schemas back.", tenantname.Name(topic))
		}
	}
	if len(r.tenants) == 1 {
		s.Note("Tenant %s follows the new primary, whose users, ACLs and settings replace those that it has here.", r.tenants[0].Name)
	} else if len(r.tenants) > 1 {
		s.Note("%d tenants follow the new primary, whose users, ACLs and settings replace those that they have here.", len(r.tenants))
	}
}
