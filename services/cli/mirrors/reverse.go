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
	"chancery.example/chancery.git/services/base/shell"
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
}

func mirrorsReverse(f *pflag.FlagSet) session.Command {
	var r reversal
	f.StringVar(&r.scope.link, "link", "", "the link `NAME` to the new primary")
	r.scope.tenantFlag(f)
	r.flags(f)
	return session.Command{
		Use: "reverse [TOPIC...] --link LINK", Short: "Turn topics and tenants into mirrors of the cluster that has taken them over, after a preview",
		Long: "Run it on the old primary, with a link to the new one. The topics stop taking writes, and the records that never reached the\n" +
			"new primary are dropped. The committed ones are saved first, with those of transactions that the failover aborted although they\n" +
			"were committed here. Only what the new primary has written since is then copied. A link with --tenants needs no topics: it\n" +
			"reverses all that its source has taken over, and deletes those tenants' topics that the new primary does not have.\n" + repairColumns + session.PatternHelp,
		Examples: []string{
			"mirrors reverse orders --link standby", "mirrors reverse --link standby --save surplus.jsonl --execute",
			"mirrors reverse --link standby --tenant acme --execute",
		},
		Destructive: true, Previews: true, Unbounded: true, Complete: session.TopicNames,
		Required: []string{"link"}, Exclusive: []string{"save", "discard"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			r.scope.topics = args
			return r.scope.failure(r.run(ctx, s))
		},
	}
}

// run plans twice. The first plan is made while producers can still write, so it only shows that the topics can be reversed, before
// anybody is disturbed. Then the topics are fenced, and the second plan is the one that is carried out. A preview ends after the first
// plan. If all is fenced already, the first plan is final.
func (r *reversal) run(ctx context.Context, s *session.Session) error {
	if err := r.scope.resolve(ctx, s); err != nil {
		return err
	}
	link, err := r.scope.readLink(ctx, s)
	if err != nil {
		return err
	}
	if goesOn, err := r.rebind(ctx, s, link); !goesOn {
		return err
	}
	if err := r.choose(ctx, s, link); err != nil {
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
		plans = lists.Filter(plans, func(p kafkaadmin.RepairPlan) bool { return r.scope.owns(p.Change.Topic) })
		r.note(s, plans)
		err = r.repairing.run(ctx, s, &r.scope, plans, r.names())
	}
	if err != nil && s.Execute {
		return errors.Join(err, errors.New("the topics may be fenced: run this command again, or let them take writes with 'chancery mirrors resume'"))
	}
	if s.Execute {
		r.warnOfUndeleted(ctx, s, plans)
	}
	return err
}

// warnOfUndeleted names the topics that the cluster has left fenced in place of deleting them, as a controller of release 1.1 does, or one with
// delete.topic.enable=false. It waits for a moment, because the gateway that answers may be behind.
func (r *reversal) warnOfUndeleted(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) {
	isDropped := map[string]bool{}
	for _, p := range plans {
		if p.Change.Action == mirror.Drop && r.scope.owns(p.Change.Topic) {
			isDropped[p.Change.TopicID] = true
		}
	}
	if len(isDropped) == 0 {
		return
	}
	began := time.Now()
	var left []kafkaadmin.Mirror
	all := mirrorScope{tenants: r.scope.tenants}
	_, err := all.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) {
		left = lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return isDropped[m.TopicID] })
		if len(left) > 0 && time.Since(began) < report.SettleTime {
			return "topics are being deleted", nil
		}
		return "", nil
	})
	if err != nil {
		s.Warn(fmt.Errorf("it is not known whether the topics were deleted: %w", err))
	}
	for _, m := range left {
		s.Say("warning: this cluster has not deleted topic %q, which stays fenced until you delete it", tenantname.Name(m.Name))
	}
}

// names returns the tenants by their prefixes.
func (r *reversal) names() map[tenant.Prefix]string {
	return lists.Index(r.tenants, func(t report.SelectedTenant) (tenant.Prefix, string) { return t.Prefix, t.Name })
}

func tenantChanges(action mirror.Action, link string, tenants map[tenant.Prefix]string) []mirror.Change {
	return lists.Map(slices.Sorted(maps.Keys(tenants)), func(p tenant.Prefix) mirror.Change {
		return mirror.Change{Action: action, Tenant: p, LinkName: link}
	})
}

