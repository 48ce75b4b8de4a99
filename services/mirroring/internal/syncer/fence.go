package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// A link remembers each fence before it sets it, under fenceKey and the topic's name. It must take back no other: a second cluster
// may be taking over the same topic.
const (
	fenceKey = "fence:"
	byState  = "state"
	byACL    = "acl"
)

// promotion tells the promotions of a topic apart.
type promotion struct {
	topic   string
	sinceMs int64
	fence   bool
}

func promotionOf(name string, m plan.Mirror) promotion { return promotion{name, m.SinceMs, m.Fence} }

// fence stops the source's writes to topics, as far as it can and has not done so.
func (pr *promoter) fence(ctx context.Context, promoting plan.Mirrors) map[string]plan.Fence {
	fences := map[string]plan.Fence{}
	earlier := pr.fences
	pr.fences = map[promotion]plan.Fence{}
	var open []string
	for name, m := range promoting {
		if f, done := earlier[promotionOf(name, m)]; done {
			fences[name] = f
		} else {
			open = append(open, name)
		}
	}
	if len(open) > 0 {
		states, isChancery, err := pr.remote.mirrors(ctx, open)
		switch {
		case err != nil:
			refuseFences(fences, open, err)
		case isChancery:
			pr.fenceByState(ctx, fences, open, states)
		default:
			pr.fenceByACL(ctx, fences, slices.DeleteFunc(open, func(name string) bool { return !promoting[name].Fence }))
		}
	}
	for name, m := range promoting {
		if fences[name].Problem == "" {
			pr.fences[promotionOf(name, m)] = fences[name]
		}
	}
	return fences
}

// holding describes a fence of a kind that has been set. An ACL at Amazon MSK does not count as holding: MSK applies no ACLs to clients that log
// in with IAM, which the writers may do even if the link does not.
func (pr *promoter) holding(kind string) plan.Fence {
	return plan.Fence{Holds: kind == byState || !isMSK(pr.link), ByState: kind == byState}
}

func refuseFences(fences map[string]plan.Fence, names []string, err error) {
	for _, name := range names {
		fences[name] = plan.Fence{Problem: err.Error()}
	}
}

// setFences remembers fences, sets them, and notes the outcome.
func (pr *promoter) setFences(ctx context.Context, fences map[string]plan.Fence, names []string, kind string, set func([]string) ([]error, error)) {
	created := plan.Created(pr.home.Metadata.Image(), pr.link)
	for some := range slices.Chunk(names, itemsPerRequest) {
		entries := map[string]string{}
		for _, name := range some {
			if created[fenceKey+name] != kind {
				entries[fenceKey+name] = kind
			}
		}
		var refusals []error
		err := pr.home.remember(ctx, pr.link, entries)
		if err == nil {
			refusals, err = set(some)
		}
		if err != nil {
			refuseFences(fences, some, err)
			continue
		}
		for i, name := range some {
			fences[name] = pr.holding(kind)
			if refusals[i] != nil {
				fences[name] = plan.Fence{Problem: refusals[i].Error() + "; 'chancery mirrors failover' needs nothing of the source"}
			}
		}
	}
}

func (pr *promoter) fenceByState(ctx context.Context, fences map[string]plan.Fence, names []string, states map[string]*report.Mirror) {
	names = slices.DeleteFunc(names, func(name string) bool {
		switch state := states[name]; {
		case state == nil:
			return false
		case state.RefusesClients():
			fences[name] = plan.Fence{Problem: report.SourceIsMirror}
		case state.HoldsClients() && state.State != mirror.Fenced:
			fences[name] = plan.Fence{Problem: "its own mirror is being promoted"}
		case state.HoldsClients():
			fences[name] = pr.holding(byState)
		default:
			return false
		}
		return true
	})
	pr.setFences(ctx, fences, names, byState, func(some []string) ([]error, error) { return pr.changeSource(ctx, mirror.Fence, some) })
}

func (pr *promoter) changeSource(ctx context.Context, action mirror.Action, names []string) ([]error, error) {
	changes := make([]mirror.Change, len(names))
	for i, name := range names {
		changes[i] = mirror.Change{Action: action, Topic: name, TopicID: pr.mirrors[name].SourceID}
	}
	return pr.remote.change(ctx, changes)
}

func (pr *promoter) fenceByACL(ctx context.Context, fences map[string]plan.Fence, names []string) {
	if len(names) == 0 {
		return
	}
	existing, err := pr.fenceableACLs(ctx)
	if err != nil {
		refuseFences(fences, names, fmt.Errorf("%w; stop the writers there, and resume and promote without a fence", err))
		return
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		switch {
		case slices.Contains(existing, plan.FenceACL(name)):
			fences[name] = pr.holding(byACL)
		case !hasACL(existing, name):
			fences[name] = plan.Fence{Problem: "the topic has no ACL there, so with allow.everyone.if.no.acl.found the first one would lock " +
				"out its consumers and this link; allow them with an ACL, or resume and promote without a fence"}
		default:
			return false
		}
		return true
	})
	pr.setFences(ctx, fences, names, byACL, func(some []string) ([]error, error) {
		resp, err := createACLsRequest(fenceACLs(some)).RequestWith(ctx, pr.remote)
		return createRefusals(resp, len(some), err)
	})
}

// fenceableACLs returns the source's ACLs on topics, or why an ACL would not stop its writers.
func (v *linkView) fenceableACLs(ctx context.Context) ([]acl.Binding, error) {
	if login := v.remote.mechanism(); login == "AWS_MSK_IAM" || (login == "OAUTHBEARER" && isMSK(v.link)) {
		return nil, errors.New("it uses IAM authentication, to which Amazon MSK applies no ACLs")
	}
	existing, err := v.remote.acls(ctx, acl.Topic)
	if errcode.Of(err) == errcode.SecurityDisabled {
		err = errors.New("it has no authorizer, and so no ACLs")
	}
	return existing, err
}

