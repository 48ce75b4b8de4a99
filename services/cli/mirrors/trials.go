package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the commands that begin and end the trial of a tenant's standby. Neither needs the source, or changes anything there.

func mirrorsTry(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	return scope.trialCommand(f, session.Command{
		Use: "try", Short: "Open the copies of tenants for a trial, which never touches their source, after a preview", Risky: true, Previews: true,
		Long: "The tenant can then append, commit and create topics here, but delete, trim and alter nothing. Its users and ACLs go on\n" +
			"following. Its records do not, until 'mirrors discard' ends the trial. A failover discards the trial first.",
		Examples: []string{"mirrors try --tenant acme --execute"},
	}, scope.try)
}

func mirrorsDiscard(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	return scope.trialCommand(f, session.Command{
		Use: "discard", Short: "End the trials of tenants, drop all that they have written, and go on copying, after a preview",
		Destructive: true, Previews: true,
		Long:     "The groups get back the offsets that they had before the trial. Stop the trial's clients first.",
		Examples: []string{"mirrors discard --tenant acme --execute", "mirrors discard --link east --execute"},
	}, scope.discard)
}

// trialCommand completes a command that is only about whole tenants.
func (m *mirrorScope) trialCommand(f *pflag.FlagSet, spec session.Command, run func(context.Context, *session.Session) error) session.Command {
	spec.Run = func(ctx context.Context, s *session.Session, _ []string) error {
		if m.link == "" && len(m.tenants) == 0 {
			return session.Usagef("expected --tenant NAME, or --link NAME for all of its tenants")
		}
		if _, err := m.find(ctx, s); err != nil {
			return err
		}
		states := lists.Index(m.copied(), func(t report.MirroredTenant) (tenant.Prefix, bool) { return t.Prefix, true })
		for p, name := range m.named {
			if !states[p] {
				m.leaveOut(name, p, errors.New("no link copies it as a whole; after a failover, 'chancery mirrors reverse' makes it a copy again"))
			}
		}
		if len(states)+len(m.named) == 0 {
			return fmt.Errorf("link %q copies no tenant; only whole tenants can be tried", m.link)
		}
		m.whole = m.copied()
		if err := run(ctx, s); err != nil {
			return err
		}
		defer s.PreviewNote(s.Execute)
		return s.Print(m.whole, output.TableOf(m.whole, "TENANT LINK STATUS", func(t report.MirroredTenant) output.Row {
			return output.Row{t.Name, t.Link, t.Status()}
		}))
	}
	spec = m.command(f, false, spec)
	spec.Complete = nil
	return spec
}

func (m *mirrorScope) try(ctx context.Context, s *session.Session) error {
	standbys, err := m.awaitKnownLags(ctx, s)
	if err != nil {
		return err
	}
	answers := lists.Index(standbys, func(t report.Standby) (tenant.Prefix, report.Standby) { return t.Prefix, t })
	var changes []mirror.Change
	for _, t := range m.whole {
		c := mirror.Change{Action: mirror.Try, Tenant: t.Prefix}
		answer := answers[t.Prefix]
		if answer.IsCopied && answer.BehindMs >= 0 {
			c.BehindMs = &answer.BehindMs
		}
		if t.Trial == "" && hasProblem(answer) {
			s.Say("warning: %s", tenantname.Message(problemOf(answer).Error()))
		}
		changes = append(changes, c)
	}
	if err := m.change(ctx, s, !s.Execute, nil, changes, m.tenantNames()); err != nil || !s.Execute {
		return err
	}
	m.only = lists.Index(m.whole, func(t report.MirroredTenant) (string, bool) { return string(t.Prefix), true })
	isOpening := func(t report.MirroredTenant) bool { return t.IsAt(mirror.TrialBeginning) }
	isUndone := func(t report.MirroredTenant) bool { return !isOpening(t) && !t.IsAt(mirror.TrialOpen) }
	if err := m.awaitTenants(ctx, s, isOpening, isUndone); err != nil {
		return err
	}
	_, err = m.await(ctx, s, func(now []kafkaadmin.Mirror) (string, error) {
		if x, found := lists.Find(now, func(x kafkaadmin.Mirror) bool { return x.State == mirror.Sealed }); found {
			return fmt.Sprintf("topic %q waits for %s", x.Name, cmp.Or(x.WaitsFor, "a mirroring instance")), nil
		}
		return "", nil
	})
	s.Note("No records are copied until the trial ends with 'chancery mirrors discard'.")
	return err
}

// lagPatience is how long a trial waits to learn how far a copy is behind, as after the end of another trial. Without the source it never does.
const lagPatience = 5 * time.Second

// awaitKnownLags returns the standbys, whose lags tell a later failover how old its data is.
func (m *mirrorScope) awaitKnownLags(ctx context.Context, s *session.Session) (standbys []report.Standby, err error) {
	began := time.Now()
	_, err = m.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) {
		standbys = m.survey(ctx, s, mirrors).standbys
		t, found := lists.Find(standbys, func(t report.Standby) bool { return t.BehindMs < 0 && !hasProblem(t) })
		if found && s.Execute && time.Since(began) < lagPatience {
			return lagOf(t), nil
		}
		return "", nil
	})
	return standbys, err
}

func (m *mirrorScope) discard(ctx context.Context, s *session.Session) error {
	m.whole = lists.Filter(m.whole, func(t report.MirroredTenant) bool { return t.Trial != "" })
	if len(m.whole) == 0 {
		s.Note("No such tenant is in a trial.")
	}
	trials := lists.Index(m.whole, func(t report.MirroredTenant) (tenant.Prefix, int64) { return t.Prefix, t.TrialMs })
	if err := m.change(ctx, s, !s.Execute, nil, changesOf(m.whole, mirror.Change{Action: mirror.Discard}), m.tenantNames()); err != nil || !s.Execute {
		return err
	}
	isEnding := func(t report.MirroredTenant) bool { return t.TrialMs == trials[t.Prefix] }
	err := m.awaitTenants(ctx, s, isEnding, func(report.MirroredTenant) bool { return false })
	m.whole = lists.Filter(m.whole, func(t report.MirroredTenant) bool { return trials[t.Prefix] != 0 })
	return err
}
