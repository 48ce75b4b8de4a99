package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ending is a promotion or a failover.
type ending struct {
	mirrorScope
	noWait, hold bool
}

func (n *ending) flags(f *pflag.FlagSet) {
	f.BoolVar(&n.noWait, "no-wait", false, "return once it has begun; the cluster finishes it")
}

// request is what an ending asks for. ofTopic gives the change for a topic, and ofTenant is the change for each tenant that is copied whole.
type request struct {
	ofTopic  func(*kafkaadmin.Mirror) mirror.Change
	ofTenant mirror.Change
}

// unended returns the mirrors that need a change. One that is sealed or has ended gets none, so that a repeated command only waits.
func unended(mirrors []kafkaadmin.Mirror) []kafkaadmin.Mirror {
	return lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return !m.Ended() && m.State != mirror.Sealed })
}

// ask sends a request, and returns the mirrors without those of the tenants for which it is refused. It is validated first, since an
// application needs all of its topics in one cluster.
func (n *ending) ask(ctx context.Context, s *session.Session, validateOnly bool, mirrors []kafkaadmin.Mirror, r request) ([]kafkaadmin.Mirror, error) {
	topics := output.Map(unended(mirrors), func(m kafkaadmin.Mirror) mirror.Change { return r.ofTopic(&m) })
	err := n.change(ctx, s, validateOnly, topics, changesOf(n.copied(), r.ofTenant), n.tenantNames())
	return n.remaining(mirrors), err
}

// run ends the mirrors by a request that has been validated, waits for that, and returns them as they are afterwards.
func (n *ending) run(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror, r request) ([]kafkaadmin.Mirror, error) {
	// Measuring the cost takes time. It is skipped if all the promotions have begun already, because their clients are waiting.
	if open := unended(mirrors); !s.Execute || slices.ContainsFunc(open, func(m kafkaadmin.Mirror) bool { return m.RefusesClients() }) {
		s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
			return s.Admin.RetentionCost(ctx, output.Map(open, mirrorName)), nil
		})
	}
	if !s.Execute {
		return mirrors, nil
	}
	mirrors, err := n.ask(ctx, s, false, mirrors, r)
	if err != nil {
		return nil, err
	}
	// A tenant may create and delete topics until it is fenced, so its topics are those that it has by then.
	apart := n.apart(mirrors)
	n.only = lists.Index(apart, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, true })
	for _, t := range n.whole {
		n.only[string(t.Prefix)] = true
	}
	// With --no-wait or --hold, the command waits only until the promotion has begun.
	isOpen := func(t report.MirroredTenant) bool {
		return t.Trial != "" || t.Is(mirror.Promoting) && !n.noWait && !n.hold
	}
	isUndone := func(t report.MirroredTenant) bool { return t.Is(mirror.Mirroring) && t.Trial == "" }
	if err := n.awaitTenants(ctx, s, isOpen, isUndone); err != nil {
		return nil, err
	}
	began := time.Now()
	said := map[string]bool{}
	return n.await(ctx, s, func(now []kafkaadmin.Mirror) (pending string, _ error) {
		if len(lists.Filter(now, func(m kafkaadmin.Mirror) bool { return n.only[m.Name] })) < len(apart) {
			return "", errors.New("one of the topics has been deleted")
		}
		for _, m := range now {
			isFarEnough := (n.noWait || n.hold) && m.HoldsClients()
			switch {
			case m.Ended() || m.State == mirror.Fenced || isFarEnough:
			case m.RefusesClients() && time.Since(began) > s.Timeout: // Before that, the gateway may only be behind.
				return "", fmt.Errorf("topic %q is %s again: somebody has taken the promotion back", m.Name, m.State)
			case m.WaitsFor == "":
				pending = cmp.Or(pending, fmt.Sprintf("topic %q is %s", m.Name, m.State))
			default:
				pending = fmt.Sprintf("topic %q waits for %s", m.Name, m.WaitsFor)
				// On a terminal the progress line shows the reason. Other output gets it once for each topic, if the wait lasts.
				if !output.IsTerminal(s.Cmd.ErrOrStderr()) && !said[m.Name] && time.Since(began) > slowEnding {
					said[m.Name] = true
					s.Say("%s", tenantname.Message(pending))
				}
			}
		}
		return pending, nil
	})
}

// slowEnding is longer than an ending takes if nothing holds it up.
const slowEnding = 10 * time.Second

