package mirrors

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has what the commands do and say about whole tenants, which a link copies with their topics, users and settings. An ending
// is a promotion or a failover, after which this cluster serves the tenant.

func tenantTable(tenants []report.MirroredTenant, standbys []report.Standby) output.Table {
	answers := lists.Index(standbys, func(t report.Standby) (tenant.Prefix, report.Standby) { return t.Prefix, t })
	return output.TableOf(tenants, "TENANT LINK STATUS BEHIND PROBLEM | SINCE", func(t report.MirroredTenant) output.Row {
		answer := answers[t.Prefix]
		behind := ""
		if answer.IsCopied {
			behind = cmp.Or(secondsText(answer.BehindSeconds()), "unknown")
		}
		return output.Row{t.Name, t.Link, t.Status(), behind, tenantname.Message(answer.Problem), ageOf(t.SinceMs)}
	})
}

// apart returns the mirrors that belong to none of the scope's whole tenants.
func (m *mirrorScope) apart(mirrors []kafkaadmin.Mirror) []kafkaadmin.Mirror {
	names := m.tenantNames()
	return lists.Filter(mirrors, func(x kafkaadmin.Mirror) bool { return !x.WithTenant || names[tenant.PrefixOf(x.Name)] == "" })
}

func (m *mirrorScope) tenantNames() map[tenant.Prefix]string {
	return lists.Index(m.whole, func(t report.MirroredTenant) (tenant.Prefix, string) { return t.Prefix, t.Name })
}

// copied returns the tenants of the scope that follow a source.
func (m *mirrorScope) copied() []report.MirroredTenant {
	return lists.Filter(m.whole, func(t report.MirroredTenant) bool { return t.IsCopied() })
}

// changesOf returns the same change for each of some tenants.
func changesOf(tenants []report.MirroredTenant, like mirror.Change) []mirror.Change {
	return lists.Map(tenants, func(t report.MirroredTenant) mirror.Change {
		like.Tenant = t.Prefix
		return like
	})
}

// awaitTenants waits for the tenants that are copied now, until isOpen is false for each. isUndone reports whether somebody has taken the
// command's change back. Such a tenant is left out, and so is one whose promotion needs the operator.
func (m *mirrorScope) awaitTenants(ctx context.Context, s *session.Session, isOpen, isUndone func(report.MirroredTenant) bool) error {
	isAsked := lists.Index(m.copied(), func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, true })
	bar := s.Progress()
	defer bar.Clear()
	began := time.Now()
	answered := began
	surveyed := began
	said := map[string]bool{}
	for len(isAsked) > 0 {
		now, err := m.readTenants(ctx, s)
		if err == nil {
			answered = time.Now()
			m.whole = now
		} else if time.Since(answered) > s.Timeout {
			return err
		}
		if time.Since(surveyed) > slowEnding {
			m.leaveOutStuck(ctx, s)
			surveyed = time.Now()
		}
		open := lists.Filter(m.whole, func(t report.MirroredTenant) bool { return isAsked[t.Prefix] && (isOpen(t) || isUndone(t)) })
		if len(open) == 0 {
			return nil
		}
		for _, t := range open {
			if isUndone(t) && err == nil && time.Since(began) > s.Timeout { // Before that, the gateway may only be behind.
				m.leaveOut(t.Name, t.Prefix, fmt.Errorf("its status is %s again: somebody has taken the change back", t.Status()))
			}
			// A terminal shows that all the time. A log gets it once, if it lasts.
			if t.WaitsFor != "" && !output.IsTerminal(s.Cmd.ErrOrStderr()) && !said[t.Name] && time.Since(began) > slowEnding {
				said[t.Name] = true
				s.Say("%s", waitOf(t))
			}
		}
		bar.Update(time.Now(), int64(len(open)), waitOf(open[0]).Show(s.ShownTenants))
		if err := lifecycle.Sleep(ctx, mirrorPoll); err != nil {
			return fmt.Errorf("%w: %s", err, waitOf(open[0]))
		}
	}
	return nil
}

// leaveOutStuck ends the wait for the promotions that cannot end by themselves.
func (m *mirrorScope) leaveOutStuck(ctx context.Context, s *session.Session) {
	isPromoting := lists.Index(m.whole, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, t.Is(mirror.Promoting) })
	mirrors, _, err := m.read(ctx, s)
	if err != nil {
		return // The wait goes on.
	}
	for _, t := range m.survey(ctx, s, mirrors).standbys {
		if isPromoting[t.Prefix] && hasProblem(t) && !t.IsPartial {
			m.leaveOut(t.Name, t.Prefix, fmt.Errorf("its promotion waits, and so do its clients, because %s; "+
				"'chancery mirrors resume --tenant %s' takes it back, and 'chancery mirrors failover' forces it", t.Problem, t.Name))
		}
	}
}

func waitOf(t report.MirroredTenant) tenantname.Message {
	if t.WaitsFor == "" {
		return tenantname.Message("tenant " + t.Name + " is " + t.Status())
	}
	return tenantname.Message("tenant " + t.Name + " waits for " + t.WaitsFor)
}

// warnOfLeftBehind names the users and the parts of tenants that would not be here after an ending. running has the links that still
// mirror single topics. Those copy no passwords, so the users of the two clusters may differ.
func (n *ending) warnOfLeftBehind(s *session.Session, links []report.MirrorLink, running map[string]bool) {
	inScope := lists.Index(n.copied(), func(t report.MirroredTenant) (string, bool) { return "@" + t.Name, true })
	for _, l := range links {
		if running[l.Name] && len(l.UsersWithoutLogin) > 0 {
			s.Say("warning: the source of link %q has %s without a password here: %s", l.Name,
				phrase.Count(len(l.UsersWithoutLogin), "user"), strings.Join(l.UsersWithoutLogin, ", "))
		}
		if running[l.Name] && len(l.UsersOnlyHere) > 0 {
			s.Say("warning: %s can log in here, and not at the source of link %q: %s",
				phrase.Count(len(l.UsersOnlyHere), "user"), l.Name, strings.Join(l.UsersOnlyHere, ", "))
		}
		for _, k := range l.Skipped {
			if k.Kind == report.SkippedOfTenant && inScope[k.Tenant()] {
				s.Say("warning: the link leaves out %s: %s", k.Name, tenantname.Message(k.Reason))
			}
		}
	}
	for _, t := range n.copied() {
		if t.SourceDeleted {
			s.Say("warning: the source has deleted tenant %s, which stays suspended until 'chancery tenants resume'", t.Name)
		}
	}
}

// warnOfReaders names the tenants that stay at the source, and read a topic there that gets no more records.
func (n *ending) warnOfReaders(s *session.Session, rounds []report.Round, moving map[string]bool) {
	comesAlong := lists.Index(n.copied(), func(t report.MirroredTenant) (string, bool) { return t.Name, true })
	for _, r := range rounds {
		for _, shared := range r.Shared {
			readers := lists.Filter(shared.Readers, func(name string) bool { return !comesAlong[name] })
			if moving[shared.Topic] && len(readers) > 0 {
				s.Say("warning: topic %q is shared at the source with %s, which would get no more of it there until it is reversed",
					tenantname.Name(shared.Topic), strings.Join(readers, ", "))
			}
		}
	}
}