// settle takes the failures of some topics. Those of a tenant's topics leave out the whole tenant, and the others are the error.
func (r *reversal) settle(failures map[string]error) error {
	names := r.names()
	var others []error
	for _, topic := range slices.Sorted(maps.Keys(failures)) {
		if p := tenant.PrefixOf(topic); names[p] == "" {
			others = append(others, failures[topic])
		} else if failures[topic] != nil {
			r.scope.leaveOut(names[p], p, fmt.Errorf("%w; run this command again when that is mended", failures[topic]))
		}
	}
	r.tenants = lists.Filter(r.tenants, func(t report.SelectedTenant) bool { return r.scope.owns(string(t.Prefix)) })
	r.topics = lists.Filter(r.topics, r.scope.owns)
	return errors.Join(others...)
}

// rebind binds the link to the cluster that answers at its address, if that has fenced the link's tenants here. The old primary has then been
// built again, and has another id. It reports whether the reversal can go on, which a preview cannot: only a bound link reads its source.
func (r *reversal) rebind(ctx context.Context, s *session.Session, link report.MirrorLink) (bool, error) {
	if link.OtherClusterID == "" || !link.CopiesTenants() {
		return true, nil
	}
	step, cancel := s.Step(ctx)
	defer cancel()
	former := link.SourceClusterID
	link.SourceClusterID = link.OtherClusterID
	if err := s.Admin.ChangeLink(step, mirror.Rebind, link.Link, !s.Execute); err != nil {
		return false, fmt.Errorf("another cluster than its source answers at the address of link %q: %w", link.Name, err)
	}
	s.Say("Link %s leads to the cluster %s, which has taken tenants over from here. The reversal binds it to that one, in place of %s.",
		link.Name, link.OtherClusterID, former)
	if !s.Execute {
		s.Note("The logs can be compared only after that. Whatever is dropped is saved first, unless you add --discard.")
		s.PreviewNote(false)
	}
	return s.Execute, nil
}

// choose finds the topics and tenants. It leaves out those that the link mirrors, so that the command can be repeated.
func (r *reversal) choose(ctx context.Context, s *session.Session, link report.MirrorLink) (err error) {
	if !link.CopiesTenants() && len(r.scope.topics) == 0 && len(r.scope.tenants) == 0 {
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
	r.topics = lists.Filter(names, func(topic string) bool { return !reversed[topic] && r.scope.owns(topic) })
	if err != nil || !r.scope.isWhole() || !link.CopiesTenants() {
		return err
	}
	return r.chooseTakenOver(ctx, s, link.OtherClusterID != "")
}

// chooseTakenOver keeps what the link's source has taken over. A tenant that is named need only be served there.
func (r *reversal) chooseTakenOver(ctx context.Context, s *session.Session, isRebound bool) error {
	round, err := freshRound(ctx, s, r.scope.link, isRebound)
	if err != nil {
		return err
	}
	r.tenants = lists.Filter(round.Tenants, func(t report.SelectedTenant) bool {
		return t.TakenOver && len(r.scope.tenants) == 0 || t.Reversible && r.scope.named[t.Prefix] != ""
	})
	chosen := lists.Index(r.tenants, func(t report.SelectedTenant) (tenant.Prefix, bool) { return t.Prefix, true })
	selected := lists.Index(round.Topics, func(t report.SourceTopic) (string, bool) { return t.Topic, tenant.PrefixOf(t.Topic) == "" })
	r.topics = lists.Filter(r.topics, func(topic string) bool { return chosen[tenant.PrefixOf(topic)] || selected[topic] })
	for _, t := range round.Tenants {
		if t.Reversible && t.Skipped != "" && !chosen[t.Prefix] && len(r.scope.tenants) == 0 {
			r.scope.leaveOut(t.Name, t.Prefix, errors.New(t.Skipped))
		}
	}
	if len(r.tenants) >= len(r.scope.named) {
		return nil
	}
	states, err := r.scope.readTenants(ctx, s)
	isCopied := lists.Index(states, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, t.IsCopied() })
	for p, name := range r.scope.named {
		if err == nil && !chosen[p] && !isCopied[p] {
			r.scope.leaveOut(name, p, fmt.Errorf("link %q does not select tenant %s, or its source does not serve it: run this command on the "+
				"old primary, after the promotion or the failover", r.scope.link, name))
		}
	}
	return err
}

