package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Kafka's protocol can validate some changes without making them, but not writes, deletions of topics and records, or commits. For the
// previews of those, this file predicts the cluster's refusals from what the user can read: the user's rights, the topics' configs,
// mirrors, and the state of the tenant. What cannot be found out is not held against a change.

// TopicChange is a change to a topic that Kafka's protocol cannot try without making it.
type TopicChange int8

// The changes.
const (
	Writing TopicChange = iota
	Trimming
	Deleting
)

// Admitted returns those of the topics for which nothing is known to stand against a change, and joins an error for each other one. It
// is for previews: only the cluster decides, and it may have reasons that this user cannot see.
func (a *Admin) Admitted(ctx context.Context, change TopicChange, topics ...string) ([]string, error) {
	refused, err := a.predictRefusals(ctx, change, lists.Distinct(topics))
	if err != nil {
		return nil, err
	}
	return lists.Filter(topics, func(topic string) bool { return refused[topic] == nil }), refused.Err()
}

func (a *Admin) predictRefusals(ctx context.Context, change TopicChange, topics []string) (Refusals, error) {
	refused := Refusals{}
	if len(topics) == 0 { // The requests would be about all.
		return refused, nil
	}
	resp, err := a.topicOperations(ctx, topics)
	if err != nil {
		return nil, err
	}
	known := a.findObstacles(ctx, change, topics)
	for _, t := range resp.Topics {
		name := deref(t.Topic)
		switch {
		case t.ErrorCode != 0:
			refused.add(name, topicError(name, kerr.ErrorForCode(t.ErrorCode), ""))
		case change == Writing && t.IsInternal && internaltopic.Is(name) && a.client.OptValue(kgo.ClientID) != internaltopic.AdminClientID:
			refused.add(name, about("topic", name, &Error{kerr.InvalidTopicException, "it is internal, so only the cluster writes to it"}))
		default:
			refused.add(name, about("topic", name, known.against(change, name, t.AuthorizedOperations)))
		}
	}
	return refused, nil
}

// denies reports whether a response's authorized operations are known, and lack one.
func denies(operations int32, op kmsg.ACLOperation) bool {
	return operations > 0 && operations&(1<<op) == 0
}

func (a *Admin) topicOperations(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
	req.Topics = lists.Map(topics, func(name string) kmsg.MetadataRequestTopic { return kmsg.MetadataRequestTopic{Topic: &name} })
	return req.RequestWith(ctx, a.client)
}

// TopicsWithout returns those of the topics on which the user is known to lack a right. It leaves no denial in the audit log.
func (a *Admin) TopicsWithout(ctx context.Context, op kmsg.ACLOperation, topics ...string) []string {
	if len(topics) == 0 { // The request would be about all.
		return nil
	}
	resp, err := a.topicOperations(ctx, lists.Distinct(topics))
	if err != nil {
		return nil
	}
	return lists.Pick(resp.Topics, func(t kmsg.MetadataResponseTopic) (string, bool) {
		return deref(t.Topic), denies(t.AuthorizedOperations, op)
	})
}

// PrecheckDeletion is Admitted for a deletion. Its Precheck also says what could not be checked.
func (a *Admin) PrecheckDeletion(ctx context.Context, topics ...string) (admitted []string, f Precheck) {
	admitted, f.Refusal = a.Admitted(ctx, Deleting, topics...)
	if lacking := a.TopicsWithout(ctx, kmsg.ACLOperationDelete, admitted...); len(lacking) > 0 {
		f.Unchecked = []string{"Delete on the cluster, which this user needs because it lacks Delete on " + abridged(lacking)}
	}
	return admitted, f
}

// groupOperations returns the user's rights on a group, or 0. DescribeGroups tells them only of classic groups that exist.
func (a *Admin) groupOperations(ctx context.Context, group string) int32 {
	req := &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil || len(resp.Groups) != 1 {
		return 0
	}
	return max(0, resp.Groups[0].AuthorizedOperations)
}

// checkMayDelete fails if the user is known to lack Delete on a group.
func (a *Admin) checkMayDelete(ctx context.Context, group string) error {
	if denies(a.groupOperations(ctx, group), kmsg.ACLOperationDelete) {
		return about("group", group, &Error{kerr.GroupAuthorizationFailed, "this user lacks Delete on it"})
	}
	return nil
}

// PrecheckReset checks the rights to commit a plan's offsets. Planning needs only Describe.
func (a *Admin) PrecheckReset(ctx context.Context, plan ResetPlan) (f Precheck) {
	const lacks = "this user lacks Read on it"
	switch operations := a.groupOperations(ctx, plan.Group); {
	case operations == 0:
		f = Unchecked(fmt.Sprintf("Read on group %q", plan.Group))
	case denies(operations, kmsg.ACLOperationRead):
		f.Refusal = about("group", plan.Group, &Error{kerr.GroupAuthorizationFailed, lacks})
	}
	topics := lists.Map(plan.Changes, func(c OffsetChange) string { return c.Topic })
	for _, topic := range a.TopicsWithout(ctx, kmsg.ACLOperationRead, topics...) {
		f.Add(Precheck{Refusal: about("topic", topic, &Error{kerr.TopicAuthorizationFailed, lacks})})
	}
	if a.TenantOf(ctx, tenant.PrefixOf(plan.Group)) != "" {
		f.Add(Unchecked("the tenant's limits on groups and offsets"))
	}
	return f
}

