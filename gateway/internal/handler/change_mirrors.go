package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A change to a cluster link or a mirror, and the restore of a topic, travel as resources of an IncrementalAlterConfigs request.
// Controllers accept them only from a service, so the gateway checks the client's rights for each change here, and forwards the permitted
// ones in its own name.

// changeMirrors forwards the mirror.Changes that the client may ask for. The response has the order of the request.
func (h *Handlers) changeMirrors(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	errs := make([]error, len(q.Resources))
	allowed := mirror.Request(q.ValidateOnly)
	// places has, for each resource in allowed, its index in the client's request.
	var places []int
	for i := range q.Resources {
		var c mirror.Change
		err := mirror.CheckSize(&q.Resources[i])
		if err == nil {
			c, err = mirror.ParseChange(&q.Resources[i])
		}
		if err == nil {
			err = h.authorizeMirrorChange(r, &c)
		}
		if err == nil && c.Action == mirror.Promote && h.CheckPromotion != nil {
			err = h.CheckPromotion(ctx, c.Topic)
		}
		errs[i] = err
		if err != nil {
			continue
		}
		resource := q.Resources[i]
		if c.Action == mirror.RestoreTopic {
			// authorizeMirrorChange has put the tenant's prefix on the topic's name in c, so the resource is encoded again.
			resource = mirror.Request(false, c).Resources[0]
		}
		allowed.Resources = append(allowed.Resources, resource)
		places = append(places, i)
	}
	for i, err := range h.forwardMirrorChanges(ctx, allowed) {
		errs[places[i]] = err
	}
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i, x := range q.Resources {
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: x.ResourceType, ResourceName: x.ResourceName}
		if errs[i] != nil {
			out.ErrorCode = int16(errcode.Of(errs[i]))
			out.ErrorMessage = new(errcode.Text(errs[i]))
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp, nil
}

func (h *Handlers) forwardMirrorChanges(ctx context.Context, q *kmsg.IncrementalAlterConfigsRequest) []error {
	if len(q.Resources) == 0 {
		return nil
	}
	var refusals []error
	resp, err := h.ChangeOwnResource(ctx, q)
	if err == nil {
		refusals, err = mirror.Refusals(q, resp)
	}
	if err != nil {
		return slices.Repeat([]error{err}, len(q.Resources))
	}
	return refusals
}

// authorizeMirrorChange checks the client's right to one change, which depends on what the change is about: a restore, a tenant, a link or
// a topic. For a restore, it also gives the new topic's name the tenant's prefix.
func (h *Handlers) authorizeMirrorChange(r *Request, c *mirror.Change) error {
	if c.Action == mirror.RestoreTopic {
		c.Restore.Topic = r.Conn.Tenant.Add(c.Restore.Topic)
		return authorizeRestore(r, c)
	}
	if c.Restore != nil {
		return errcode.ClusterAuthorizationFailed.Errorf("Only tiering instances may end a restore.")
	}
	if c.Tenant != "" && c.Action.Scope() != mirror.OfInstance {
		return h.viewer(r).MayChangeTenants()
	}
	switch c.Action.Scope() {
	case mirror.OfLink:
		return h.viewer(r).MayChangeLink(c.Link)
	case mirror.OfTopic:
		switch {
		case r.Access.Denies(acl.Alter, acl.Topic, c.Topic):
			return errcode.TopicAuthorizationFailed.Errorf("The action %s needs Alter permission on the topic.", c.Action)
		case c.Action == mirror.Resync && h.dropsRecords(c) && r.Access.Denies(acl.Delete, acl.Topic, c.Topic):
			return errcode.TopicAuthorizationFailed.Errorf("A resync that drops records needs Delete permission on the topic.")
		case c.Action == mirror.Fence && r.Access.Denies(acl.Read, acl.Topic, c.Topic) && h.viewer(r).MayChangeLink(nil) != nil:
			// Whoever may only add partitions must not stop the producers.
			return errcode.TopicAuthorizationFailed.Errorf("A fence needs Read permission on the topic, or Alter permission on the cluster.")
		case c.Action == mirror.Promote && r.Conn.Tenant != "":
			return checkTenantsPromotion(h.Image(), c.Topic)
		}
		return nil
	default:
		return errcode.ClusterAuthorizationFailed.Errorf("Only mirroring instances may ask for the action %s.", c.Action)
	}
}

// checkTenantsPromotion keeps a tenant from stopping the writes of others in this cluster: a promotion fences the source's topic,
// and does so with the link's permissions. What this gateway does not know yet is refused.
func checkTenantsPromotion(image metadata.Reader, topic string) error {
	t := image.TopicByName(topic)
	if t == nil {
		return errcode.UnknownTopicOrPartition.Errorf("The topic '%s' does not exist.", topic)
	}
	state := image.Mirrors().Topic(t.ID)
	if state == nil {
		return errcode.PolicyViolation.Errorf("Topic '%s' is not a mirror.", topic)
	}
	link := image.Mirrors().Link(state.Link)
	if link == nil || !state.IsMirror() {
		return nil // The mirror has ended, so nothing is fenced.
	}
	if source := link.SourceClusterID; source == "" || source == image.ClusterID() || image.Tenants().WithClusterID(source) != nil {
		return errcode.PolicyViolation.Errorf("Only the operator can promote topic '%s', because that stops the writes to its source, which is "+
			"not yours. A failover ends the mirror and leaves the source alone.", topic)
	}
	return nil
}

// dropsRecords reports whether a resync would delete records of the mirror. That depends on whether the mirror follows the start of its
// source's log. For a topic that this gateway does not know yet, it assumes so.
func (h *Handlers) dropsRecords(c *mirror.Change) bool {
	image := h.Image()
	t := image.TopicByName(c.Topic)
	return c.DropsRecords(t == nil || image.Mirrors().Topic(t.ID).FollowsStart(image.Config(metadata.ResourceTopic, t.Name)))
}
