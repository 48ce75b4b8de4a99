package authorizer

import (
	"slices"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Client is the sender of a request.
type Client struct {
	audit.Client
	Groups principal.Groups
	// On is the type of the listener.
	On api.Listeners
}

// Access authorizes one request against one metadata image. A nil *Access allows everything. It is not safe for
// concurrent use.
type Access struct {
	z       *Authorizer
	client  Client
	subject acl.Subject
	super   bool
	// shutOut means that the client is anonymous on one of Authorizer.closed. It is denied everything, whatever ACLs and super.users say.
	shutOut bool
	spec    *api.Spec
	image   metadata.Reader
	shared  *metadata.SharedTopics

	// last is the latest audited check, so that the partitions of a topic cost one check and one line in the audit log.
	last        action
	lastAllowed bool
	denials     int
}

// action is an operation on a resource.
type action struct {
	op       acl.Operation
	resource acl.ResourceType
	name     string
}

// Begin starts the authorization of a request against an image that has caught up with the metadata log. It returns nil
// if authorization is off.
func (z *Authorizer) Begin(image metadata.Reader, spec *api.Spec, c Client) *Access {
	if z == nil {
		return nil
	}
	subject := acl.NewSubject(c.Principal, c.Host, z.allowIfNoACL).In(c.Groups)
	super := z.Trusts(c.Principal, c.Groups) || image.Tenants().IsSuperUser(c.Principal, c.Groups)
	shutOut := c.Principal == principal.Anonymous && slices.Contains(z.closed, c.Listener)
	a := &Access{z: z, client: c, subject: subject, super: super && !shutOut, shutOut: shutOut, spec: spec, image: image}
	if reader := tenant.PrefixOfPrincipal(c.Principal); spec.Needs.Topic != 0 {
		a.image = metadata.ReadBy(image, reader)
		a.shared = image.SharedWith(reader)
	}
	return a
}

func (a *Access) decide(x action) acl.Decision {
	if a.shutOut || a.changesSharedTopic(x) {
		return acl.Decision{}
	}
	if a.super {
		return acl.Decision{Allowed: true}
	}
	return a.image.ACLIndex().Authorize(&a.subject, x.op, x.resource, x.name)
}

// AnybodyMay reports whether the client's right to some operations on the cluster proves nothing about who it is: the client is
// anonymous, the cluster has no ACLs, or a user with an arbitrary name would be allowed all the operations too.
func (a *Access) AnybodyMay(operations ...acl.Operation) bool {
	stranger := acl.NewSubject(principal.User("\x00"), a.client.Host, a.z.allowIfNoACL)
	isDenied := func(op acl.Operation) bool {
		return !a.image.ACLIndex().Authorize(&stranger, op, acl.Cluster, acl.ClusterName).Allowed
	}
	return a.client.Principal == principal.Anonymous || a.z.trustsAll || !slices.ContainsFunc(operations, isDenied)
}

// may checks without auditing: leaving a name out of a list is not a denial.
func (a *Access) may(op acl.Operation, resource acl.ResourceType, name string) bool {
	return a.decide(action{op, resource, name}).Allowed
}

// demand checks and audits something that the client explicitly asked for.
func (a *Access) demand(op acl.Operation, resource acl.ResourceType, name string) bool {
	if x := (action{op, resource, name}); x != a.last {
		d := a.decide(x)
		a.record(x, d)
		a.last = x
		a.lastAllowed = d.Allowed
	}
	return a.lastAllowed
}

// clusterGrants checks a right on the cluster that can replace a right on a resource, as Create on the cluster replaces Create on a topic.
// Only a grant is audited, because a client without this right may still have the other.
func (a *Access) clusterGrants(op acl.Operation) bool {
	return op != 0 && a.may(op, acl.Cluster, acl.ClusterName) && a.demand(op, acl.Cluster, acl.ClusterName)
}

// require checks the right that the API table lists for a resource type, and returns the error of a denial.
func (a *Access) require(op acl.Operation, resource acl.ResourceType, name string, denied errcode.Code) errcode.Code {
	byCluster := !a.changesSharedTopic(action{op, resource, name}) && a.clusterGrants(a.spec.Needs.OrCluster)
	if byCluster || a.demand(op, resource, name) {
		return errcode.None
	}
	return denied
}

func (a *Access) topic(name string) errcode.Code {
	return a.require(a.spec.Needs.Topic, acl.Topic, name, errcode.TopicAuthorizationFailed)
}

func (a *Access) group(id string) errcode.Code {
	return a.require(a.spec.Needs.Group, acl.Group, id, errcode.GroupAuthorizationFailed)
}

func (a *Access) transaction(id string) errcode.Code {
	return a.require(a.spec.Needs.TransactionalID, acl.TransactionalID, id, errcode.TransactionalIdAuthorizationFailed)
}

func (a *Access) cluster(op acl.Operation) errcode.Code {
	return a.require(op, acl.Cluster, acl.ClusterName, errcode.ClusterAuthorizationFailed)
}

// topicRef checks a topic given by id or by name. An unknown id is answered here: a service with newer metadata might know
// it, and would act on a topic that nobody checked.
func (a *Access) topicRef(byID bool, id uuid.UUID, name string) errcode.Code {
	if !byID {
		return a.topic(name)
	}
	if t := a.image.Topic(id); t != nil {
		return a.topic(t.Name)
	}
	if a.super {
		return errcode.None
	}
	return errcode.UnknownTopicId
}

// operations clears the bits of an authorized-operations field that the client has no right to. Handlers set all bits of the resource type.
func (a *Access) operations(field *int32, resource acl.ResourceType, name string) {
	if *field == api.OperationsOmitted {
		return
	}
	if resource == acl.Cluster && !a.may(acl.Describe, resource, name) {
		*field = 0
	}
	for op := acl.Read; op <= acl.TwoPhaseCommit; op++ {
		if *field&(1<<op) != 0 && !a.may(op, resource, name) {
			*field &^= 1 << op
		}
	}
}