// findMirrors returns the mirrors to end. A fenced topic is the source of a promotion and no mirror, so it is left out unless the user has
// named it exactly. Fenced tenants are left out too.
func (n *ending) findMirrors(ctx context.Context, s *session.Session) ([]kafkaadmin.Mirror, error) {
	mirrors, err := n.find(ctx, s)
	mirrors = slices.DeleteFunc(mirrors, func(m kafkaadmin.Mirror) bool { return m.State == mirror.Fenced && !slices.Contains(n.topics, m.Name) })
	n.whole = slices.DeleteFunc(n.whole, func(t report.MirroredTenant) bool { return t.Is(mirror.Fenced) })
	if err == nil && len(mirrors)+len(n.whole) == 0 {
		err = errors.New("these topics are fenced, and no mirrors: run this command on the cluster that mirrors them")
	}
	return mirrors, err
}

func mirrorsPromote(f *pflag.FlagSet) session.Command {
	var n ending
	var fences fencing
	fences.flags(f)
	partial := f.Bool("partial", false, "also promote mirrors that lack the source's oldest records")
	f.BoolVar(&n.hold, "hold", false, "only make clients wait here, so that you can move them; run it again without --hold to finish")
	n.flags(f)
	return n.command(f, true, session.Command{
		Use: "promote [TOPIC...]", Short: "Make mirrors writable without losing a record, after a preview",
		Destructive: true, Previews: true,
		Long: "Producers and the replicated groups wait in this cluster until the source's offsets stand still, its transactions have ended,\n" +
			"and everything is copied. A Chancery source is made read-only. Elsewhere an ACL denies the writes, except\n" +
			"those of super users; where none can be added, you must stop the writers, and say so with --unfenced.\n" +
			"With running clients, use --hold first, which fences nothing, move them, and then finish.\n" +
			"It begins only when the mirrors have caught up. 'mirrors resume' takes it back while it waits. A tenant that a link\n" +
			"copies is promoted as a whole, and is fenced as a whole at the source. One that is not ready is left out and named,\n" +
			"and the command then fails. " + session.PatternHelp,
		Examples: []string{
			"mirrors promote --link old", "mirrors promote --link old --hold --execute", "mirrors promote orders --unfenced --execute",
			"mirrors promote --link east --tenant acme --execute",
		},
		Unchecked: "whether the source lets the link fence its topics, which a read-only tenant does not",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			scope := n.mirrorScope
			mirrors, gap, err := n.findAll(ctx, s, *partial)
			if err != nil {
				return err
			}
			v := n.survey(ctx, s, mirrors)
			n.leaveOutChains(v.links)
			if err := n.checkLag(ctx, s, mirrors); err != nil {
				return err
			}
			if err := fences.plan(ctx, s, mirrors, n.hold); err != nil {
				return err
			}
			// The mirrors are read again: one that had only just begun to copy may not have known yet that it lacks the oldest records.
			if now, _, err := n.read(ctx, s); err != nil {
				return err
			} else if err := checkComplete(now); err != nil && !*partial {
				return fmt.Errorf("nothing was changed, because %w\nAdd --partial to do without them", err)
			}
			r := request{ofTenant: mirror.Change{Action: mirror.Promote, Hold: n.hold}, ofTopic: func(m *kafkaadmin.Mirror) mirror.Change {
				change := m.Change(mirror.Promote)
				change.Fence = fences.byACL[m.Name]
				change.Hold = n.hold
				return change
			}}
			mirrors, err = n.ask(ctx, s, true, mirrors, r)
			if err != nil {
				return err
			}
			warnOfExpired(ctx, s, mirrors)
			n.warnOfLinks(s, v, mirrors)
			mirrors, err = n.run(ctx, s, mirrors, r)
			if err != nil {
				return err
			}
			if s.Execute && !n.hold && !n.noWait && scope.isOpen() {
				gap = leftBehind(ctx, s, scope)
			}
			defer s.PreviewNote(s.Execute)
			defer fences.note(s)
			defer n.noteTrouble(s, mirrors)
			return errors.Join(gap, s.Print(mirrors, n.tables(mirrors, n.standbys(v.rounds, n.whole, mirrors))...))
		},
	})
}

// isOpen reports whether a topic that is created at the source can belong to the scope.
func (m *mirrorScope) isOpen() bool {
	return len(m.topics) == 0 || slices.ContainsFunc(m.topics, func(name string) bool { return strings.ContainsAny(name, "*?") })
}

