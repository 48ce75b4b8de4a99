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

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// mirrorScope is what a mirrors command is about: the named topics, those of some tenants or one link, or all. A link can copy a tenant
// as a whole, with its users and settings, and such a tenant has a state of its own. Unless single topics are named, the scope includes
// these whole tenants.
type mirrorScope struct {
	link            string
	tenants, topics []string
	// shown lets the patterns among the topics match names as people read them. named has the tenants in --tenant by their prefixes.
	shown *tenantname.Tenants
	named map[tenant.Prefix]string
	// only, if set, confines the scope to the topics with which the command has begun, and to the prefixes of its whole tenants.
	only map[string]bool
	// leftOut has the tenants that the command has given up on, so that they hold back no other, and why. Copies of a scope share it.
	leftOut map[tenant.Prefix]error
	// whole has the tenants with a state, as find has seen them.
	whole []report.MirroredTenant
}

// command adds --link and --tenant to a command, and fills in the scope before it runs. With changes, the command refuses to run
// without topics or one of those flags, so that it never changes everything by default.
func (m *mirrorScope) command(f *pflag.FlagSet, changes bool, spec session.Command) session.Command {
	f.StringVar(&m.link, "link", "", "the topics and tenants of the link `NAME`")
	m.tenantFlag(f)
	run := spec.Run
	spec.Complete = mirrorNames
	spec.Unbounded = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		if changes && len(args) == 0 && m.link == "" && len(m.tenants) == 0 {
			return session.Usagef("expected topics, '*' for all, --link NAME or --tenant NAME")
		}
		m.topics = args
		if err := m.resolve(ctx, s); err != nil {
			return err
		}
		return m.failure(run(ctx, s, args))
	}
	return spec
}

func (m *mirrorScope) tenantFlag(f *pflag.FlagSet) {
	f.StringArrayVar(&m.tenants, "tenant", nil, "only the tenant `NAME`; repeatable")
}

func (m *mirrorScope) resolve(ctx context.Context, s *session.Session) error {
	m.shown = s.ShownTenants
	m.named = map[tenant.Prefix]string{}
	m.leftOut = map[tenant.Prefix]error{}
	if slices.Contains(m.tenants, "") { // An unset shell variable must not select all.
		return session.Usagef("--tenant is empty")
	}
	m.tenants = lists.Distinct(m.tenants)
	for _, name := range m.tenants {
		step, cancel := s.Step(ctx)
		p, err := s.Admin.TenantPrefix(step, name)
		cancel()
		if err != nil {
			return err
		}
		m.named[p] = name
	}
	return nil
}

// owns reports whether a stored name, or a tenant's prefix, is of the scope's tenants.
func (m *mirrorScope) owns(name string) bool {
	p := tenant.PrefixOf(name)
	return (len(m.named) == 0 || m.named[p] != "") && m.leftOut[p] == nil
}

// onlyTenant returns the tenant to which the cluster can confine its reports; empty unless exactly one is named.
func (m *mirrorScope) onlyTenant() string {
	if len(m.tenants) == 1 {
		return m.tenants[0]
	}
	return ""
}

// leaveOut takes a tenant out of the scope. The command goes on with the others, and fails at its end.
func (m *mirrorScope) leaveOut(name string, p tenant.Prefix, why error) {
	m.leftOut[p] = cmp.Or(m.leftOut[p], fmt.Errorf("tenant %s was left out: %w", name, why))
	m.whole = lists.Filter(m.whole, func(t report.MirroredTenant) bool { return t.Prefix != p })
}

// failure adds the tenants that were left out to a command's error.
func (m *mirrorScope) failure(err error) error {
	all := slices.SortedFunc(maps.Values(m.leftOut), func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(append(all, err)...)
}

// remaining returns the mirrors without those of the tenants that were left out.
func (m *mirrorScope) remaining(mirrors []kafkaadmin.Mirror) []kafkaadmin.Mirror {
	return lists.Filter(mirrors, func(x kafkaadmin.Mirror) bool { return m.owns(x.Name) })
}

// change asks for changes of topics, and of the whole tenants that stand in for their topics. A tenant whose own state is the reason for a
// refusal is left out. The error is about all other refusals. names has the tenants' names.
func (m *mirrorScope) change(ctx context.Context, s *session.Session, validateOnly bool, topics, tenants []mirror.Change, names map[tenant.Prefix]string) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	changes := kafkaadmin.WithTenants(
		lists.Filter(topics, func(c mirror.Change) bool { return m.owns(c.Topic) }),
		lists.Filter(tenants, func(c mirror.Change) bool { return m.owns(string(c.Tenant)) }))
	refusals, err := s.Admin.MirrorRefusals(ctx, validateOnly, changes)
	ofTenant := []errcode.Code{errcode.PolicyViolation, errcode.InconsistentTopicId, errcode.LeaderNotAvailable, errcode.ResourceNotFound}
	for i, refusal := range refusals {
		if p := changes[i].Tenant; p != "" && slices.Contains(ofTenant, errcode.Of(refusal)) {
			m.leaveOut(names[p], p, refusal)
			refusals[i] = nil
		}
	}
	return errors.Join(append(refusals, err)...)
}

