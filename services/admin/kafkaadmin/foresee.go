package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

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
	refused, err := a.foresee(ctx, change, lists.Distinct(topics))
	if err != nil {
		return nil, err
	}
	return lists.Filter(topics, func(topic string) bool { return refused[topic] == nil }), refused.Err()
}

func (a *Admin) foresee(ctx context.Context, change TopicChange, topics []string) (Refusals, error) {
	refused := Refusals{}
	if len(topics) == 0 { // The requests would be about all.
		return refused, nil
	}
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
	req.Topics = lists.Map(topics, func(name string) kmsg.MetadataRequestTopic { return kmsg.MetadataRequestTopic{Topic: &name} })
	resp, err := req.RequestWith(ctx, a.client)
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

// checkMayDelete fails if the user is known to lack Delete on a group. DescribeGroups tells that only of classic groups.
func (a *Admin) checkMayDelete(ctx context.Context, group string) error {
	req := &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, a.client)
	if err == nil && len(resp.Groups) == 1 && denies(resp.Groups[0].AuthorizedOperations, kmsg.ACLOperationDelete) {
		return about("group", group, &Error{kerr.GroupAuthorizationFailed, "this user lacks Delete on it"})
	}
	return nil
}

// obstacles are what the cluster tells a user of the reasons to refuse a change.
type obstacles struct {
	configs map[string][]Config
	shared  []string
	// links has, by topic, the link whose mirror refuses the change.
	links map[string]string
	// readOnly is set if the user's own tenant is.
	readOnly bool
	// mayDeleteAll is set if the user may have Delete on the cluster, which no response tells.
	mayDeleteAll bool
}

// findObstacles ignores errors, because a change needs no right to read any of this, and Apache Kafka lacks most of it.
func (a *Admin) findObstacles(ctx context.Context, change TopicChange, topics []string) (o obstacles) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	o.configs, _ = a.ConfigsOf(ctx, TopicResource, topics, configdef.DeletionProtection, mirror.CleanupPolicy)
	o.shared, _ = a.SharedTopics(ctx)
	if d, _ := a.Directory(ctx, ""); d.Inside != "" {
		own, _ := report.Tenants.Get(ctx, a.client, report.Query{})
		o.readOnly = len(own.Rows) > 0 && own.Rows[0].Configs[tenant.SuspendedKey] == string(tenant.ReadOnly)
	}
	if change == Deleting {
		_, o.mayDeleteAll = a.MayDescribeCluster(ctx)
	}
	o.links = a.refusingLinks(ctx, change, topics)
	return o
}

func (a *Admin) refusingLinks(ctx context.Context, change TopicChange, topics []string) map[string]string {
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
			return m.IsReadOnly()
		default:
			return m.IsReadOnly() && slices.ContainsFunc(links, func(l report.MirrorLink) bool { return wouldMirrorAgain(ctx, &l.Link, &m) })
		}
	})
	return lists.Index(refusing, func(m Mirror) (string, string) { return m.Name, m.Link })
}

// wouldMirrorAgain reports whether a link would bring a mirror back after its deletion.
func wouldMirrorAgain(ctx context.Context, link *mirror.Link, m *Mirror) bool {
	goneAtSource := slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Stop != nil && c.Stop.Reason == mirror.Deleted })
	if link.Name != m.Link || goneAtSource {
		return false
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
	case change != Writing && configdef.IsProtected(configs):
		return &Error{kerr.PolicyViolation, "it is protected by " + configdef.DeletionProtection}
	case change == Deleting && o.links[topic] != "":
		return &Error{kerr.PolicyViolation, fmt.Sprintf("link %s would mirror it again, so exclude it from the link first", o.links[topic])}
	case o.links[topic] != "":
		return &Error{kerr.PolicyViolation, fmt.Sprintf("it is a read-only mirror of link %s until it is promoted", o.links[topic])}
	case change == Trimming && !slices.Contains(configdef.SplitList(policy), "delete"):
		return &Error{kerr.PolicyViolation, "it cannot be trimmed, because its cleanup.policy lacks delete"}
	}
	return nil
}
