package authorizer

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Checks that handlers make themselves, because the resources are not in the request (sessions, pages, topics to create) or
// because its records must not be copied.

// Inline reports whether an API's handler makes all of its checks, so that its requests do not go through Check.
func Inline(key kmsg.Key) bool { return key == kmsg.Produce || key == kmsg.Fetch }

// DeniesTopic reports whether the client lacks the API's right on a topic, or on the requested name if the topic is nil.
func (a *Access) DeniesTopic(topic *metadata.Topic, name string) bool {
	return a != nil && a.deniesTopic(topic, name)
}

func (a *Access) deniesTopic(topic *metadata.Topic, name string) bool {
	if topic != nil {
		name = topic.Name
	}
	return a.topic(name) != errcode.None
}

// MetadataOffset identifies the ACLs that the checks use: a decision holds for as long as it stays the same.
func (a *Access) MetadataOffset() int64 {
	if a == nil {
		return -1
	}
	return a.image.Offset()
}

// DeniesTransaction reports whether the client lacks the API's right on a transactional id.
func (a *Access) DeniesTransaction(id string) bool {
	return a != nil && a.transaction(id) != errcode.None
}

// DeniesReplication reports whether the client may not fetch as a replica.
func (a *Access) DeniesReplication() bool {
	return a != nil && a.cluster(acl.ClusterAction) != errcode.None
}

// DeniesCreation reports whether a topic may not be created on the client's behalf.
func (a *Access) DeniesCreation(topic string) bool {
	return a != nil && !a.clusterGrants(acl.Create) && !a.demand(acl.Create, acl.Topic, topic)
}

// Allows checks a right without auditing, to filter a list.
func (a *Access) Allows(op acl.Operation, resource acl.ResourceType, name string) bool {
	return a == nil || a.may(op, resource, name)
}

// Denies checks and audits a right that the API table does not list.
func (a *Access) Denies(op acl.Operation, resource acl.ResourceType, name string) bool {
	return a != nil && !a.demand(op, resource, name)
}

// HasDenied reports whether the audit log has a denial of this request.
func (a *Access) HasDenied() bool { return a != nil && a.denials > 0 }

// Forbids reports, without auditing, whether a DENY applies, as opposed to there being no ALLOW.
func (a *Access) Forbids(op acl.Operation, resource acl.ResourceType, name string) bool {
	if a == nil {
		return false
	}
	d := a.decide(action{op, resource, name})
	return !d.Allowed && d.By != nil
}

// Hides reports whether the client must not learn of a topic.
func (a *Access) Hides(topic string) bool { return a != nil && !a.may(acl.Describe, acl.Topic, topic) }

// Redact removes the name of a hidden topic from the error message of a failed topic creation.
func (a *Access) Redact(message string) string {
	if start, other, ok := strings.Cut(message, "collides with existing topic: "); ok && a.Hides(other) {
		return start + "collides with an existing topic."
	}
	return message
}

// ActsAsCluster reports whether the client may do what the cluster's own services do.
func (a *Access) ActsAsCluster() bool {
	return a == nil || a.may(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// DenyAutoCreation marks the missing topics of a Metadata response as denied if the client may not create them.
func (a *Access) DenyAutoCreation(resp *kmsg.MetadataResponse) {
	if a == nil {
		return
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		code := errcode.Code(t.ErrorCode)
		missing := code == errcode.UnknownTopicOrPartition || code == errcode.InvalidTopicException
		if missing && (a.Hides(*t.Topic) || a.DeniesCreation(*t.Topic)) {
			*t = deniedMetadata(kmsg.MetadataResponseTopic{Topic: t.Topic, IsInternal: t.IsInternal})
		}
	}
}