// checkMayAddACLs asks the source for the link's rights on the cluster, which Metadata told from Kafka 2.3 to 2.7.
func (r remote) checkMayAddACLs(ctx context.Context, hasDescribeCluster bool) error {
	var operations int32
	if hasDescribeCluster {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		resp, err := req.RequestWith(ctx, r)
		if err != nil {
			return err
		}
		operations = resp.ClusterAuthorizedOperations
	} else {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}, IncludeClusterAuthorizedOperations: true}
		resp, err := req.RequestWith(ctx, r)
		if err != nil {
			return err
		}
		operations = resp.AuthorizedOperations
	}
	switch {
	case operations < 0:
		return errors.New("it does not tell whether the link may add ACLs, as before Kafka 2.3")
	case operations&(1<<acl.Alter) == 0:
		return errors.New("the link lacks Alter on the cluster there")
	}
	return nil
}

// isMSK tells Amazon MSK by its addresses.
func isMSK(link *mirror.Link) bool {
	return slices.ContainsFunc(link.Source, func(address string) bool {
		return strings.Contains(address, ".kafka") && strings.Contains(address, ".amazonaws.com")
	})
}

func hasACL(bindings []acl.Binding, topic string) bool {
	return slices.ContainsFunc(bindings, func(b acl.Binding) bool { return b.Covers(topic) })
}

func fenceACLs(names []string) []acl.Binding {
	bindings := make([]acl.Binding, len(names))
	for i, name := range names {
		bindings[i] = plan.FenceACL(name)
	}
	return bindings
}

// forgetFences drops the fences of mirrors that have ended, which stay in place. It needs no source.
func (pr *promoter) forgetFences(ctx context.Context) error {
	entries := map[string]string{}
	for key := range plan.Created(pr.home.Metadata.Image(), pr.link) {
		if name, isFence := strings.CutPrefix(key, fenceKey); isFence && !pr.mirrors[name].IsMirror() {
			entries[key] = ""
		}
	}
	return pr.home.remember(ctx, pr.link, entries)
}

// unfence takes back the fences of promotions that were resumed.
func (pr *promoter) unfence(ctx context.Context) (failure error) {
	pr.refresh()
	byKind := map[string][]string{}
	for key, kind := range plan.Created(pr.home.Metadata.Image(), pr.link) {
		if name, isFence := strings.CutPrefix(key, fenceKey); isFence && pr.mirrors[name].RefusesClients() {
			byKind[kind] = append(byKind[kind], name)
		}
	}
	entries := map[string]string{}
	for kind, names := range byKind {
		for some := range slices.Chunk(names, itemsPerRequest) {
			refusals, err := pr.removeFences(ctx, kind, some)
			failure = cmp.Or(failure, err)
			for i, refused := range refusals {
				if refused == nil {
					entries[fenceKey+some[i]] = ""
				}
				failure = cmp.Or(failure, refused)
			}
		}
	}
	if failure != nil {
		failure = fmt.Errorf("taking back a fence at the source: %w", failure)
	}
	return errors.Join(failure, pr.home.remember(ctx, pr.link, entries))
}

// removeFences takes back fences at the source, and returns a refusal only for a fence that is still there. A link that lacks the right to remove
// a fence may also have failed to set it, so after a refusal the source is asked which fences exist.
func (pr *promoter) removeFences(ctx context.Context, kind string, names []string) (refusals []error, err error) {
	var stands func(name string) bool
	if kind == byACL {
		resp, deleteErr := deleteACLsRequest(fenceACLs(names)).RequestWith(ctx, pr.remote)
		refusals, err = deleteRefusals(resp, len(names), deleteErr)
		if err != nil || errors.Join(refusals...) == nil {
			return refusals, err
		}
		var existing []acl.Binding
		existing, err = pr.remote.acls(ctx, acl.Topic)
		stands = func(name string) bool { return slices.Contains(existing, plan.FenceACL(name)) }
	} else {
		refusals, err = pr.changeSource(ctx, mirror.Unfence, names)
		if err != nil || errors.Join(refusals...) == nil {
			return refusals, err
		}
		var states map[string]*report.Mirror
		states, _, err = pr.remote.mirrors(ctx, names)
		stands = func(name string) bool { return states[name] != nil && states[name].State == mirror.Fenced }
	}
	for i, name := range names {
		if err == nil && !stands(name) {
			refusals[i] = nil
		}
	}
	return refusals, nil
}

// mirrors returns the mirror states of a source's topics, and whether it is a Chancery that has such states.
func (r remote) mirrors(ctx context.Context, names []string) (map[string]*report.Mirror, bool, error) {
	if len(names) > itemsPerRequest {
		names = nil // All of them.
	}
	rows, isChancery, err := askChancery(ctx, r, report.Mirrors, report.MirrorsQuery{Topics: names})
	states := map[string]*report.Mirror{}
	for i, row := range rows {
		states[row.Name] = &rows[i]
	}
	return states, isChancery, err
}

// askChancery returns a report of the source, and whether that is a Chancery which has it.
func askChancery[Q report.Querier, T any](ctx context.Context, r remote, kind report.Kind[Q, T], q Q) ([]T, bool, error) {
	versions, err := r.versions(ctx)
	if _, has := versions[kmsg.DescribeCluster]; !has {
		return nil, false, err
	}
	result, err := kind.Get(ctx, r, q)
	if errors.Is(err, report.ErrUnsupported) || errcode.Of(err) == errcode.UnsupportedVersion {
		return nil, false, nil
	}
	return result.Rows, err == nil, err
}
