package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// mirrorScope is what a mirrors command is about: the named topics, those of one tenant or one link, or all. A link can copy a tenant
// as a whole, with its users and settings, and such a tenant has a state of its own. Unless single topics are named, the scope includes
// these whole tenants.
type mirrorScope struct {
	link, tenant string
	topics       []string
	// shown lets the patterns among the topics match names as people read them. prefix is that of the tenant in --tenant.
	shown  *tenantname.Tenants
	prefix tenant.Prefix
	// only, if set, confines the scope to the topics with which the command has begun.
	only map[string]bool
	// whole has the tenants with a state, as find has seen them.
	whole []report.MirroredTenant
}

// command adds --link and --tenant to a command, and fills in the scope before it runs. With changes, the command refuses to run
// without topics or one of those flags, so that it never changes everything by default.
func (m *mirrorScope) command(f *pflag.FlagSet, changes bool, spec session.Command) session.Command {
	f.StringVar(&m.link, "link", "", "the topics and tenants of the link `NAME`")
	f.StringVar(&m.tenant, "tenant", "", "only the tenant `NAME`")
	run := spec.Run
	spec.Complete = mirrorNames
	spec.Unbounded = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		if changes && len(args) == 0 && m.link == "" && m.tenant == "" {
			return session.Usagef("expected topics, '*' for all, --link NAME or --tenant NAME")
		}
		m.topics = args
		if err := m.resolve(ctx, s); err != nil {
			return err
		}
		return run(ctx, s, args)
	}
	return spec
}

func (m *mirrorScope) resolve(ctx context.Context, s *session.Session) (err error) {
	m.shown = s.ShownTenants
	if m.tenant != "" {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		m.prefix, err = s.Admin.TenantPrefix(ctx, m.tenant)
	}
	return err
}

// isWhole reports whether the scope has all of its tenants' topics, and so the tenants themselves.
func (m *mirrorScope) isWhole() bool {
	return len(m.topics) == 0 || slices.Equal(m.topics, []string{"*"})
}

// read returns the topics as they are now, whether or not each name stands for any.
func (m *mirrorScope) read(ctx context.Context, s *session.Session) (mirrors []kafkaadmin.Mirror, gaps report.Gaps, err error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	mirrors, gaps, err = s.Admin.MirrorsOf(ctx, report.MirrorsQuery{Link: m.link, TenantName: m.tenant})
	mirrors = slices.DeleteFunc(mirrors, func(x kafkaadmin.Mirror) bool { return !m.prefix.Owns(x.Name) || m.only != nil && !m.only[x.Name] })
	session.SortByShownName(s, mirrors, mirrorName)
	return session.Matching(s.ShownTenants, mirrors, m.topics, mirrorName), gaps, err
}

// readTenants returns the whole tenants of the scope as they are now.
func (m *mirrorScope) readTenants(ctx context.Context, s *session.Session) ([]report.MirroredTenant, error) {
	if !m.isWhole() {
		return nil, nil
	}
	ctx, cancel := s.Step(ctx)
	defer cancel()
	return s.Admin.MirroredTenants(ctx, m.link, m.tenant)
}

// find reads the topics at the start of a command. Unlike read, it fails for a name that stands for nothing. It also sets m.whole.
func (m *mirrorScope) find(ctx context.Context, s *session.Session) ([]kafkaadmin.Mirror, error) {
	mirrors, gaps, err := m.read(ctx, s)
	if err != nil {
		return nil, err
	}
	s.WarnMissing(gaps.Missing)
	m.whole, err = m.readTenants(ctx, s)
	if err != nil || len(m.whole) > 0 {
		return mirrors, err
	}
	for _, name := range m.topics {
		matches := session.Wildcards(s.ShownTenants, name)
		if !slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return matches(m.Name) }) {
			return nil, fmt.Errorf("no mirror matches %q: see 'chancery mirrors list', and 'chancery links describe' for what a link leaves out", name)
		}
	}
	switch {
	case len(mirrors) > 0:
	case m.tenant != "":
		return nil, fmt.Errorf("tenant %s has no such mirrors here: see 'chancery mirrors list'", m.tenant)
	case m.link != "":
		return nil, fmt.Errorf("link %q has no mirrors, or does not exist: see 'chancery links list'", m.link)
	}
	return mirrors, nil
}

// readLink returns nothing if no link is named. Tenants may not see links, so only a link that is known not to exist is a mistake.
func (m *mirrorScope) readLink(ctx context.Context, s *session.Session) (link report.MirrorLink, err error) {
	if m.link != "" {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		link, _, err = s.Admin.Link(ctx, m.link)
	}
	return link, err
}

// leftOut returns a sentence if the command is about a whole link, and that link selects topics which are not among its mirrors.
func (m *mirrorScope) leftOut(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) string {
	if len(m.topics) > 0 {
		return ""
	}
	link, _ := m.readLink(ctx, s) // A failover must not depend on the answer.
	mirrored := lists.Index(mirrors, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, true })
	missing := lists.Pick(link.Skipped, func(k report.Skipped) (report.SourceTopic, bool) {
		return report.SourceTopic{Topic: k.Name, Skipped: k.Reason},
			k.Kind == report.SkippedTopic && !mirrored[link.Prefix.Add(k.Name)] && m.prefix.Owns(link.Prefix.Add(k.Name))
	})
	// Without its source, a link still says what it had found before a failover.
	copied := lists.Index(m.whole, func(t report.MirroredTenant) (string, bool) { return t.Name, t.IsCopied() || t.HasEnded() })
	tenants := lists.Pick(link.Skipped, func(k report.Skipped) (report.SelectedTenant, bool) {
		return report.SelectedTenant{Name: k.Name, Skipped: k.Reason}, k.Kind == report.SkippedTenant && !copied[k.Name] && m.tenant == ""
	})
	return leftOutSentence(m.link, tenants, missing)
}

func (m *mirrorScope) warnLeftOut(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) {
	if sentence := m.leftOut(ctx, s, mirrors); sentence != "" {
		s.Say("warning: %s", tenantname.Message(sentence))
	}
}

// mirrorPoll is short, because clients wait while a mirror ends.
const mirrorPoll = 200 * time.Millisecond

// await reads the topics again and again until pending returns "". Any other text says what the command waits for, and is shown as
// progress. Reads may fail for up to s.Timeout, so the wait outlasts the restart of a gateway or a controller.
func (m *mirrorScope) await(ctx context.Context, s *session.Session, pending func([]kafkaadmin.Mirror) (string, error)) ([]kafkaadmin.Mirror, error) {
	bar := s.Progress()
	answered := time.Now()
	defer bar.Clear()
	var last string
	for {
		began := time.Now()
		mirrors, _, err := m.read(ctx, s)
		if err == nil {
			answered = time.Now()
			last, err = pending(mirrors)
			if last == "" || err != nil {
				return mirrors, err
			}
			bar.Update(time.Now(), -1, last)
		} else if errors.Is(err, report.ErrUnsupported) || time.Since(answered) > s.Timeout {
			return nil, err
		}
		// The report of a large link takes long, and must not keep the cluster busy.
		if err := lifecycle.Sleep(ctx, max(mirrorPoll, 2*time.Since(began))); err != nil {
			return nil, errors.Join(err, errors.New(cmp.Or(last, "there was no answer")))
		}
	}
}
