package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/reports"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// DescribeCluster (60): the cluster's id and nodes, and a report if a tagged field asks for one.
//
// Version 1 asks for a type of endpoints, 2 for fenced nodes too. A gateway knows the storage nodes only: controllers
// are asked at a controller.

// The types of endpoints of DescribeCluster.
const (
	brokerEndpoints     int8 = 1
	controllerEndpoints int8 = 2
)

// A report is gathered whole, outside the memory budget, so only so many run at a time. An owner is a tenant, or else a principal.
const maxReports, maxReportsPerOwner = 24, 8

func (h *Handlers) describeCluster(ctx context.Context, r *Request, req *kmsg.DescribeClusterRequest) (kmsg.Response, error) {
	switch req.EndpointType {
	case brokerEndpoints:
	case controllerEndpoints:
		const text = "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER"
		return api.ErrorResponse(req, errcode.MismatchedEndpointType.Errorf(text)), nil
	default:
		return api.ErrorResponse(req, errcode.UnsupportedEndpointType.Errorf("Unsupported endpoint type %d", req.EndpointType)), nil
	}
	img := h.Image()
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.ClusterID = img.ClusterID()
	nodes := h.Addresses.Nodes(img, r.Conn.Listener, h.Client(r), req.Version >= 2 && req.IncludeFencedBrokers)
	for _, n := range nodes {
		b := kmsg.DescribeClusterResponseBroker{NodeID: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack, IsFenced: n.Fenced}
		resp.Brokers = append(resp.Brokers, b)
	}
	resp.ControllerID = controllerOf(r, nodes)
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = acl.ClusterOperations
	}
	if asked := report.Field(&req.UnknownTags); asked != nil && h.Reports != nil {
		h.addReport(ctx, r, asked, resp)
	}
	return resp, nil
}

// addReport answers the tagged field. The time counts towards the client's request quota, because other services spend it working.
func (h *Handlers) addReport(ctx context.Context, r *Request, asked []byte, resp *kmsg.DescribeClusterResponse) {
	var body []byte
	var err error
	queued, cancel := context.WithTimeout(ctx, 2*reportrpc.Timeout)
	defer cancel()
	busy := h.reportSlots.Do(queued, r.Conn.Owner(), func() {
		body, err = reports.Answer(ctx, h.Reports, h.viewer(r), asked)
	})
	if busy != nil {
		err = errcode.RequestTimedOut.Errorf("Too many reports are in progress; a gateway runs %d at a time for one user or tenant.", maxReportsPerOwner)
	}
	if err != nil {
		h.auditRefusal(r, err)
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(err)
	} else if body != nil {
		resp.UnknownTags.Set(report.Tag, body)
	}
}

func (h *Handlers) viewer(r *Request) reports.Viewer {
	v := reports.Viewer{Principal: r.Conn.Principal, Tenant: r.Conn.Tenant, Access: r.Access, Anybody: h.authorizer() == nil && !isLoopback(r)}
	v.Keys = storedKeys{h, r}
	if h.RegistryURL != nil {
		v.RegistryURL = h.RegistryURL(r.Conn)
	}
	return v
}