// findAll is findMirrors for a promotion, which must include every topic that the links select at this moment. gap names what the links
// select and this cluster lacks. With a gap, no promotion may begin, so that is an error. But if some promotion has begun already, its
// clients are waiting: the command then goes on, and reports the gap at its end. Whole tenants that are not ready are left out.
func (n *ending) findAll(ctx context.Context, s *session.Session, partial bool) (mirrors []kafkaadmin.Mirror, gap, err error) {
	covered := coverage{scope: n.mirrorScope}
	states, _ := n.readTenants(ctx, s) // findMirrors reports a failure.
	hasBegun := lists.Index(states, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, t.Is(mirror.Promoting) })
	if s.Execute && !slices.ContainsFunc(states, func(t report.MirroredTenant) bool { return hasBegun[t.Prefix] }) {
		covered.patience = s.Timeout
	}
	if n.isOpen() {
		if _, err := covered.await(ctx, s); err != nil {
			return nil, nil, err
		}
	}
	mirrors, err = n.findMirrors(ctx, s)
	for _, t := range slices.Concat(covered.without, covered.behind) {
		switch {
		case t.IsPartial && partial:
		case t.IsPartial:
			n.leaveOut(t.Name, t.Prefix, fmt.Errorf("%s; add --partial to do without them", t.Problem))
		case hasProblem(t) && hasBegun[t.Prefix]:
			n.leaveOut(t.Name, t.Prefix, fmt.Errorf("%s; its clients wait until it is promoted again, resumed or failed over", t.Problem))
		case hasProblem(t):
			n.leaveOut(t.Name, t.Prefix, errors.New(t.Problem))
		case hasBegun[t.Prefix]:
		case s.Execute:
			n.leaveOut(t.Name, t.Prefix, fmt.Errorf("%s; wait with 'chancery mirrors list --wait', and run this command again", t.Pending))
		default:
			s.Say("warning: %s; its promotion would begin only when it has caught up", tenantname.Message(lagOf(t)))
		}
	}
	mirrors = n.remaining(mirrors)
	begun := slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return m.HoldsClients() })
	open := slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return m.RefusesClients() }) ||
		slices.ContainsFunc(n.whole, func(t report.MirroredTenant) bool { return t.Is(mirror.Mirroring) })
	if covered.gap != nil && s.Execute && open && !begun {
		others := "name '*' to promote the others"
		if covered.unread {
			others = "use 'chancery mirrors failover' if the source is lost"
		}
		err = fmt.Errorf("nothing was changed, because %w\nSee 'chancery links describe', or %s", covered.gap, others)
	}
	return mirrors, covered.gap, err
}

// leftBehind returns an error unless everything that the links select after a promotion takes writes.
func leftBehind(ctx context.Context, s *session.Session, scope mirrorScope) error {
	covered := coverage{scope: scope}
	mirrors, err := covered.await(ctx, s)
	errs := []error{err, covered.lacks()}
	for _, m := range mirrors {
		if m.IsReadOnly() {
			errs = append(errs, fmt.Errorf("topic %q has appeared meanwhile, and is still a mirror: run this command again", m.Name))
		}
	}
	return errors.Join(errs...)
}

// checkLag waits for the mirrors outside whole tenants to catch up, and fails after --timeout; a preview only warns. A promotion holds the
// writers back until all is copied, so it must not begin with a long lag.
func (n *ending) checkLag(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) error {
	pending, err := untilCaughtUp(n.apart(n.remaining(mirrors)))
	if pending == "" {
		return err
	}
	if !s.Execute {
		s.Say("warning: %s; the promotion would begin only when it has caught up", tenantname.Message(pending))
		return nil
	}
	began := time.Now()
	_, err = n.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) {
		pending, err := untilCaughtUp(n.apart(mirrors))
		if pending != "" && time.Since(began) > s.Timeout {
			err = fmt.Errorf("nothing was changed, because %s: wait with 'chancery mirrors list --wait', or fail over if the source is gone", pending)
		}
		return pending, err
	})
	return err
}

