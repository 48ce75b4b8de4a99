package listener

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/server"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/principal"
)

const (
	// forwardTimeout limits a request to the active controller, in addition to the request's own timeout.
	forwardTimeout = 30 * time.Second
)

// client is the sender of a request.
type client struct {
	host, listener, principal string
	groups                    principal.Groups
	// tokenRequests means that the client may manage delegation tokens.
	tokenRequests bool
	// via is the sender of the envelope that the request came in.
	via string
}

func (c client) sender(h header) audit.Client {
	return audit.Client{Principal: c.principal, Host: c.host, ID: *cmp.Or(h.clientID, new("")), Listener: c.listener, Via: c.via}
}

// respond returns the response to a request frame, without the length prefix. An error closes the connection.
func (l *Listener) respond(ctx context.Context, c client, frame []byte) ([]byte, error) {
	h, req, body, err := l.parse(frame)
	if err != nil {
		return nil, err
	}
	if req == nil {
		return l.unsupportedAPIVersions(h), nil
	}
	names := &naming.Exchange{Body: body}
	if naming.Concerns(h.key, body) {
		names, req, err = l.resolveNames(h, body)
	}
	if err != nil {
		return nil, err
	}
	change := l.audit.Begin(c.sender(h), l.State().Image, audit.Request{Key: h.key, Version: h.version, Body: names.Body})
	reply, err := l.authorized(ctx, c, h, req, names)
	change.End(reply)
	if err == nil {
		reply, err = names.Restore(h.key, h.version, reply)
	}
	if err != nil {
		return nil, err
	}
	return append(response(h), reply...), nil
}

// resolveNames returns a request with stored names in place of those such as @acme/shop.
func (l *Listener) resolveNames(h header, body []byte) (*naming.Exchange, kmsg.Request, error) {
	names, err := naming.NewScope(l.State().Image, "", false).Resolve(h.key, h.version, body)
	if err != nil {
		return nil, nil, err
	}
	req, err := api.Decode(h.key, h.version, names.Body)
	return names, req, err
}

// execute returns the response body for an authorized request.
func (l *Listener) execute(ctx context.Context, c client, h header, req kmsg.Request, body []byte) ([]byte, error) {
	if q, ok := req.(*kmsg.EnvelopeRequest); ok {
		resp := l.envelope(ctx, c, q)
		return api.AppendResponse(nil, resp), nil
	}
	if a := l.apis[h.key]; a.answer != nil {
		resp, err := a.answer(l, c, req)
		if err != nil {
			return nil, err
		}
		if resp != nil {
			resp.SetVersion(h.version)
			reply, needed, err := (&api.Room{LimitBytes: roomFor(a.Spec)}).Encode(resp)
			if needed > 0 {
				return l.refuse(c, h, body, describeRoomBytes)
			}
			return reply, err
		}
	}
	reply, err := l.forward(ctx, c, h, req, body)
	if err != nil {
		// A disconnect makes the client try another controller; it would take a made-up error as final.
		return nil, fmt.Errorf("no response to %s from the active controller: %w", kmsg.NameForKey(h.key), err)
	}
	return reply, nil
}

// forward sends a request to the active controller.
func (l *Listener) forward(ctx context.Context, c client, h header, req kmsg.Request, body []byte) ([]byte, error) {
	limit := forwardTimeout
	if t, ok := req.(kmsg.TimeoutRequest); ok && t.Timeout() > 0 {
		limit += time.Duration(t.Timeout()) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	reply, err := l.Handle(ctx, &commonv1.Envelope{
		ApiKey: int32(h.key), ApiVersion: int32(h.version), ClientId: h.clientID, Principal: c.principal, ClientHost: c.host,
		Listener: c.listener, Body: body, Trusted: l.access(c, h).ActsAsCluster(), RoomBytes: roomFor(l.apis[h.key].Spec),
	})
	if reply.GetNeededRoomBytes() > 0 {
		return l.refuse(c, h, body, describeRoomBytes)
	}
	return reply.GetBody(), err
}

func (l *Listener) unsupportedAPIVersions(h header) []byte {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = int16(errcode.UnsupportedVersion)
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{l.apis[h.key].Advertised()}
	return api.AppendResponse(response(h), resp)
}

func (l *Listener) apiVersions(req *kmsg.ApiVersionsRequest) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	state := l.State()
	if req.Version >= 5 && req.ClusterID != nil && (*req.ClusterID != state.Image.ClusterID() || req.NodeID != l.NodeID) {
		resp.ErrorCode = int16(errcode.RebootstrapRequired)
		return resp
	}
	for spec := range api.On(api.Controller) {
		resp.ApiKeys = append(resp.ApiKeys, spec.Advertised())
	}
	feature.Advertise(resp, req.Version, state.Image.Features(), state.Image.Offset())
	return resp
}

// describeCluster lists each controller at the listener that the client came in on, so that its security protocol fits.
func (l *Listener) describeCluster(c client, req kmsg.Request) (kmsg.Response, error) {
	state := l.State()
	resp := server.DescribeCluster(req.(*kmsg.DescribeClusterRequest), state)
	for _, controller := range state.Image.Controllers() {
		i := slices.IndexFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == controller.ID })
		if e, ok := controller.Endpoint(c.listener); ok && i >= 0 {
			resp.Brokers[i].Host = e.Host
			resp.Brokers[i].Port = int32(e.Port)
		}
	}
	return resp, nil
}

// describeConfigs describes this controller's configs, and the dynamic configs of other resources.
func (l *Listener) describeConfigs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	image := l.State().Image
	room := api.Room{LimitBytes: describeRoomBytes}
	for i := range req.Resources {
		r := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType = r.ResourceType
		out.ResourceName = r.ResourceName
		entries, err := l.entries(image, r)
		text := errcode.Text(err)
		if err != nil {
			out.ErrorCode = int16(errcode.Of(err))
		}
		out.ErrorMessage = &text
		out.Configs = configdef.Response(req, entries)
		resp.Resources = append(resp.Resources, out)
		if !room.Take(&out) {
			break // The response is too large already, and will be refused.
		}
	}
	return resp
}

func (l *Listener) entries(image *metadata.Image, r *kmsg.DescribeConfigsRequestResource) ([]configdef.Entry, error) {
	kind := metadata.ResourceType(r.ResourceType)
	own := strconv.Itoa(int(l.NodeID))
	node := metadata.BrokerConfigs(image, configdef.NewNode(l.Properties), l.NodeID)
	layers := node.Layers(nil)
	switch kind {
	case metadata.ResourceBroker:
		switch r.ResourceName {
		case "":
			return layers.DescribeClusterDefault(r.ConfigNames), nil
		case own:
			return layers.Describe(configdef.BrokerResource, r.ConfigNames), nil
		}
		return nil, errcode.InvalidRequest.Errorf("Unexpected broker id, expected %s or empty string, but received %s", own, r.ResourceName)
	case metadata.ResourceTopic:
		if image.TopicByName(r.ResourceName) == nil {
			return nil, errcode.UnknownTopicOrPartition.Err()
		}
	case metadata.ResourceGroup, metadata.ResourceClientMetrics:
	case metadata.ResourceBrokerLogger:
		return nil, errcode.InvalidRequest.Errorf("the loggers of controllers are not described here")
	default:
		return nil, errcode.InvalidRequest.Errorf("Unexpected resource type %d for resource %s", r.ResourceType, r.ResourceName)
	}
	return metadata.Layers(image, node, kind, r.ResourceName).Describe(configdef.Resource(kind), r.ConfigNames), nil
}