// obstacles are what the cluster tells a user of the reasons to refuse a change.
type obstacles struct {
	configs map[string][]Config
	shared  []string
	// mirrors has, by topic, those that refuse the change.
	mirrors map[string]Mirror
	// readOnly is set if the user's own tenant is.
	readOnly bool
	// elsewhere is set if another cluster serves the user's own tenant.
	elsewhere error
	// mayDeleteAll is set if the user may have Delete on the cluster, which no response tells.
	mayDeleteAll bool
}

// findObstacles ignores errors, because a change needs no right to read any of this, and Apache Kafka lacks most of it.
func (a *Admin) findObstacles(ctx context.Context, change TopicChange, topics []string) (o obstacles) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	o.configs, _ = a.ConfigsOf(ctx, TopicResource, topics, string(configdef.DeletionProtectionEnable), mirror.CleanupPolicy)
	o.shared, _ = a.SharedTopics(ctx)
	o.readOnly = a.isReadOnly(ctx)
	if change != Writing && a.TenantOf(ctx, "") != "" {
		o.elsewhere = a.PrecheckServed(ctx, false, "").Refusal
	}
	if change == Deleting {
		_, o.mayDeleteAll = a.MayDescribeCluster(ctx)
	}
	o.mirrors = a.refusingMirrors(ctx, change, topics)
	return o
}

// refusingMirrors returns, by name, those of the topics that refuse a change because they are mirrors of another cluster. A mirror may
// be deleted unless its link would bring it back.
func (a *Admin) refusingMirrors(ctx context.Context, change TopicChange, topics []string) map[string]Mirror {
	mirrors, _, _ := a.Mirrors(ctx, "", topics...)
	var links []report.MirrorLink
	if change == Deleting && len(mirrors) > 0 {
		links, _, _ = a.Links(ctx)
	}
	refusing := lists.Filter(mirrors, func(m Mirror) bool {
		switch change {
		case Writing:
			return m.RefusesClients()
		case Trimming:
			return m.IsReadOnly() || m.Trial
		default:
			return m.Trial || m.IsReadOnly() && slices.ContainsFunc(links, func(l report.MirrorLink) bool { return wouldMirrorAgain(ctx, &l.Link, &m) })
		}
	})
	return lists.Index(refusing, func(m Mirror) (string, Mirror) { return m.Name, m })
}

// wouldMirrorAgain reports whether a link would bring a mirror back after its deletion.
func wouldMirrorAgain(ctx context.Context, link *mirror.Link, m *Mirror) bool {
	goneAtSource := slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Stop != nil && c.Stop.Reason == mirror.Deleted })
	if link.Name != m.Link || goneAtSource {
		return false
	}
	if m.WithTenant {
		return true
	}
	matcher, err := link.Topics.Compile()
	if err != nil {
		return false
	}
	selects, err := matcher.Selects(ctx, link.Prefix.Cut(m.Name))
	return err == nil && selects
}

// against returns the reason to refuse a change to a topic, or nil. operations are the user's rights, and negative if unknown.
func (o obstacles) against(change TopicChange, topic string, operations int32) error {
	configs := Values(o.configs[topic])
	refusing := o.mirrors[topic]
	policy := cmp.Or(configs[mirror.CleanupPolicy], "delete")
	switch {
	case slices.Contains(o.shared, topic):
		return &Error{kerr.TopicAuthorizationFailed, "it is shared with this tenant, which can only read it"}
	case change == Writing && denies(operations, kmsg.ACLOperationWrite):
		return &Error{kerr.TopicAuthorizationFailed, "this user lacks Write on it"}
	case change != Writing && denies(operations, kmsg.ACLOperationDelete) && !o.mayDeleteAll:
		return &Error{kerr.TopicAuthorizationFailed, "this user lacks Delete on it"}
	case o.readOnly:
		return &Error{kerr.PolicyViolation, fmt.Sprintf("its tenant is %v, and can only consume and commit", tenant.ErrSuspended)}
	case change != Writing && configdef.DeletionProtectionEnable.In(configs):
		return &Error{kerr.PolicyViolation, "it is protected by " + string(configdef.DeletionProtectionEnable)}
	case o.elsewhere != nil:
		return o.elsewhere
	case refusing.Trial:
		return &Error{kerr.PolicyViolation, "it is a copy that is being tried, and stays as it is until 'chancery mirrors discard'"}
	case change == Deleting && refusing.WithTenant:
		return &Error{kerr.PolicyViolation, fmt.Sprintf("link %s would mirror it again with its tenant, so delete it at the source first", refusing.Link)}
	case change == Deleting && refusing.Link != "":
		return &Error{kerr.PolicyViolation, fmt.Sprintf("link %s would mirror it again, so exclude it from the link first", refusing.Link)}
	case refusing.Link != "":
		return &Error{kerr.PolicyViolation, fmt.Sprintf("it is a read-only mirror of link %s until it is promoted", refusing.Link)}
	case change == Trimming && !slices.Contains(configdef.SplitList(policy), "delete"):
		return &Error{kerr.PolicyViolation, "it cannot be trimmed, because its cleanup.policy lacks delete"}
	}
	return nil
}