func mirrorsFailover(f *pflag.FlagSet) session.Command {
	var n ending
	n.flags(f)
	return n.command(f, true, session.Command{
		Use: "failover [TOPIC...]", Short: "Make mirrors writable without their source, after a preview", Destructive: true, Previews: true,
		Long: "What is not copied yet stays behind, and open transactions are aborted. NOT-COPIED counts the offsets up to the source's last\n" +
			"known end; it may have taken more before it failed. Run it again to see the result once more. " + session.PatternHelp,
		Examples: []string{"mirrors failover --link primary", "mirrors failover --link primary --execute", "mirrors failover --tenant acme --execute"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			mirrors, err := n.findMirrors(ctx, s)
			if err != nil {
				return err
			}
			r := request{ofTopic: (*kafkaadmin.Mirror).Failover, ofTenant: mirror.Change{Action: mirror.FailOver}}
			mirrors, err = n.ask(ctx, s, true, mirrors, r)
			if err != nil {
				return err
			}
			v := n.survey(ctx, s, mirrors)
			n.warnOfStandbys(s, v, mirrors)
			warnOfStaleCopies(s, mirrors)
			n.warnOfStaleGroups(s, n.warnOfLinks(s, v, mirrors))
			if copied := n.copied(); len(copied) > 0 {
				s.Note("The link fences %s at the source as soon as that answers, also if it still serves them.", phrase.Count(len(copied), "tenant"))
			}
			warnOfExpired(ctx, s, mirrors)
			var lagSeconds float64
			for _, m := range mirrors {
				lagSeconds = max(lagSeconds, *cmp.Or(m.LagSeconds, new(float64)))
			}
			for _, t := range v.standbys {
				lagSeconds = max(lagSeconds, *cmp.Or(t.BehindSeconds(), new(float64)))
			}
			mirrors, err = n.run(ctx, s, mirrors, r)
			if err != nil {
				return err
			}
			defer s.PreviewNote(s.Execute)
			if lagSeconds > 0 {
				defer s.Note("What the source had until %s ago is here. Later writes may be missing even where NOT-COPIED is 0.", output.Estimate(lagSeconds))
			}
			losses := lossesOf(mirrors, v.standbys)
			if slices.ContainsFunc(losses, func(l kafkaadmin.FailoverLoss) bool { return l.NotCopied == nil || *l.NotCopied > 0 }) {
				defer s.Note("If a mirror has never caught up, groups may have no offsets here. They skip records unless they have auto.offset.reset=earliest.")
			}
			defer noteTotalLoss(s, losses)
			aborted := output.Table{Header: "PARTITION ABORTED-PRODUCER FIRST-OFFSET"}
			for _, l := range losses {
				for _, t := range l.Aborted {
					aborted.Rows = append(aborted.Rows, output.Row{l.Shown(), t.ProducerID, t.FirstOffset})
				}
			}
			return s.Print(losses, output.TableOf(losses, "PARTITION END NOT-COPIED ABORTED-TRANSACTIONS", func(l kafkaadmin.FailoverLoss) output.Row {
				if !s.Execute && l.AbortedCount == 0 {
					return output.Row{l.Shown(), l.EndOffset, l.NotCopied, nil}
				}
				return output.Row{l.Shown(), l.EndOffset, l.NotCopied, l.AbortedCount}
			}), aborted)
		},
	})
}

// warnOfStandbys says what a failover would lose of whole tenants, beyond their lag.
func (n *ending) warnOfStandbys(s *session.Session, v survey, mirrors []kafkaadmin.Mirror) {
	isTried := lists.Index(n.whole, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, t.Trial != "" })
	var unknown []string
	for _, t := range v.standbys {
		if isTried[t.Prefix] {
			s.Say("warning: the trial of tenant %s is discarded first, so stop its clients; the age of its data, from before the trial, is %s",
				t.Name, cmp.Or(secondsText(t.BehindSeconds()), "not known"))
		} else if t.IsCopied && t.BehindMs < 0 && !hasProblem(t) {
			unknown = append(unknown, t.Name)
		}
	}
	if len(unknown) > 0 {
		s.Say("warning: it is not known how far behind the copies of %s are, such as %s", phrase.Count(len(unknown), "tenant"), unknown[0])
	}
	v.standbys = lists.Filter(v.standbys, func(t report.Standby) bool { return !isTried[t.Prefix] })
	n.warnLeftOut(s, v, mirrors)
}

// lossesOf returns what a failover leaves behind. That is not known for a tenant that the link no longer copies and the source still serves,
// whatever an earlier failover has found.
func lossesOf(mirrors []kafkaadmin.Mirror, standbys []report.Standby) []kafkaadmin.FailoverLoss {
	isUncopied := lists.Index(standbys, func(t report.Standby) (tenant.Prefix, bool) { return t.Prefix, !t.IsCopied })
	losses := lists.Flat(mirrors, func(m kafkaadmin.Mirror) []kafkaadmin.FailoverLoss { return m.Losses() })
	for i, l := range losses {
		if isUncopied[tenant.PrefixOf(l.Topic)] {
			losses[i].NotCopied = nil
		}
	}
	return losses
}

