package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// DescribeConfigs (32): the configs of topics, groups, client metrics subscriptions and nodes.
//
// Version 1 has synonyms, 3 types and documentation, 4 is flexible. Topics, groups and subscriptions are described here, from the
// image and this gateway's own settings, which are those of the cluster. A node describes itself and its loggers,
// whichever address the client asks at; Kafka does so only at that node.

var describable = []metadata.ResourceType{
	metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceBrokerLogger, metadata.ResourceGroup, metadata.ResourceClientMetrics,
}

func (h *Handlers) describeConfigs(ctx context.Context, r *Request, q *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
	for _, x := range q.Resources {
		if !slices.Contains(describable, metadata.ResourceType(x.ResourceType)) {
			return api.ErrorResponse(q, errcode.InvalidRequest.Errorf("Unexpected resource type %d for resource %s", x.ResourceType, x.ResourceName)), nil
		}
	}
	resp := kmsg.NewPtrDescribeConfigsResponse()
	img := h.Image()
	// Tools describe thousands of topics at once, and those without configs of their own are all alike.
	var plain kmsg.DescribeConfigsResponseResource
	for i := range q.Resources {
		x := &q.Resources[i]
		if metadata.ResourceType(x.ResourceType) != metadata.ResourceTopic || x.ConfigNames != nil ||
			img.TopicByName(x.ResourceName) == nil || len(img.Config(metadata.ResourceTopic, x.ResourceName)) > 0 {
			out := h.describeResource(ctx, r, img, q, x)
			if !chargeEntry(r, &out) || ctx.Err() != nil {
				return nil, ctx.Err()
			}
			resp.Resources = append(resp.Resources, out)
			continue
		}
		if plain.Configs == nil {
			plain = h.describeResource(ctx, r, img, q, x)
		}
		plain.ResourceName = x.ResourceName
		resp.Resources = append(resp.Resources, plain)
	}
	return resp, nil
}

func (h *Handlers) describeResource(ctx context.Context, r *Request, img metadata.Reader, q *kmsg.DescribeConfigsRequest, x *kmsg.DescribeConfigsRequestResource) kmsg.DescribeConfigsResponseResource {
	out := kmsg.NewDescribeConfigsResponseResource()
	out.ResourceType = x.ResourceType
	out.ResourceName = x.ResourceName
	// Kafka's text for "no error", and for topics that do not exist, is an empty one, not null.
	out.ErrorMessage = new("")
	kind := metadata.ResourceType(x.ResourceType)
	name := x.ResourceName
	layers := metadata.Layers(img, h.NodeConfig(img, r), kind, name)
	shared := img.SharedWith(r.Conn.Tenant).Named(name)
	var err error
	switch {
	case kind == metadata.ResourceTopic && kafka.CheckTopicName(name) != nil:
		err = errcode.InvalidTopicException.Err()
	case kind == metadata.ResourceTopic && shared != nil:
		out.Configs = h.describeShared(r, img, q, x, img.Topic(shared.ID))
	case kind == metadata.ResourceTopic && img.TopicByName(name) == nil:
		out.ErrorCode = int16(errcode.UnknownTopicOrPartition)
	case kind == metadata.ResourceBroker && name == "":
		out.Configs = configdef.Response(q, layers.DescribeClusterDefault(x.ConfigNames))
	case kind == metadata.ResourceBrokerLogger && name == "":
		err = errcode.InvalidRequest.Errorf("Broker id must not be empty")
	case kind == metadata.ResourceBroker, kind == metadata.ResourceBrokerLogger:
		err = h.describeAtNode(ctx, r, *q, x, &out)
	case kind == metadata.ResourceGroup && name == "":
		err = errcode.InvalidRequest.Errorf("Group name must not be empty")
	case name == "":
		err = errcode.InvalidRequest.Errorf("Client metrics subscription name must not be empty")
	default:
		out.Configs = configdef.Response(q, layers.Describe(configdef.Resource(kind), x.ConfigNames))
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = errcode.Fields(err)
	}
	return out
}

// readersConfigs say which records a consumer will find, and when. The reader of a shared topic sees no others.
var readersConfigs = []string{
	"cleanup.policy", "delete.retention.ms", "max.message.bytes", "message.timestamp.type", "min.insync.replicas", "retention.bytes", "retention.ms",
}

func (h *Handlers) describeShared(r *Request, img metadata.Reader, q *kmsg.DescribeConfigsRequest, x *kmsg.DescribeConfigsRequestResource,
	owners *metadata.Topic,
) (configs []kmsg.DescribeConfigsResponseResourceConfig) {
	layers := metadata.Layers(img, h.NodeConfig(img, r), metadata.ResourceTopic, owners.Name)
	for _, c := range configdef.Response(q, layers.Describe(configdef.Resource(x.ResourceType), x.ConfigNames)) {
		if slices.Contains(readersConfigs, c.Name) {
			c.ReadOnly = true
			configs = append(configs, c)
		}
	}
	return configs
}

// describeAtNode has a node describe itself.
func (h *Handlers) describeAtNode(ctx context.Context, r *Request, q kmsg.DescribeConfigsRequest, x *kmsg.DescribeConfigsRequestResource,
	out *kmsg.DescribeConfigsResponseResource,
) error {
	node, err := nodeOfResource(h.Image(), x.ResourceName)
	if err != nil {
		return err
	}
	q.Resources = []kmsg.DescribeConfigsRequestResource{*x}
	q.UnknownTags = kmsg.Tags{}
	resp := kmsg.NewPtrDescribeConfigsResponse()
	if err := h.askNode(ctx, r, node, &q, resp); err != nil || len(resp.Resources) != 1 {
		return cmp.Or(err, errcode.UnknownServerError.Err())
	}
	*out = resp.Resources[0]
	return nil
}
