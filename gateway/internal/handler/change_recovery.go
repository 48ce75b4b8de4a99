package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// changeRecovery forwards a purge, or the confirmation of a restore.
func (h *Handlers) changeRecovery(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	action, name := recovery.Parse(q)
	ofTopic := action == recovery.Purge && !tenant.IsPrefix(name)
	switch {
	case action != recovery.Purge && action != recovery.Confirm:
		return nil, errcode.InvalidRequest.Errorf("Clients can only purge, and confirm a restore.")
	case ofTopic && r.Access.Denies(acl.Delete, acl.Topic, name):
		return nil, errcode.TopicAuthorizationFailed.Errorf("A purge needs Delete permission on the topic.")
	case !ofTopic && (r.Conn.Tenant != "" || r.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName)):
		return nil, errcode.ClusterAuthorizationFailed.Errorf("This needs Alter permission on the cluster, and is not for tenants.")
	}
	return h.ChangeOwnResource(ctx, q)
}

func authorizeRestore(r *Request, c *mirror.Change) error {
	mayCreate := r.Access.Allows(acl.Create, acl.Cluster, acl.ClusterName) || !r.Access.Denies(acl.Create, acl.Topic, c.Topic)
	if !mayCreate || r.Access.Denies(acl.Read, acl.Topic, c.Restore.Topic) {
		return errcode.TopicAuthorizationFailed.Errorf("A restore needs Read permission on the old topic, and Create permission on the new one.")
	}
	holdsSchemas := tenant.PrefixOf(c.Topic).Cut(c.Topic) == configdef.SchemaTopic
	if holdsSchemas && r.Access.Denies(acl.Alter, acl.Topic, c.Topic) {
		return errcode.TopicAuthorizationFailed.Errorf("A restore as _schemas registers schemas, and needs Alter permission on that topic.")
	}
	return nil
}
