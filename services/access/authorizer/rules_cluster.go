package authorizer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// onCluster fails the whole request unless the client has a right on the cluster.
func (a *Access) onCluster(q kmsg.Request, op acl.Operation) Decision {
	if code := a.cluster(op); code != errcode.None {
		return Decision{Response: api.ErrorResponse(q, code.Errorf("%s needs %s permission on the cluster.", a.spec.Name, op))}
	}
	return Decision{}
}

// describeCluster is open on gateways, where clients bootstrap with it; only administrators talk to controllers.
func (a *Access) describeCluster(q *kmsg.DescribeClusterRequest) Decision {
	var v Decision
	if a.client.On == api.Controller {
		v = a.onCluster(q, acl.Alter)
	}
	return amending(v, func(r *kmsg.DescribeClusterResponse) {
		a.operations(&r.ClusterAuthorizedOperations, acl.Cluster, acl.ClusterName)
	})
}

// config checks a config resource. Everything but topics and groups belongs to the cluster.
func (a *Access) config(kind kmsg.ConfigResourceType, name string) error {
	switch metadata.ResourceType(kind) {
	case metadata.ResourceTopic:
		return a.topic(name).WithMessage()
	case metadata.ResourceGroup:
		return a.group(name).WithMessage()
	default:
		return a.cluster(a.spec.Needs.Cluster).WithMessage()
	}
}

func (a *Access) describeConfigs(q *kmsg.DescribeConfigsRequest) Decision {
	return checkEach(q, &q.Resources, describeConfigsResults, func(r kmsg.DescribeConfigsRequestResource) error {
		return a.config(r.ResourceType, r.ResourceName)
	})
}

func (a *Access) alterConfigs(q *kmsg.AlterConfigsRequest) Decision {
	return checkEach(q, &q.Resources, alterConfigsResults, func(r kmsg.AlterConfigsRequestResource) error {
		return a.config(r.ResourceType, r.ResourceName)
	})
}

func (a *Access) incrementalAlterConfigs(q *kmsg.IncrementalAlterConfigsRequest) Decision {
	if metadata.OwnChange(q).Own().Prefixed && a.client.On != api.Controller {
		return Decision{} // The rights depend on each change's action, so the gateway's handler checks them.
	}
	return checkEach(q, &q.Resources, incrementalAlterConfigsResults, func(r kmsg.IncrementalAlterConfigsRequestResource) error {
		return a.config(r.ResourceType, r.ResourceName)
	})
}
