package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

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

func tenantTable(tenants []report.MirroredTenant) output.Table {
	return output.TableOf(tenants, "TENANT LINK STATUS | SINCE", func(t report.MirroredTenant) output.Row {
		return output.Row{t.Name, t.Link, t.Status(), ageOf(t.SinceMs)}
	})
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

// awaitTenants waits until this cluster has taken over the tenants in asked. With --no-wait or --hold, it waits only until their
// promotion has begun.
func (n *ending) awaitTenants(ctx context.Context, s *session.Session, asked []report.MirroredTenant) error {
	isAsked := lists.Index(asked, func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, true })
	bar := s.Progress()
	defer bar.Clear()
	began := time.Now()
	answered := began
	said := map[string]bool{}
	for len(isAsked) > 0 {
		now, err := n.readTenants(ctx, s)
		if err == nil {
			answered = time.Now()
			n.whole = now
		} else if time.Since(answered) > s.Timeout {
			return err
		}
		open := lists.Filter(n.whole, func(t report.MirroredTenant) bool {
			return isAsked[t.Prefix] && (t.Is(mirror.Mirroring) || t.Is(mirror.Promoting) && !n.noWait && !n.hold)
		})
		if len(open) == 0 {
			return nil
		}
		for _, t := range open {
			if t.Is(mirror.Mirroring) && err == nil && time.Since(began) > s.Timeout { // Before that, the gateway may only be behind.
				return fmt.Errorf("tenant %s is %s again: somebody has taken the promotion back", t.Name, t.State)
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
	isLive := lists.Index(n.copied(), func(t report.MirroredTenant) (string, bool) { return t.Name, !t.SourceDeleted })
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
			} else if k.Kind == report.SkippedTenant && isLive[k.Name] {
				s.Say("warning: tenant %s does not follow: %s", k.Name, tenantname.Message(k.Reason))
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
func (n *ending) warnOfReaders(ctx context.Context, s *session.Session, moving map[string]bool) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	rounds, _ := s.Admin.LinkRounds(ctx, n.link) // A failover must not depend on the answer.
	comesAlong := lists.Index(n.copied(), func(t report.MirroredTenant) (string, bool) { return t.Name, true })
	for _, r := range rounds {
		for _, shared := range r.Shared {
			readers := slices.DeleteFunc(shared.Readers, func(name string) bool { return comesAlong[name] })
			if moving[shared.Topic] && len(readers) > 0 {
				s.Say("warning: topic %q is shared at the source with %s, which would get no more of it there until it is reversed",
					tenantname.Name(shared.Topic), strings.Join(readers, ", "))
			}
		}
	}
}