// freshRound waits until a link has read its source's topics and tenants again, and returns that reading, which is called a round. A
// round that began before the call might not show a promotion that has just ended. isRebound says that the link's last error is outdated.
func freshRound(ctx context.Context, s *session.Session, link string, isRebound bool) (report.Round, error) {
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
		} else if waited > s.Timeout || r.Error != "" && !isRebound && waited > report.SettleTime {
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
	all := mirrorScope{tenants: r.scope.tenants}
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

// plan compares the topics with the source's. A tenant's topic that the source does not have is deleted, since the tenant must be the same in
// both clusters. A tenant is left out if anything else fails for one of its topics. A failure of any other topic is the error.
func (r *reversal) plan(ctx context.Context, s *session.Session) ([]kafkaadmin.RepairPlan, error) {
	plans, errs := r.compare(ctx, s)
	names := r.names()
	for _, topic := range r.topics {
		why, isUnmatched := errors.AsType[*kafkaadmin.UnmatchedError](errs[topic])
		if !isUnmatched || names[tenant.PrefixOf(topic)] == "" {
			continue
		}
		step, cancel := s.Step(ctx)
		drop, err := s.Admin.PlanDrop(step, topic, why.IsDeleted)
		cancel()
		// A link leaves a tiered topic out if its cluster has no store. Such a history may be too large for any file.
		isHistory := configdef.RemoteStorageEnable.In(drop.Configs) && !why.IsReplaced && !r.discard
		switch {
		case err != nil:
			errs[topic] = err
		case why.IsDeleted || !isHistory && !configdef.DeletionProtectionEnable.In(drop.Configs):
			plans[topic] = drop
			delete(errs, topic)
		case !why.IsReplaced:
			s.Say("warning: the new primary lacks topic %q, which is protected or tiered, and stays here as it is until its tenant returns", tenantname.Name(topic))
			delete(errs, topic)
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	r.topics = lists.Filter(r.topics, func(topic string) bool { return plans[topic].Change.Topic != "" })
	err := r.settle(errs)
	return lists.Map(r.topics, func(topic string) kafkaadmin.RepairPlan { return plans[topic] }), err
}

// check finds the mistakes that would otherwise leave the topics fenced.
func (r *reversal) check(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) error {
	step, cancel := s.Step(ctx)
	defer cancel()
	if err := s.Admin.CheckReverse(step, plans); err != nil {
		return err
	}
	failures := map[string]error{}
	for _, p := range withLosses(plans) {
		failures[p.Change.Topic] = r.checkSaving(ctx, s, &p)
	}
	if err := r.settle(failures); err != nil || len(failures) == 0 {
		return err
	}
	return r.checkFile()
}

// fence stops the writes. The records to save are known only when the open transactions have ended, which the fence brings about.
func (r *reversal) fence(ctx context.Context, s *session.Session) error {
	fences := output.Map(r.topics, func(topic string) mirror.Change { return mirror.Change{Action: mirror.Fence, Topic: topic} })
	if err := r.scope.change(ctx, s, false, fences, tenantChanges(mirror.Fence, r.scope.link, r.names()), r.names()); err != nil {
		return err
	}
	if r.discard || len(r.topics) == 0 {
		return r.settle(nil)
	}
	ctx, cancel := s.Step(ctx)
	defer cancel()
	failures, err := s.Admin.AwaitTransactions(ctx, r.topics)
	if err != nil {
		return err
	}
	return r.settle(failures)
}

func (r *reversal) note(s *session.Session, plans []kafkaadmin.RepairPlan) {
	for _, p := range withLosses(plans) {
		if holdsSchemas(p.Change.Topic) {
			s.Say("warning: %q has changes of schemas that the new primary lacks. They are saved with the records, and "+
				"'chancery mirrors recover FILE' there brings the schemas back.", tenantname.Name(p.Change.Topic))
		}
	}
	for _, t := range r.tenants {
		for _, user := range t.OnlyRevokedHere {
			name := tenant.LoginName(t.Name, t.Prefix.Cut(user))
			s.Say("warning: only this cluster has revoked user %s, who can log in at the new primary, and here again after the reversal. "+
				"Run this there: chancery users delete %s", name, shell.Word(name))
		}
	}
	if len(r.tenants) == 1 {
		s.Note("Tenant %s follows the new primary, whose users, ACLs and settings replace those that it has here.", r.tenants[0].Name)
	} else if len(r.tenants) > 1 {
		s.Note("%d tenants follow the new primary, whose users, ACLs and settings replace those that they have here.", len(r.tenants))
	}
}