// noteTotalLoss points at the rows that matter, since a link of many tenants has thousands.
func noteTotalLoss(s *session.Session, losses []kafkaadmin.FailoverLoss) {
	var offsets int64
	var lacking []string
	unknown := 0
	for _, l := range losses {
		if l.NotCopied == nil {
			unknown++
		} else if *l.NotCopied > 0 {
			offsets += *l.NotCopied
			lacking = append(lacking, l.Name())
		}
	}
	if len(lacking) > 0 {
		s.Note("Not copied: %s in %s, such as %s.", phrase.Count(offsets, "offset"), phrase.Count(len(lacking), "partition"), tenantname.Name(lacking[0]))
	}
	if unknown > 0 {
		s.Note("The loss is not known for %s.", phrase.Count(unknown, "partition"))
	}
}

// warnOfExpired names the archives that were told to keep less than their source does.
func warnOfExpired(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // A failover must not wait for a partition without a leader.
	defer cancel()
	expired, err := s.Admin.Expired(ctx, mirrors)
	if err != nil {
		s.Say("warning: it is not known what the archives have deleted by their own retention: %v", err)
	}
	for _, m := range mirrors {
		if n := expired[m.Name]; n > 0 {
			s.Say("warning: topic %q lacks %s that its source has, because of its own retention", tenantname.Name(m.Name), phrase.Count(n, "older offset"))
		}
	}
}

// warnOfStaleCopies names what a failover would open in an older state than the lag suggests.
func warnOfStaleCopies(s *session.Session, mirrors []kafkaadmin.Mirror) {
	for _, m := range mirrors {
		if i := slices.IndexFunc(m.Copies, func(c report.Copy) bool { return c.Stop != nil }); i >= 0 {
			s.Say("warning: topic %q is no longer replicated from its source (%s)", tenantname.Name(m.Name), m.Copies[i].Stop.Reason)
		}
		if i := slices.IndexFunc(m.Copies, func(c report.Copy) bool { return c.Missing > 0 }); i >= 0 {
			s.Say("warning: %s:%d lacks %d of the source's oldest offsets", tenantname.Name(m.Name), m.Copies[i].Number, m.Copies[i].Missing)
		}
		const keys = "warning: the keys of topic %q %s, so it may lack some, or have some that the source has deleted"
		switch {
		case slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Stop != nil && c.Stop.Reason == mirror.Compacted }):
			s.Say(keys, tenantname.Name(m.Name), "differ from the source's")
		case slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Unproven }):
			s.Say(keys, tenantname.Name(m.Name), "are not compared yet")
		}
	}
}

// warnOfLinks warns of the users, tenants and readers that the ending would leave behind. It returns the links that still copy something of
// the scope.
func (n *ending) warnOfLinks(s *session.Session, v survey, mirrors []kafkaadmin.Mirror) []report.MirrorLink {
	running := lists.Index(n.copied(), func(t report.MirroredTenant) (string, bool) { return t.Link, true })
	moving := map[string]bool{}
	apart := map[string]bool{} // the links that mirror a topic on its own, and not as part of a whole tenant
	for _, m := range mirrors {
		moving[m.Name] = m.IsMirror()
		running[m.Link] = running[m.Link] || m.IsMirror()
		apart[m.Link] = apart[m.Link] || (m.IsMirror() && !m.WithTenant)
	}
	links := lists.Filter(v.links, func(l report.MirrorLink) bool { return running[l.Name] })
	n.warnOfLeftBehind(s, links, apart)
	n.warnOfReaders(s, v.rounds, moving)
	return links
}

func (n *ending) warnOfStaleGroups(s *session.Session, links []report.MirrorLink) {
	for _, l := range links {
		l.StaleGroups = slices.DeleteFunc(l.StaleGroups, func(g report.StaleGroup) bool { return !n.owns(l.Prefix.Add(g.Group)) })
		switch {
		case len(l.Groups.Include) == 0 && !l.CopiesTenants(): // The link copies no groups.
		case len(l.StaleGroups) > 0:
			names := output.Map(l.StaleGroups, func(g report.StaleGroup) string { return fmt.Sprintf("%q (%s)", g.Group, staleness(g)) })
			s.Say("warning: the offsets of %s are older than the source's: %s", phrase.Count(len(names), "group"), tenantname.Join[tenantname.Name](names, ", "))
		case l.OffsetsMs == 0:
			s.Say("warning: link %q does not know how old the group offsets here are", l.Name)
		}
	}
}
