package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A promotion makes a mirror writable. Before that, the source's topic must be fenced, which means that it takes no more writes: a
// record that is written there later would stay behind. A Chancery fences its own topics when the link asks it to. Any other Kafka can
// be fenced only by an ACL that denies all writes, which the link may be unable to add. This file decides which topics get such an ACL,
// and refuses a promotion that cannot stop the writers.

// fencing decides how a promotion stops the writers of a source that is no Chancery.
type fencing struct {
	// fence and unfenced are the flags of those names.
	fence, unfenced bool
	// byACL has the topics whose promotion asks for an ACL. A promotion that --hold keeps from ending adds the ACL only when it is
	// released.
	byACL map[string]bool
	// fenced are the topics that get an ACL by this command.
	fenced []string
}

func (n *fencing) flags(f *pflag.FlagSet) {
	f.BoolVar(&n.fence, "fence", false, "wait until an ACL denies the writes at the source, even if none can be added now; --fence=false adds none")
	f.BoolVar(&n.unfenced, "unfenced", false, "also promote topics whose source cannot be fenced; you see to it that their writers stop")
}

// plan finds the topics that get an ACL; hold is the flag --hold. If a source cannot be fenced, a new promotion begins only with
// --unfenced or --fence=false, or with --fence, which waits for the ACL. A promotion that has already begun goes on with a warning,
// because its clients are waiting.
func (n *fencing) plan(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror, hold bool) error {
	if n.fence && n.unfenced {
		return session.Usagef("--fence and --unfenced exclude each other")
	}
	open := lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return m.IsMirror() })
	// The source is asked about the mirrors whose promotion has not begun, and about the held ones without a fence that this command
	// releases.
	due := lists.Filter(open, func(m kafkaadmin.Mirror) bool { return m.RefusesClients() || m.Hold && !hold && !m.Fence })
	step, cancel := s.Step(ctx)
	defer cancel()
	fencings := s.Admin.Fencings(step, due)
	isChosen := s.Cmd.Flags().Changed("fence")
	n.byACL = map[string]bool{}
	var refusals []error
	var unfenced []kafkaadmin.Mirror
	for _, m := range open {
		f := fencings[m.Name]
		// A topic gets an ACL if its promotion has begun with one, if --fence demands it, or by default if the source allows it.
		n.byACL[m.Name] = m.Fence || n.fence || !isChosen && f.ByACL
		refusals = append(refusals, f.Refusal)
		switch {
		case m.Fence && isChosen && !n.fence:
			refusals = append(refusals, fmt.Errorf("the promotion of topic %q has begun with a fence: take it back with 'chancery mirrors resume'", m.Name))
		case n.byACL[m.Name] && (m.NeedsACL || f.ByACL) && !hold:
			n.fenced = append(n.fenced, m.Name)
		case f.Obstacle != "" && !isChosen:
			unfenced = append(unfenced, m)
		}
	}
	if err := errors.Join(refusals...); err != nil || len(unfenced) == 0 {
		return err
	}
	if i := slices.IndexFunc(unfenced, func(m kafkaadmin.Mirror) bool { return m.RefusesClients() }); i >= 0 && !n.unfenced {
		return fmt.Errorf("nothing was changed, because the source cannot be fenced for %s, such as %q: %s\n"+
			"A record that is written there after the promotion would stay behind. See to it that all writers stop or move, and add --unfenced",
			phrase.Count(len(unfenced), "topic"), unfenced[i].Name, fencings[unfenced[i].Name].Obstacle)
	}
	if !n.unfenced {
		s.Say("warning: the source is not fenced for %s, such as %q: %s", phrase.Count(len(unfenced), "topic"),
			tenantname.Name(unfenced[0].Name), tenantname.Message(fencings[unfenced[0].Name].Obstacle))
	}
	return nil
}

// note says how to lift the ACLs, which outlast the promotion.
func (n *fencing) note(s *session.Session) {
	if len(n.fenced) == 0 {
		return
	}
	topic := tenant.PrefixOf(n.fenced[0]).Cut(n.fenced[0])
	s.Say("The promotion fences %s at the source with an ACL, which stays. To lift one, run this against the source: "+
		"chancery acls delete --deny --principal 'User:*' --operation write --topic %s --execute", phrase.Count(len(n.fenced), "topic"), shell.Word(topic))
}

// leaveOutChains leaves out the tenants whose source is itself only a standby of a third cluster. Their promotion would wait until the
// source's copy is promoted, and then fence it at once.
func (n *ending) leaveOutChains(links []report.MirrorLink) {
	for _, l := range links {
		reasons := lists.Index(l.Skipped, func(k report.Skipped) (string, string) { return k.Name, k.Reason })
		for _, t := range n.copied() {
			if why := reasons[report.FenceOfTenant(t.Name)]; why != "" && t.Link == l.Name && t.Is(mirror.Mirroring) {
				n.leaveOut(t.Name, t.Prefix, fmt.Errorf("it cannot be promoted, because %s: promote the source first, or use 'chancery mirrors failover'", why))
			}
		}
	}
}
