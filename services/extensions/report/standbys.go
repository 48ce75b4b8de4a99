package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the one answer to whether a failover of a tenant would work now, and what it would lose. The commands, diagnose and the
// console make it from the reports, and a mirroring instance from what it knows itself, for the alert.

// CaughtUpLag is the lag up to which a mirror counts as caught up. Under steady writes the lag in records is never 0.
const CaughtUpLag = 2 * time.Second

// SettleTime is how long an obstacle must last to count. A topic that was just created has no leaders or configs at first.
const SettleTime = 2 * time.Second

// Standby is the answer for a tenant that a link copies, or should copy.
type Standby struct {
	Name   string        `json:"tenant"`
	Prefix tenant.Prefix `json:"prefix"`
	Link   string        `json:"link"`
	// IsCopied says that the link copies the tenant, so that a failover would open it.
	IsCopied bool `json:"copied"`
	// Problem says why the tenant has no standby, or no whole one, until the operator acts. IsPartial says that the only such reason is that a
	// topic lacks its oldest records.
	Problem   string `json:"problem,omitempty"`
	IsPartial bool   `json:"partial,omitempty"`
	// BehindMs is how old the newest moment is up to which all that follows is known to be here; -1 if there is none.
	BehindMs int64 `json:"behind_ms"`
	// Pending names something that has not caught up, and that waiting will bring.
	Pending string `json:"pending,omitempty"`
}

// Standbys returns the answers in the order of the tenants' names. rounds has the last one of each link, tenants the states in this cluster,
// and mirrors at least the topics of those tenants. A tenant that only this cluster serves needs no answer, and has none.
func Standbys(rounds []Round, tenants []MirroredTenant, mirrors []Mirror, now time.Time) (all []Standby) {
	mirrorsOf := lists.Group(mirrors, func(m Mirror) tenant.Prefix { return tenant.PrefixOf(m.Name) })
	for _, r := range rounds {
		topicsOf := lists.Group(r.Topics, func(t SourceTopic) tenant.Prefix { return tenant.PrefixOf(t.Topic) })
		skipped := lists.Index(r.Tenants, func(t SelectedTenant) (tenant.Prefix, string) { return t.Prefix, t.Skipped })
		isCopied := map[tenant.Prefix]bool{}
		for _, t := range tenants {
			if !t.IsCopiedBy(r.Link) {
				continue
			}
			isCopied[t.Prefix] = true
			s := Standby{Name: t.Name, Prefix: t.Prefix, Link: r.Link, IsCopied: true, Problem: skipped[t.Prefix]}
			if t.Trial != "" {
				s.addTrial(&t.Tenant, now)
			} else {
				s.addRound(&r, topicsOf[t.Prefix], mirrorsOf[t.Prefix])
			}
			all = append(all, s)
		}
		for _, t := range r.Tenants {
			if t.Skipped != "" && !isCopied[t.Prefix] {
				all = append(all, Standby{Name: t.Name, Prefix: t.Prefix, Link: r.Link, Problem: t.Skipped, BehindMs: -1})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Standby) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (s *Standby) addTrial(t *mirror.Tenant, now time.Time) {
	s.BehindMs = -1
	if t.CopiedMs > 0 {
		s.BehindMs = max(now.UnixMilli()-t.CopiedMs, 0)
	}
	s.Problem = cmp.Or(s.Problem, "it is in a trial, and gets no records until 'chancery mirrors discard --tenant "+s.Name+"'")
}

func (s *Standby) addRound(r *Round, selected []SourceTopic, mirrors []Mirror) {
	if r.AgeMs < 0 {
		s.await(-1, "the link has not read its source")
	} else if r.Error != "" {
		s.BehindMs = r.AgeMs // The tenant may have got other topics and users since.
	}
	partitions := map[string]int{}
	var partial string
	for _, m := range mirrors {
		partitions[m.Name] = len(m.Copies)
		if !m.IsMirror() {
			continue
		}
		if m.State == mirror.Paused {
			s.Problem = cmp.Or(s.Problem, fmt.Sprintf("topic %q is paused: see 'chancery mirrors resume'", m.Name))
		}
		for _, c := range m.Copies {
			s.addCopy(m.Name, &c)
			if c.Missing > 0 {
				partial = fmt.Sprintf("%s:%d lacks %d of the source's oldest offsets, which 'chancery mirrors resync --recreate' copies", m.Name, c.Number, c.Missing)
			}
		}
	}
	for _, t := range selected {
		switch {
		case t.Skipped != "" && !t.MayPass:
			s.Problem = cmp.Or(s.Problem, fmt.Sprintf("topic %q is not mirrored: %s", t.Topic, t.Skipped))
			s.BehindMs = -1
		case t.Skipped != "" || partitions[t.Topic] < int(t.Partitions):
			s.await(r.AgeMs, fmt.Sprintf("topic %q has partitions that are not here yet", t.Topic))
		}
	}
	s.IsPartial = s.Problem == "" && partial != ""
	s.Problem = cmp.Or(s.Problem, partial)
}

func (s *Standby) addCopy(topic string, c *Copy) {
	switch {
	case c.Stop != nil:
		s.Problem = cmp.Or(s.Problem, fmt.Sprintf("topic %q has stopped (%s): 'chancery diagnose' says what to do", topic, c.Stop.Reason))
		s.fallBehind(c.LagMs)
	case c.LagMs < 0:
		s.await(-1, fmt.Sprintf("the lag of topic %q is not known", topic))
	case c.LagMs > CaughtUpLag.Milliseconds() || c.CutOffset != nil:
		s.await(c.LagMs, fmt.Sprintf("topic %q has not caught up", topic))
	case c.Unproven:
		s.await(c.LagMs, fmt.Sprintf("the keys of topic %q are being compared with the source's", topic))
	default:
		s.fallBehind(c.LagMs)
	}
}

func (s *Standby) await(behindMs int64, pending string) {
	s.Pending = cmp.Or(s.Pending, pending)
	s.fallBehind(behindMs)
}

// fallBehind takes in one part's lag. If that is not known, neither is the tenant's.
func (s *Standby) fallBehind(ms int64) {
	if ms < 0 || s.BehindMs < 0 {
		s.BehindMs = -1
	} else {
		s.BehindMs = max(s.BehindMs, ms)
	}
}

// BehindSeconds is BehindMs for tables, and nil if that is not known.
func (s Standby) BehindSeconds() *float64 {
	if s.BehindMs < 0 {
		return nil
	}
	return new(float64(s.BehindMs) / 1000)
}

// NewMirror returns a topic's row without any progress.
func NewMirror(name, id string, partitions int, state *mirror.Topic) Mirror {
	row := Mirror{Name: name, TopicID: id, Topic: *state}
	for n := range int32(partitions) {
		row.Copies = append(row.Copies, Copy{
			Number: n, Partition: state.Partitions[n], Instance: -1, EndOffset: -1, SourceEnd: -1, LagMs: -1, CatchUpMs: -1, BytesPerSec: -1,
		})
	}
	return row
}
