package server

import (
	"context"

	"google.golang.org/grpc"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/transport"
)

// Relay is the Controller service as others reach it. A standby passes on the calls of those who say that they cannot reach the
// active controller, and refers everybody else to it. The caller's role has been checked here by then.
type Relay struct {
	*Server
	Client *controllerclient.Client
}

type controllerClient = controllerv1.ControllerClient

func relay[Request, Response any](ctx context.Context, r Relay, req Request, repeatable bool,
	here func(context.Context, Request) (*Response, error),
	there func(controllerClient, context.Context, Request, ...grpc.CallOption) (*Response, error),
) (*Response, error) {
	resp, err := here(ctx, req)
	active := transport.Hint(err)
	if errcode.Of(err) != errcode.NotController || !controllerclient.CallerCannotReach(ctx, active) {
		return resp, err
	}
	err = r.Client.Forward(ctx, active, repeatable, func(ctx context.Context, cc controllerClient) (err error) {
		resp, err = there(cc, ctx, req)
		return err
	})
	return resp, err
}

// Handle answers or relays.
func (r Relay) Handle(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return relay(ctx, r, e, api.Repeatable(e.GetApiKey()), r.Server.Handle, controllerClient.Handle)
}

// RegisterService answers or relays.
func (r Relay) RegisterService(ctx context.Context, req *controllerv1.RegisterServiceRequest) (*controllerv1.RegisterServiceResponse, error) {
	return relay(ctx, r, req, true, r.Server.RegisterService, controllerClient.RegisterService)
}

// ServiceHeartbeat answers or relays.
func (r Relay) ServiceHeartbeat(ctx context.Context, req *controllerv1.ServiceHeartbeatRequest) (*controllerv1.ServiceHeartbeatResponse, error) {
	return relay(ctx, r, req, true, r.Server.ServiceHeartbeat, controllerClient.ServiceHeartbeat)
}

// ReportQuotas answers or relays.
func (r Relay) ReportQuotas(ctx context.Context, req *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
	return relay(ctx, r, req, true, r.Server.ReportQuotas, controllerClient.ReportQuotas)
}

// ReportTenants answers or relays.
func (r Relay) ReportTenants(ctx context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
	return relay(ctx, r, req, true, r.Server.ReportTenants, controllerClient.ReportTenants)
}

// ReportLinks answers or relays.
func (r Relay) ReportLinks(ctx context.Context, req *controllerv1.ReportLinksRequest) (*controllerv1.ReportLinksResponse, error) {
	return relay(ctx, r, req, true, r.Server.ReportLinks, controllerClient.ReportLinks)
}

// ReportLoad answers or relays.
func (r Relay) ReportLoad(ctx context.Context, req *controllerv1.ReportLoadRequest) (*controllerv1.ReportLoadResponse, error) {
	return relay(ctx, r, req, true, r.Server.ReportLoad, controllerClient.ReportLoad)
}

// Backup answers or relays.
func (r Relay) Backup(ctx context.Context, req *controllerv1.BackupRequest) (*controllerv1.BackupResponse, error) {
	return relay(ctx, r, req, false, r.Server.Backup, controllerClient.Backup)
}

// DeclareSettings answers or relays.
func (r Relay) DeclareSettings(ctx context.Context, req *controllerv1.DeclareSettingsRequest) (*controllerv1.DeclareSettingsResponse, error) {
	return relay(ctx, r, req, true, r.Server.DeclareSettings, controllerClient.DeclareSettings)
}

// CompareClocks answers or relays.
func (r Relay) CompareClocks(ctx context.Context, req *controllerv1.CompareClocksRequest) (*controllerv1.CompareClocksResponse, error) {
	return relay(ctx, r, req, true, r.Server.CompareClocks, controllerClient.CompareClocks)
}