// isWhole reports whether the scope has all of its tenants' topics, and so the tenants themselves.
func (m *mirrorScope) isWhole() bool {
	return len(m.topics) == 0 || slices.Equal(m.topics, []string{"*"})
}

// read returns the topics as they are now, whether or not each name stands for any.
func (m *mirrorScope) read(ctx context.Context, s *session.Session) (mirrors []kafkaadmin.Mirror, gaps report.Gaps, err error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	mirrors, gaps, err = s.Admin.MirrorsOf(ctx, report.MirrorsQuery{Link: m.link, TenantName: m.onlyTenant()})
	mirrors = slices.DeleteFunc(mirrors, func(x kafkaadmin.Mirror) bool {
		return !m.owns(x.Name) || m.only != nil && !m.only[x.Name] && !m.only[string(tenant.PrefixOf(x.Name))]
	})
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
	all, err := s.Admin.MirroredTenants(ctx, m.link, m.onlyTenant())
	return lists.Filter(all, func(t report.MirroredTenant) bool { return m.owns(string(t.Prefix)) }), err
}

// find reads the topics at the start of a command. Unlike read, it fails for a name that stands for nothing. It also sets m.whole.
func (m *mirrorScope) find(ctx context.Context, s *session.Session) ([]kafkaadmin.Mirror, error) {
	mirrors, gaps, err := m.read(ctx, s)
	if err != nil {
		return nil, err
	}
	s.WarnMissing(gaps.Missing)
	m.whole, err = m.readTenants(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := m.checkNamedTenants(mirrors); err != nil || len(m.whole) > 0 {
		return mirrors, err
	}
	for _, name := range m.topics {
		matches := session.Wildcards(s.ShownTenants, name)
		if !slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return matches(m.Name) }) {
			return nil, fmt.Errorf("no mirror matches %q: see 'chancery mirrors list', and 'chancery links describe' for what a link leaves out", name)
		}
	}
	if len(mirrors) == 0 && m.link != "" {
		return nil, fmt.Errorf("link %q has no mirrors, or does not exist: see 'chancery links list'", m.link)
	}
	return mirrors, nil
}

// checkNamedTenants fails for a tenant in --tenant of which the scope has nothing.
func (m *mirrorScope) checkNamedTenants(mirrors []kafkaadmin.Mirror) error {
	found := lists.Index(mirrors, func(x kafkaadmin.Mirror) (tenant.Prefix, bool) { return tenant.PrefixOf(x.Name), true })
	for _, t := range m.whole {
		found[t.Prefix] = true
	}
	for p, name := range m.named {
		if !found[p] && m.leftOut[p] == nil {
			return fmt.Errorf("tenant %s has no such mirrors here: see 'chancery mirrors list'", name)
		}
	}
	return nil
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

// survey is what the links of a scope say beside the state of its mirrors.
type survey struct {
	links []report.MirrorLink
	// rounds has those of the links that copy tenants, and standbys the answer for each whole tenant of the scope.
	rounds   []report.Round
	standbys []report.Standby
}

// survey never fails: tenants may not see links, and a failover must not depend on the answer. It must follow find.
func (m *mirrorScope) survey(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) (v survey) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	v.links, _, _ = s.Admin.Links(ctx)
	v.links = lists.Filter(v.links, func(l report.MirrorLink) bool { return cmp.Or(m.link, l.Name) == l.Name })
	v.rounds = s.Admin.TenantRounds(ctx, v.links)
	v.standbys = m.standbys(v.rounds, m.whole, mirrors)
	return v
}

// standbys returns the answers for the scope's whole tenants. The pattern '*' stands only for those that are copied.
func (m *mirrorScope) standbys(rounds []report.Round, tenants []report.MirroredTenant, mirrors []kafkaadmin.Mirror) []report.Standby {
	return lists.Filter(kafkaadmin.Standbys(rounds, tenants, mirrors), func(t report.Standby) bool {
		return m.isWhole() && m.owns(string(t.Prefix)) && (t.IsCopied || len(m.topics) == 0)
	})
}

// warnLeftOut names the tenants without a standby and, if the command is about a whole link, the other topics that it does not mirror.
func (m *mirrorScope) warnLeftOut(s *session.Session, v survey, mirrors []kafkaadmin.Mirror) {
	for _, t := range lists.Filter(v.standbys, hasProblem) {
		s.Say("warning: %s", tenantname.Message(problemOf(t).Error()))
	}
	if len(m.topics) > 0 || m.link == "" || len(v.links) == 0 {
		return
	}
	link := v.links[0]
	mirrored := lists.Index(mirrors, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, true })
	missing := lists.Pick(link.Skipped, func(k report.Skipped) (report.SourceTopic, bool) {
		name := link.Prefix.Add(k.Name)
		return report.SourceTopic{Topic: k.Name, Skipped: k.Reason}, k.Kind == report.SkippedTopic && !mirrored[name] && m.owns(name) && link.TenantOf(name) == ""
	})
	if sentence := leftOutSentence(m.link, missing); sentence != "" {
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
