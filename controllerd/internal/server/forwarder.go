package server

import (
	"context"

	"google.golang.org/grpc"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/transport"
)

// Forwarder is the Controller service as others reach it. A standby passes on the calls of those who say that they cannot reach the
// active controller, and refers everybody else to it. The caller's role has been checked here by then.
type Forwarder struct {
	*Server
	Client *controllerclient.Client
}

type controllerClient = controllerv1.ControllerClient

func forward[Request, Response any](ctx context.Context, f Forwarder, req Request, repeatable bool,
	here func(context.Context, Request) (*Response, error),
	there func(controllerClient, context.Context, Request, ...grpc.CallOption) (*Response, error),
) (*Response, error) {
	resp, err := here(ctx, req)
	active := transport.Hint(err)
	if errcode.Of(err) != errcode.NotController || !controllerclient.CallerCannotReach(ctx, active) {
		return resp, err
	}
	err = f.Client.Forward(ctx, active, repeatable, func(ctx context.Context, cc controllerClient) (err error) {
		resp, err = there(cc, ctx, req)
		return err
	})
	return resp, err
}

// Handle answers or forwards.
func (f Forwarder) Handle(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return forward(ctx, f, e, api.Repeatable(e.GetApiKey()), f.Server.Handle, controllerClient.Handle)
}

// RegisterService answers or forwards.
func (f Forwarder) RegisterService(ctx context.Context, req *controllerv1.RegisterServiceRequest) (*controllerv1.RegisterServiceResponse, error) {
	return forward(ctx, f, req, true, f.Server.RegisterService, controllerClient.RegisterService)
}

// ServiceHeartbeat answers or forwards.
func (f Forwarder) ServiceHeartbeat(ctx context.Context, req *controllerv1.ServiceHeartbeatRequest) (*controllerv1.ServiceHeartbeatResponse, error) {
	return forward(ctx, f, req, true, f.Server.ServiceHeartbeat, controllerClient.ServiceHeartbeat)
}

// ReportQuotas answers or forwards.
func (f Forwarder) ReportQuotas(ctx context.Context, req *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
	return forward(ctx, f, req, true, f.Server.ReportQuotas, controllerClient.ReportQuotas)
}

// ReportTenants answers or forwards.
func (f Forwarder) ReportTenants(ctx context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
	return forward(ctx, f, req, true, f.Server.ReportTenants, controllerClient.ReportTenants)
}

// ReportLinks answers or forwards.
func (f Forwarder) ReportLinks(ctx context.Context, req *controllerv1.ReportLinksRequest) (*controllerv1.ReportLinksResponse, error) {
	return forward(ctx, f, req, true, f.Server.ReportLinks, controllerClient.ReportLinks)
}

// ReportLoad answers or forwards.
func (f Forwarder) ReportLoad(ctx context.Context, req *controllerv1.ReportLoadRequest) (*controllerv1.ReportLoadResponse, error) {
	return forward(ctx, f, req, true, f.Server.ReportLoad, controllerClient.ReportLoad)
}

// Backup answers or forwards.
func (f Forwarder) Backup(ctx context.Context, req *controllerv1.BackupRequest) (*controllerv1.BackupResponse, error) {
	return forward(ctx, f, req, false, f.Server.Backup, controllerClient.Backup)
}

// DeclareSettings answers or forwards.
func (f Forwarder) DeclareSettings(ctx context.Context, req *controllerv1.DeclareSettingsRequest) (*controllerv1.DeclareSettingsResponse, error) {
	return forward(ctx, f, req, true, f.Server.DeclareSettings, controllerClient.DeclareSettings)
}

// CompareClocks answers or forwards.
func (f Forwarder) CompareClocks(ctx context.Context, req *controllerv1.CompareClocksRequest) (*controllerv1.CompareClocksResponse, error) {
	return forward(ctx, f, req, true, f.Server.CompareClocks, controllerClient.CompareClocks)
}
