package console

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// rights decides which buttons a page shows. It enforces nothing: the gateway authorizes each request.
type rights struct{ Read, Write, Delete, Alter, AlterConfigs bool }

// unknownOperations is Kafka's value for authorized operations that were not computed.
const unknownOperations = math.MinInt32

func (r *request) rightsOf(operations int32) rights {
	has := func(op kmsg.ACLOperation) bool { return operations == unknownOperations || operations&(1<<op) != 0 }
	if r.console.readOnly {
		return rights{Read: has(kmsg.ACLOperationRead)}
	}
	return rights{has(kmsg.ACLOperationRead), has(kmsg.ACLOperationWrite), has(kmsg.ACLOperationDelete), has(kmsg.ACLOperationAlter), has(kmsg.ACLOperationAlterConfigs)}
}

func (r *request) topicRights(name string) rights {
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, IncludeTopicAuthorizedOperations: true}
	if resp, err := req.RequestWith(r.Context(), r.kafka); err == nil && len(resp.Topics) == 1 {
		return r.rightsOf(resp.Topics[0].AuthorizedOperations)
	}
	return r.rightsOf(unknownOperations)
}

func (r *request) groupRights(name string) rights {
	req := kmsg.DescribeGroupsRequest{Groups: []string{name}, IncludeAuthorizedOperations: true}
	if resp, err := req.RequestWith(r.Context(), r.kafka); err == nil && len(resp.Groups) == 1 && resp.Groups[0].ErrorCode == 0 {
		return r.rightsOf(resp.Groups[0].AuthorizedOperations)
	}
	return r.rightsOf(unknownOperations)
}

func (r *request) clusterRights() rights {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	if resp, err := req.RequestWith(r.Context(), r.kafka); err == nil {
		return r.rightsOf(resp.ClusterAuthorizedOperations)
	}
	return r.rightsOf(unknownOperations)
}
